package provider

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/services/autoscaling"
	"github.com/aureole-cloud/aureole/core/services/stack"
	"github.com/aureole-cloud/aureole/core/services/stack/template"
)

const (
	instanceType  = "AWS::EC2::Instance"
	groupType     = "AWS::AutoScaling::AutoScalingGroup"
	conditionType = "AWS::CloudFormation::WaitCondition"
	handleType    = "AWS::CloudFormation::WaitConditionHandle"

	longestWait = 12 * time.Hour
	// memoSettled is the Memo key that records the id of a step whose resource is ready, so that only its
	// CreationPolicy or UpdatePolicy remains to be satisfied.
	memoSettled = "settled"
)

// step wraps a step that is written in Go rather than declared. j.given holds the properties as written in the
// template.
func (p *Provider) step(kind *resource, f func(*job)) stack.Step {
	return func(ctx context.Context, r *stack.Request) error {
		j := p.newJob(ctx, r)
		j.given = r.Properties
		if kind != nil {
			j.kind = kind
		}
		if r.Previous != nil {
			j.old = r.Previous.Properties
		}
		f(j)
		return j.err
	}
}

// withPolicies makes a declared type obey its CreationPolicy and its UpdatePolicy, and adds explanatory status reasons
// to its events.
func (p *Provider) withPolicies(name string, kind *resource, t *stack.Type) *stack.Type {
	apply, replaces := t.Apply, t.Replaces
	t.Apply = p.step(kind, func(j *job) {
		// settle runs the type's own Apply until it has succeeded once in this step, and reports whether it has.
		settle := func() bool {
			if j.err == nil && j.Memo[memoSettled] != j.StepID {
				if j.err, j.described = apply(j.ctx, j.Request), nil; j.err == nil {
					j.Memo[memoSettled] = j.StepID
				}
			}
			return j.err == nil
		}
		// Previous is nil while the resource is being created.
		if name == groupType && j.Previous != nil {
			j.updateGroup(settle)
		} else if settle() && j.Previous == nil && get(j.CreationPolicy, "ResourceSignal") != nil {
			j.awaitCreationSignals()
		}
		if j.err == nil {
			delete(j.Memo, memoSettled)
			j.addStatusReason(j.mapImages(copyOf(j.Properties))...)
			j.addEndpointStatusReason()
		}
	})
	if name == groupType {
		t.Replaces = func(property string, before, after *stack.Spec) bool {
			return replaces(property, before, after) || among(property, launchProperties) &&
				isSet(get(after.UpdatePolicy, "AutoScalingReplacingUpdate.WillReplace"))
		}
	}
	return t
}

// addStatusReason appends sentences to the status reason of the step's final stack event.
func (j *job) addStatusReason(sentences ...string) {
	for _, s := range sentences {
		if !strings.Contains(j.StatusReason, s) {
			j.StatusReason = strings.TrimSpace(j.StatusReason + " " + s)
		}
	}
}

func (j *job) addEndpointStatusReason() {
	switch service := after(j.Properties["ServiceName"], "."); {
	case j.Type != "AWS::EC2::VPCEndpoint":
	case service == "ssm":
		j.addStatusReason("The endpoint serves only Parameter Store: this cloud does not provide the SSM Agent services.")
	case among(service, "ssmmessages ec2messages"):
		j.addStatusReason("The endpoint has no effect: this cloud does not provide the SSM Agent services.")
	}
}

// A form is a validation rule for a template value. If members is not nil, the value must be an object with only those
// fields.
type form struct {
	members  map[string]form
	fits     func(any) bool
	want     string
	required bool
}

type forms = map[string]form

var (
	anything = form{}
	required = form{required: true}
	boolean  = form{want: "true or false", fits: isBoolean}
)

func between(least, most int) form {
	return form{want: "a number from " + text(least) + " to " + text(most), fits: func(v any) bool {
		var n int
		return assignScalar(&n, text(v)) && least <= n && n <= most
	}}
}

