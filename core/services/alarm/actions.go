package alarm

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/s3/object/notify"
	"github.com/aureole-cloud/aureole/core/services/metric"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	// maxPending is how many actions of an alarm can wait. Beyond that the oldest fail.
	maxPending = 25
	// retryFor is how long after a state change an action is retried.
	retryFor = time.Hour
)

// Targets sends notifications. notify.Publisher documents the methods.
type Targets interface {
	Find(ctx context.Context, account, arn string) error
	Publish(ctx context.Context, from notify.Source, arn string, message []byte) error
}

// Instances acts on the instances of an alarm's account, on behalf of the principal who configured the alarm (its
// author). An action is StopInstances, TerminateInstances, RebootInstances or RecoverInstances.
type Instances interface {
	// Authorize returns an error of kind errs.Denied unless the author currently has permission for the action.
	Authorize(ctx context.Context, by iam.Author, action, instance string) error
	// Perform authorizes an action, and performs it.
	Perform(ctx context.Context, by iam.Author, action, instance string) error
}

// Trigger is a request to execute a scaling policy.
type Trigger struct {
	Account, Alarm string
	Action         string // the ARN of the policy, which names Account
	State          State
	// datapoints of the evaluation, the oldest first; a state that was set manually may have none
	Datapoints []float64
	Threshold  float64
	At         time.Time // time of the evaluation
}

// OnScale sets the function that executes scaling policies. The coordinator calls it when an alarm enters a state that
// has a policy as an action, and again after each evaluation that confirms the state. The first call may be repeated,
// and its result is added to the alarm's history.
func (s *Service) OnScale(execute func(context.Context, Trigger) error) { s.scale.Store(&execute) }

// serviceOf returns the third part of an ARN.
func serviceOf(arn string) string {
	if parts := strings.SplitN(arn, ":", 5); len(parts) == 5 && parts[0] == "arn" {
		return parts[2]
	}
	return ""
}

// instanceAction returns EC2's action for an ARN, and the instance that the alarm watches.
func (s *Service) instanceAction(a *Alarm, arn string) (action, instance string, _ error) {
	for _, verb := range []string{"Stop", "Terminate", "Reboot", "Recover"} {
		if arn == "arn:aws:automate:"+s.cfg.Region+":ec2:"+strings.ToLower(verb) ||
			arn == "arn:aws:swf:"+s.cfg.Region+":"+a.Account+":action/actions/AWS_EC2.InstanceId."+verb+"/1.0" {
			action = verb + "Instances"
		}
	}
	if action == "" {
		return "", "", invalid("This server does not support the action %s. It can stop, terminate, reboot and "+
			"recover the instances of the region %s.", errs.Clip(arn), s.cfg.Region)
	}
	if stat := a.Stat(); stat != nil {
		for _, d := range stat.Dimensions {
			if d.Name == "InstanceId" {
				return action, d.Value, nil
			}
		}
	}
	return "", "", invalid("An EC2 action needs an alarm on a single metric with the dimension InstanceId.")
}

