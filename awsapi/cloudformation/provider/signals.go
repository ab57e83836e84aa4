package provider

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/subtle"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/services/stack"
	"github.com/aureole-cloud/aureole/core/services/stack/template"
)

const (
	// signalPath is the prefix of signal URLs. It is followed by ACCOUNT/STACK-ID/LOGICAL-ID/SECRET.
	signalPath = "/services/CloudFormation/signals/"
	// maxSignalBody is AWS's limit for the response of a custom resource.
	maxSignalBody = 4096
	// signalTime is the default timeout for resource signals.
	signalTime = 5 * time.Minute

	// manualTag, set to "manual" on a simulated instance, turns off its implicit success signal. See job.simulated.
	manualTag             = "aureole:signals"
	simulatedStatusReason = "No signal was received: a simulated instance has no guest, and counts as a signal once it runs."
	memoReportedSignals   = "noted" // the step id, and how many signals it has reported as stack events
)

func (p *Provider) waitTypes() map[string]*stack.Type {
	return map[string]*stack.Type{
		handleType: {
			Check:  checkProperties(forms{}),
			Create: p.step(nil, func(j *job) { j.ID = j.signalURL(p.env.GuestURL, rand.Text()) }),
		},
		conditionType: {
			Check: checkProperties(forms{
				"Handle": anything, "Count": between(0, stack.MaxSignals),
				"Timeout": between(1, int(longestWait.Seconds())),
			}),
			HasAttribute: func(name string) bool { return name == "Data" },
			Replaces:     replacesCondition,
			Create:       p.step(nil, func(j *job) { j.ID = generatedName(j.Request, 128) }),
			Apply:        p.step(nil, (*job).awaitCondition),
		},
	}
}

// replacesCondition reports whether a property change replaces a wait condition. It applies the default before
// comparing Count, because a needless replacement would wait for signals that nobody sends.
func replacesCondition(property string, before, after *stack.Spec) bool {
	if property == "Count" {
		return text(signalCount(before)) != text(signalCount(after))
	}
	return property != "Timeout"
}

func signalCount(condition *stack.Spec) any {
	return firstNonEmpty(condition.Properties["Count"], get(condition.CreationPolicy, "ResourceSignal.Count"), 1)
}

func (j *job) signalURL(endpoint, secret string) string {
	return endpoint + signalPath + strings.Join([]string{j.Stack.Account, j.Stack.ID, j.LogicalID, secret}, "/")
}

// recipient is the resource that a signal URL identifies.
type recipient struct {
	stack             *stack.Stack
	logicalID, secret string
}

func errNoRecipient() error {
	return errs.New(errs.Denied, "AccessDenied", "No resource is waiting for a signal at this URL.")
}

// accept returns the physical resource if the secret belongs to a wait handle, or to a custom resource's current step.
func (to recipient) accept(r *stack.Resource) (*stack.Physical, error) {
	var secret string
	switch {
	case r == nil || r.Subject() == nil:
	case r.Type == handleType:
		secret = after(r.Subject().ID, "/")
	case isCustom(r.Type):
		secret = r.StepID
	}
	if secret == "" || subtle.ConstantTimeCompare([]byte(secret), []byte(to.secret)) != 1 {
		return nil, errNoRecipient()
	}
	return r.Subject(), nil
}

// recipientAt returns the resource that takes the signals for a URL.
func (p *Provider) recipientAt(ctx context.Context, url string) (to recipient, r *stack.Resource, err error) {
	_, rest, _ := strings.Cut(url, signalPath)
	parts := strings.Split(rest, "/")
	// See signalPath for the layout. An account ID has 12 digits.
	if len(parts) != 4 || len(parts[0]) != 12 || len(rest) > 400 {
		return to, nil, errNoRecipient()
	}
	to.logicalID, to.secret = parts[2], parts[3]
	if to.stack, err = p.stacks.Get(ctx, parts[0], parts[1]); to.stack == nil {
		return to, nil, cmp.Or(err, errNoRecipient())
	}
	if r, err = p.stacks.Resource(ctx, to.stack, to.logicalID); err == nil {
		_, err = to.accept(r)
	}
	return to, r, err
}