var isoDuration = regexp.MustCompile(`^PT(\d{1,5}H)?(\d{1,5}M)?(\d{1,5}S)?$`)

// duration parses an ISO 8601 duration such as PT5M. It returns otherwise if v is not valid.
func duration(v any, otherwise time.Duration) time.Duration {
	d, err := time.ParseDuration(strings.ToLower(strings.TrimPrefix(text(v), "PT")))
	if err != nil || !isoDuration.MatchString(text(v)) {
		return otherwise
	}
	return d
}

func upTo(most time.Duration) form {
	return form{
		want: "a duration such as PT5M, of at most " + strings.TrimSuffix(most.String(), "0m0s"),
		fits: func(v any) bool { return duration(v, most+1) <= most },
	}
}

func (f form) check(v any, at ...string) (problems []template.Problem) {
	refuse := func(message string, more ...string) {
		problems = append(problems, template.Problem{Path: slices.Concat(at, more), Message: message})
	}
	// An opaque value stands for one that is unknown or hidden, so it cannot be checked.
	_, opaque := v.(template.Opaque)
	switch members, isObject := v.(object); {
	case v == nil && f.required:
		refuse("the property is required")
	case v == nil || opaque:
	case f.fits != nil && template.OpaqueIn(v) == "" && !f.fits(v):
		refuse("the value must be " + f.want)
	case f.members == nil:
	case !isObject:
		refuse("the value must have members")
	default:
		for _, name := range template.Names(members) {
			if _, known := f.members[name]; !known {
				refuse("this is not supported for the type", name)
			}
		}
		for _, name := range template.Names(f.members) {
			problems = append(problems, f.members[name].check(members[name], append(at, name)...)...)
		}
	}
	return problems
}

// checkProperties returns a stack.Type.Check for a type without a schema.
func checkProperties(properties forms) func(*template.Template, string, *stack.Spec) []template.Problem {
	return func(_ *template.Template, _ string, spec *stack.Spec) []template.Problem {
		return form{members: properties}.check(spec.Properties, "Properties")
	}
}

// CheckPolicies implements stack.Cloud.
func (p *Provider) CheckPolicies(kind string, spec *stack.Spec) []template.Problem {
	creation, update := forms{}, forms{}
	if kind == instanceType || kind == groupType || kind == conditionType {
		creation["ResourceSignal"] = form{members: forms{
			"Count": between(0, stack.MaxSignals), "Timeout": upTo(longestWait),
		}}
	}
	if kind == groupType {
		percent := between(0, 100)
		creation["AutoScalingCreationPolicy"] = form{members: forms{"MinSuccessfulInstancesPercent": percent}}
		update["AutoScalingReplacingUpdate"] = form{members: forms{"WillReplace": boolean}}
		update["AutoScalingScheduledAction"] = form{members: forms{"IgnoreUnmodifiedGroupSizeProperties": boolean}}
		update["AutoScalingRollingUpdate"] = form{members: forms{
			"MaxBatchSize": between(1, 100), "MinInstancesInService": between(0, 100_000),
			"MinActiveInstancesPercent": percent, "MinSuccessfulInstancesPercent": percent,
			"PauseTime": upTo(time.Hour), "WaitOnResourceSignals": boolean,
			"SuspendProcesses": {want: "a list of Auto Scaling processes", fits: func(v any) bool {
				return len(except(texts(v), autoscaling.Processes())) == 0
			}},
		}}
	}
	return append(form{members: creation}.check(spec.CreationPolicy, "CreationPolicy"),
		form{members: update}.check(spec.UpdatePolicy, "UpdatePolicy")...)
}

func texts(v any) (all []string) {
	for _, item := range list(v) {
		all = append(all, text(item))
	}
	return all
}

// except returns the elements of all that are not in others.
func except(all, others []string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(s string) bool { return slices.Contains(others, s) })
}