// admitActions checks the actions of an alarm, and sets its author if an action needs permissions.
func (s *Service) admitActions(ctx context.Context, a *Alarm, by iam.Author) (err error) {
	for _, arn := range a.Actions() {
		switch serviceOf(arn) {
		case "autoscaling":
			if a.Composite != nil {
				err = invalid("A composite alarm cannot execute a scaling policy.")
			} else if !strings.HasPrefix(arn, "arn:aws:autoscaling:"+s.cfg.Region+":"+a.Account+":scalingPolicy:") {
				err = invalid("The action %s is not a scaling policy of this account and region.", errs.Clip(arn))
			}
		case "automate", "swf":
			var action, instance string
			if action, instance, err = s.instanceAction(a, arn); err == nil {
				a.Author, err = &by, s.cfg.Instances.Authorize(ctx, by, action, instance)
			}
		case "sns": // as in AWS, the topic need not exist yet
		case "sqs", "webhook", "nats":
			if err = s.cfg.Targets.Find(ctx, a.Account, arn); errs.KindOf(err) == errs.NotFound {
				err = invalid("The action %s names no target that this account may use. The operator creates targets "+
					"with 'aureole admin target put', and must allow this account with --account.", errs.Clip(arn))
			}
		default:
			err = invalid("This server does not support the action %s.", errs.Clip(arn))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// pending is an action that is due because of a state change.
type pending struct {
	ID     uint64
	Action string
	From   State
	Status
	At         time.Time
	Configured time.Time // configuration time of the alarm, when its state changed
}

// planTransition changes the state of an alarm, and queues the new state's actions.
func planTransition(tx table.Tx, a *Alarm, to Status) error {
	from := a.Status
	a.Status, a.Changed = to, time.Now()
	if c := a.Composite; c != nil && c.Suppressor != "" {
		a.Suppression.hold(from.State, c)
	}
	if err := alarms.Put(tx, a.Name, a); err != nil {
		return err
	}
	a.log(tx.Batch, "StateUpdate", fmt.Sprintf("Alarm updated from %s to %s", from.State, to.State),
		object{"oldState": from.forHistory(), "newState": to.forHistory()})
	// The actions are being held back; planComposite queues them when the suppression ends.
	if a.Suppression.From != "" {
		return nil
	}
	return planActions(tx, a, from.State)
}

// planActions queues the actions for an alarm's current state.
func planActions(tx table.Tx, a *Alarm, from State) error {
	if len(a.actionsIn(a.State)) == 0 {
		return nil
	}
	stored, err := queues.Get(tx.View, a.Account, a.Name)
	if err != nil {
		return err
	}
	queue := opt.Value(stored)
	for _, action := range a.actionsIn(a.State) {
		queue = append(queue, pending{rand.Uint64(), action, from, a.Status, time.Now(), a.Configured})
	}
	for ; len(queue) > maxPending; queue = queue[1:] {
		a.logAction(tx.Batch, queue[0], invalid("Too many later actions are waiting."))
	}
	return queues.Put(tx, a.Name, &queue)
}

func (a *Alarm) logAction(b *kv.Batch, p pending, err error) {
	data := object{"actionState": "Succeeded", "stateUpdateTimestamp": p.At.UnixMilli(),
		"notificationResource": p.Action}
	summary := "Successfully executed action " + p.Action
	if err != nil {
		message := "The action has not succeeded in time." // other errors may show the address of a target
		if e, ok := errors.AsType[*errs.E](err); ok && e.Msg != "" {
			message = e.Msg
		}
		data["actionState"], data["error"] = "Failed", message
		summary = fmt.Sprintf("Failed to execute action %s. Received error: %q", p.Action, message)
	}
	a.log(b, "Action", summary, data)
}

// performer performs actions for as long as this node is the coordinator.
type performer struct {
	*Service
	// throttled maps each alarm with failing actions to how long those actions have waited for the rate limit. That
	// time does not count towards retryFor.
	throttled sync.Map
}

func (p *performer) reconcile(ctx context.Context, key id) (controller.Result, error) {
	throttled := controller.ThrottledFor(ctx)
	if earlier, ok := p.throttled.LoadAndDelete(key); ok {
		throttled += earlier.(time.Duration)
	}
	result, err := p.performPending(ctx, key, retryFor+throttled)
	if err != nil {
		p.throttled.Store(key, throttled)
	}
	return result, err
}

// performPending attempts the actions of an alarm that are due. The actions with one ARN keep their order.
func (s *Service) performPending(ctx context.Context, key id, maxAge time.Duration) (controller.Result, error) {
	var a *Alarm
	var queue *[]pending
	err := controlstore.View(ctx, s.cfg.Store, "alarm.Actions", func(v kv.View) (err error) {
		if a, err = alarms.Get(v, key.account(), key.name()); a != nil && err == nil {
			queue, err = queues.Get(v, key.account(), key.name())
		}
		return err
	})
	if err != nil {
		return controller.Result{}, err
	}
	// The operator can suspend an alarm's actions during compromise recovery.
	if queue != nil && controller.Suspended(ctx, a.Account, a.workName()) {
		return controller.Result{AgainAfter: controller.SuspendedPoll}, nil
	}
	byAction := map[string][]pending{}
	for _, p := range opt.Value(queue) {
		byAction[p.Action] = append(byAction[p.Action], p)
	}
	var calls errgroup.Group // a target that hangs must not delay the other actions
	for _, queue := range byAction {
		calls.Go(func() (err error) {
			for i := 0; i < len(queue) && err == nil; i++ {
				err = s.attempt(ctx, a, queue[i], maxAge)
			}
			return err
		})
	}
	return controller.Result{}, calls.Wait()
}

// attempt performs an action and moves it to the history. After an error, the action is still due.
func (s *Service) attempt(ctx context.Context, a *Alarm, p pending, maxAge time.Duration) error {
	result := s.perform(ctx, a, p)
	temporary := slices.Contains([]errs.Kind{errs.Internal, errs.Unavailable, errs.Canceled, errs.NoSpace},
		errs.KindOf(result))
	if result != nil && temporary && time.Since(p.At) < maxAge {
		return result
	}
	return s.Tables().Update(ctx, a.Account, func(tx table.Tx) error {
		stored, err := queues.Get(tx.View, a.Account, a.Name)
		queue := opt.Value(stored)
		i := slices.IndexFunc(queue, func(other pending) bool { return other.ID == p.ID })
		if i < 0 {
			return err
		}
		a.logAction(tx.Batch, p, result)
		if len(queue) == 1 {
			return queues.Delete(tx, a.Name)
		}
		return queues.Put(tx, a.Name, new(slices.Delete(queue, i, i+1)))
	})
}

func (s *Service) perform(ctx context.Context, a *Alarm, p pending) error {
	if !slices.Contains(a.actionsIn(p.State), p.Action) {
		return invalid("The action has been removed or disabled.")
	}
	switch serviceOf(p.Action) {
	case "autoscaling":
		controller.CountCall(ctx)
		return s.executePolicy(ctx, a, p.Action, p.Status, p.At)
	case "automate", "swf":
		if a.Author == nil || !a.Configured.Equal(p.Configured) { // the alarm may watch another instance now
			return invalid("The alarm has been reconfigured.")
		}
		action, instance, err := s.instanceAction(a, p.Action)
		if err != nil {
			return err
		}
		return s.cfg.Instances.Perform(ctx, *a.Author, action, instance) // counts its own call
	}
	from := notify.Source{
		Account: a.Account, ARN: s.ARN(a.Account, a.Name),
		Subject: fmt.Sprintf("%s: %q in %s", p.State, a.Name, s.cfg.Region),
	}
	controller.CountCall(ctx)
	return s.cfg.Targets.Publish(ctx, from, p.Action, []byte(toJSON(s.notification(a, p))))
}

func (s *Service) executePolicy(ctx context.Context, a *Alarm, policy string, status Status, at time.Time) error {
	execute := s.scale.Load()
	if execute == nil {
		return errs.New(errs.Unavailable, "", "Auto Scaling is not running.")
	}
	t := Trigger{Account: a.Account, Alarm: a.Name, Action: policy, State: status.State, Threshold: a.Threshold, At: at}
	var data struct{ RecentDatapoints []float64 }
	if json.Unmarshal([]byte(status.ReasonData), &data) == nil {
		t.Datapoints = data.RecentDatapoints
	}
	return (*execute)(ctx, t)
}

// timeLayout is the timestamp format in notifications and state data.
const timeLayout = "2006-01-02T15:04:05.000-0700"

// notification returns the message that CloudWatch publishes to an SNS topic.
func (s *Service) notification(a *Alarm, p pending) object {
	trigger := object{
		"Period": metric.PeriodOf(a.Queries), "EvaluationPeriods": a.EvaluationPeriods, "Threshold": a.Threshold,
		"DatapointsToAlarm": a.needed(), "ComparisonOperator": a.Comparison,
		"TreatMissingData": cmp.Or(a.MissingData, "missing"),
	}
	if stat := a.Stat(); stat != nil {
		dimensions := []object{}
		for _, d := range stat.Dimensions {
			dimensions = append(dimensions, object{"name": d.Name, "value": d.Value})
		}
		trigger["Namespace"], trigger["MetricName"], trigger["Dimensions"] = stat.Namespace, stat.Name, dimensions
		if metric.IsExtended(stat.Statistic) {
			trigger["StatisticType"], trigger["ExtendedStatistic"] = "ExtendedStatistic", stat.Statistic
		} else {
			trigger["StatisticType"], trigger["Statistic"] = "Statistic", strings.ToUpper(stat.Statistic)
		}
	}
	message := object{
		"AlarmName": a.Name, "AlarmDescription": a.Description, "AlarmArn": s.ARN(a.Account, a.Name),
		"AWSAccountId": a.Account, "Region": s.cfg.Region, "Trigger": trigger,
		"OldStateValue": p.From, "NewStateValue": p.State, "NewStateReason": p.Reason,
		"StateChangeTime": p.At.UTC().Format(timeLayout),
	}
	if a.Composite != nil {
		delete(message, "Trigger")
		message["AlarmRule"] = a.Composite.Rule
	}
	return message
}