// PutSignal handles a PUT to the URL of a wait handle, or to the ResponseURL of a custom resource.
func (p *Provider) PutSignal(ctx context.Context, path, body string) error {
	to, r, err := p.recipientAt(ctx, path)
	if err != nil {
		return err
	}
	if len(body) > maxSignalBody {
		return template.Invalid("The body may have at most %d bytes.", maxSignalBody)
	}
	d, failure := document(body), "FAILURE"
	signal := stack.Signal{
		UniqueID: text(get(d, "UniqueId")), Success: get(d, "Status") == "SUCCESS", Reason: text(get(d, "Reason")),
		Data: text(get(d, "Data")),
	}
	// A custom resource's response is stored whole, under the secret, which is its step ID.
	if r.Type != handleType {
		signal.UniqueID, signal.Data, failure = to.secret, body, "FAILED"
	}
	switch {
	case !signal.Success && get(d, "Status") != failure:
		err = template.Invalid("The body must be a JSON object whose Status is SUCCESS or %s.", failure)
	case signal.UniqueID == "":
		err = template.Invalid("The signal must have a UniqueId.")
	default:
		err = p.stacks.Signal(ctx, to.stack, to.logicalID, signal, to.accept)
	}
	return err
}

// signals returns the signals of a physical resource, and emits events for those that are new to the step.
func (j *job) signals(st *stack.Stack, token string) (all []stack.Signal) {
	if j.err != nil {
		return nil
	}
	all, j.err = j.provider.stacks.Signals(j.ctx, st, token)
	for n := number(strings.TrimPrefix(j.Memo[memoReportedSignals], j.StepID)); n < len(all); n++ {
		status := "FAILURE"
		if all[n].Success {
			status = "SUCCESS"
		}
		j.note("Received %s signal with UniqueId %s", status, all[n].UniqueID)
		j.Memo[memoReportedSignals] = j.StepID + text(n+1)
	}
	return all
}

func (j *job) note(format string, args ...any) {
	j.Notes = append(j.Notes, fmt.Sprintf(format, args...))
}

// markPending makes the step pending without a timeout.
func (j *job) markPending() { j.err = cmp.Or(j.err, stack.ErrPending) }

// simulated reports whether an instance is running on the test hypervisor. Such an instance has no guest to send a
// signal, so it counts as a success signal unless manualTag is set.
func (j *job) simulated(id string) bool {
	env := j.provider.env
	i, err := env.Instances.Instance(j.ctx, j.Stack.Account, id)
	if err != nil || i.State != records.Running {
		return false // checked again when the step is retried
	}
	if host, err := env.Hosting.HostRecord(j.ctx, i.Host); err != nil || host.Hypervisor != "test" {
		return false
	}
	tagged, err := env.Instances.Tags(j.ctx, j.Stack.Account, id)
	value, _ := tagged.Get(manualTag)
	return err == nil && value != "manual"
}

func (j *job) onlySimulated(ids any) []string {
	return slices.DeleteFunc(texts(ids), func(id string) bool { return !j.simulated(id) })
}

// percentOf returns percent% of n, rounded up. An absent percent means 100.
func percentOf(n int, percent any) int { return (n*number(firstNonEmpty(percent, 100)) + 99) / 100 }

// awaitCreationSignals waits for the signals that the CreationPolicy of an instance or a group demands.
func (j *job) awaitCreationSignals() {
	policy, all := get(j.CreationPolicy, "ResourceSignal"), j.signals(j.Stack, j.Token)
	count := number(firstNonEmpty(get(policy, "Count"), 1))
	instances := slices.Repeat(j.onlySimulated(j.ID), count) // a guest may signal several times
	if j.Type == groupType {
		instances = j.onlySimulated(get(j.describeExisting(), "Instances.InstanceId"))
	}
	j.evaluateSignals(all, instances, count, duration(get(policy, "Timeout"), signalTime))
}

// evaluateSignals completes the step when count signals have arrived or the timeout has expired, and enough of them are
// successes. It returns the signals, with one for each simulated instance that was needed.
func (j *job) evaluateSignals(got []stack.Signal, simulated []string, count int, timeout time.Duration) []stack.Signal {
	all := slices.Clone(got)
	for _, id := range simulated {
		if len(all) < count && signalOf(got, id) == nil {
			all = append(all, stack.Signal{UniqueID: id, Success: true, Data: "simulated"})
			j.addStatusReason(simulatedStatusReason)
		}
	}
	percent := firstNonEmpty(get(j.CreationPolicy, "AutoScalingCreationPolicy.MinSuccessfulInstancesPercent"), 100)
	failed := slices.DeleteFunc(slices.Clone(all), func(s stack.Signal) bool { return s.Success })
	needed, successes := percentOf(count, percent), len(all)-len(failed)
	// lost means that too many signals have failed for the required share to be reached.
	switch lost := len(failed) > count-needed; {
	case !lost && len(all) < count && j.Elapsed < timeout:
		j.markPending()
	case !lost && successes >= needed:
	case lost && j.Type == groupType:
		j.failShare(len(failed), "FAILURE", count, percent)
	case j.Type == groupType:
		j.failShare(successes, "SUCCESS", count, percent)
	case lost && j.given["Handle"] != nil:
		j.fail("WaitCondition received failed message: '%s' for uniqueId: %s", failed[0].Reason, failed[0].UniqueID)
	case lost:
		j.fail("Received FAILURE signal with UniqueId %s", failed[0].UniqueID)
	case j.given["Handle"] != nil:
		j.fail("WaitCondition timed out. Received %d conditions when expecting %d", successes, count)
	default:
		j.fail("Failed to receive %d resource signal(s) within the specified duration", count-successes)
	}
	return all
}

func (j *job) failShare(n int, status string, of int, percent any) {
	j.fail("Received %d %s signal(s) out of %d. Unable to satisfy %s%% MinSuccessfulInstancesPercent requirement", n,
		status, of, text(percent))
}

func signalOf(all []stack.Signal, id string) *stack.Signal {
	if i := slices.IndexFunc(all, func(s stack.Signal) bool { return s.UniqueID == id }); i >= 0 {
		return &all[i]
	}
	return nil
}

// awaitCondition waits for a wait condition's signals, which arrive at its Handle or, without one, through
// SignalResource.
func (j *job) awaitCondition() {
	// A wait condition waits only when it is created.
	if j.Previous != nil {
		return
	}
	policy, st, token := get(j.CreationPolicy, "ResourceSignal"), j.Stack, j.Token
	count := number(signalCount(&j.Spec))
	timeout := cmp.Or(time.Duration(number(j.given["Timeout"]))*time.Second,
		duration(get(policy, "Timeout"), signalTime))
	if handle := j.given["Handle"]; handle != nil {
		to, r, err := j.provider.recipientAt(j.ctx, text(handle))
		if errs.KindOf(err) == errs.Denied || err == nil && (r.Type != handleType || to.stack.Account != st.Account) {
			err = template.Invalid("The Handle must be a WaitConditionHandle of this account.")
		}
		j.err = err
		if err != nil {
			return
		}
		st, token = to.stack, r.Subject().Token
	}
	// The template does not say which instance will signal, or how often, so any simulated instance counts.
	instances := j.onlySimulated(j.with([]any{j.Stack.ARN, st.ARN}, "ec2:DescribeInstances ignore=Unauthorized "+
		"Filters.Name=tag:"+stackIDTag+" Filters.Values={item} > Reservations.Instances.InstanceId"))
	instances = slices.Repeat(instances, count/max(1, len(instances))+1)
	data := object{}
	for _, s := range j.evaluateSignals(j.signals(st, token), instances, count, timeout) {
		data[s.UniqueID] = s.Data
	}
	if j.err == nil {
		j.Attributes["Data"] = text(data)
	}
}
