package provider

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/services/stack"
)

const (
	// launchProperties are the Auto Scaling group properties that affect only newly launched instances.
	launchProperties = "LaunchConfigurationName LaunchTemplate MixedInstancesPolicy PlacementGroup VPCZoneIdentifier"
	memoRollout      = "rollout"
	thisGroup        = " AutoScalingGroupName={id} "
)

// rollout is the persistent state of an Auto Scaling group's rolling update.
//
// The server may crash between an API call and the commit of this state. So each change is recorded here first, and
// applied the next time the step runs. Changes are idempotent.
type rollout struct {
	rollbackState
	Step string

	Old    []string // instances to replace
	Known  []string // instances that the update is not waiting for
	Judged int      // number of new instances evaluated so far
	Failed int      // how many of them sent no success signal

	// State of the current batch.
	Grow    int           // the desired capacity to set
	Batch   []string      // instances to terminate
	Awaited []string      // new instances, once they are in service
	Since   time.Duration // Request.Elapsed at the beginning of the wait

	Begun, Simulated bool
}

// rollbackState holds the state that a rollback needs from the preceding update.
type rollbackState struct {
	Launch    string   // the hash of the launch properties before the update
	Former    []string // the instances before the update
	Suspects  []string // new instances that have not signaled success
	Suspended []string // processes to resume
	Desired   *int     // the capacity to return to, if the update has raised it
}

// roller is a job that updates a group.
type roller struct {
	*job
	rollout
	policy any // AutoScalingRollingUpdate; in a rollback the previous template's, as in AWS
}

// updateGroup applies the UpdatePolicy. settle updates the group itself, and reports whether that is done.
func (j *job) updateGroup(settle func() bool) {
	r := roller{job: j, policy: get(j.UpdatePolicy, "AutoScalingRollingUpdate")}
	_ = json.Unmarshal([]byte(j.Memo[memoRollout]), &r.rollout) // absent before the first update
	defer func() { j.Memo[memoRollout] = text(r.rollout) }()
	// On the step's first run, only plan, so that the plan commits before anything changes.
	if r.Step != j.StepID {
		r.plan()
		j.markPending()
		return
	}
	if !r.Begun {
		r.onProcesses("SuspendProcesses")
		r.dropUnmetCapacity()
		if settle() {
			r.begin()
		}
	}
	if r.policy != nil && j.err == nil {
		r.roll()
	}
	if j.err == nil {
		r.finish()
	} else if failure := j.err; !errors.Is(failure, stack.ErrPending) && errs.KindOf(failure) == errs.Invalid {
		j.err = nil // resume processes now, since a rollback might not follow
		r.onProcesses("ResumeProcesses")
		j.err = failure
	}
}

func (r *roller) onProcesses(action string) {
	for _, process := range r.Suspended {
		r.with(process, action+thisGroup+"ScalingProcesses={item}")
	}
}

// members returns the instances that are in service or pending.
func (r *roller) members() []any {
	return slices.DeleteFunc(slices.Clone(list(r.describeExisting()["Instances"])), func(m any) bool {
		return !inService(m) && !strings.HasPrefix(text(get(m, "LifecycleState")), "Pending")
	})
}

func inService(member any) bool { return get(member, "LifecycleState") == "InService" }
func idOf(member any) string    { return text(get(member, "InstanceId")) }
func weightOf(member any) int   { return max(1, number(get(member, "WeightedCapacity"))) }

func capacityOf(members []any) (sum int) {
	for _, m := range members {
		sum += weightOf(m)
	}
	return sum
}

// pendingIn counts the members that are not yet in service.
func pendingIn(members []any) int { return len(slices.DeleteFunc(slices.Clone(members), inService)) }

// obsolete returns the members that are still to be replaced.
func (r *roller) obsolete() []any {
	return slices.DeleteFunc(r.members(), func(m any) bool { return !slices.Contains(r.Old, idOf(m)) })
}

func launchHash(properties object) string {
	var values []any
	for _, name := range words(launchProperties) {
		values = append(values, properties[name])
	}
	return hash(values)
}

func (r *roller) relaunches() bool { return r.changed(words(launchProperties)...) }

// plan records the instances and the processes before anything changes.
func (r *roller) plan() {
	ids := texts(get(r.members(), "InstanceId"))
	least, most := number(get(r.policy, "MinInstancesInService")), number(r.given["MaxSize"])
	if r.relaunches() && !r.RollingBack && len(ids) > 0 && least > 0 && least >= most {
		r.fail("MinInstancesInService (%d) must be less than the autoscaling group's MaxSize (%d)", least, most)
	}
	if r.err != nil {
		return
	}
	r.rollout = rollout{rollbackState: r.rollbackState, Step: r.StepID, Known: ids}
	switch {
	case !r.relaunches():
	case r.Launch == launchHash(r.given): // returning to the original launch properties
		r.Old = except(ids, r.Former)
	case !r.RollingBack: // otherwise the update has failed before it changed anything
		r.Old, r.Former, r.Launch = ids, ids, launchHash(r.old)
	}
	if len(r.Old) > 0 {
		already := slices.Concat(r.Suspended, texts(get(r.describeExisting(), "SuspendedProcesses.ProcessName")))
		r.Suspended = append(r.Suspended, except(texts(get(r.policy, "SuspendProcesses")), already)...)
	}
	if r.changed("DesiredCapacity") && r.given["DesiredCapacity"] != nil {
		r.Desired = nil
	}
}

// dropUnmetCapacity keeps a rollback from waiting for the extra instances that the update could not launch.
func (r *roller) dropUnmetCapacity() {
	if r.Desired == nil {
		return
	}
	if enough := max(r.baseCapacity(), capacityOf(r.members())); enough < r.desired() {
		r.setCapacity(enough)
	}
}

func (r *roller) setCapacity(n int) {
	r.with(n, "UpdateAutoScalingGroup"+thisGroup+"DesiredCapacity={item}")
}

// begin runs once the group has its new settings.
func (r *roller) begin() {
	if !isSet(get(r.UpdatePolicy, "AutoScalingScheduledAction.IgnoreUnmodifiedGroupSizeProperties")) {
		r.do("DescribeScheduledActions MaxRecords=1"+thisGroup+"> ScheduledUpdateGroupActions",
			"UpdateAutoScalingGroup"+thisGroup+"MinSize MaxSize DesiredCapacity if={result}")
	}
	for _, m := range r.members() { // launched between the plan and the new settings
		if !slices.Contains(r.Known, idOf(m)) && r.relaunches() && outdated(m, r.describeExisting()) {
			r.Old, r.Known = append(r.Old, idOf(m)), append(r.Known, idOf(m))
		}
	}
	if r.Begun, r.Since = r.err == nil, r.Elapsed; r.Begun && r.policy != nil && len(r.Old) > 0 {
		r.note("Rolling update initiated. Terminating %d obsolete instance(s) in batches of %d, while keeping at "+
			"least %d instance(s) in service.", len(r.Old), r.batchSize(),
			number(get(r.policy, "MinInstancesInService")))
	}
}

func outdated(member, group any) bool {
	differs := func(path string) bool { return get(member, path) != get(group, path) }
	// $Latest and $Default parse as 0, so launch templates are compared only for a numbered version.
	return differs("LaunchConfigurationName") || number(get(group, "LaunchTemplate.Version")) > 0 &&
		(differs("LaunchTemplate.LaunchTemplateId") || differs("LaunchTemplate.Version"))
}

func (r *roller) batchSize() int { return max(1, number(get(r.policy, "MaxBatchSize"))) }
func (r *roller) desired() int   { return number(r.describeExisting()["DesiredCapacity"]) }

// roll makes the changes of the current batch, waits for its instances, and plans the next batch.
func (r *roller) roll() {
	r.Since = min(r.Since, r.Elapsed) // after a restart
	r.changeMembers()
	if r.err == nil && len(r.Awaited) == 0 {
		r.awaitMembers()
	}
	if r.err == nil && len(r.Awaited) > 0 {
		r.evaluateBatch()
	}
	if old := r.obsolete(); r.err == nil && len(old) > 0 {
		r.planBatch(old)
		r.markPending()
	}
}

func (r *roller) changeMembers() {
	if r.Grow > 0 {
		r.setCapacity(r.Grow)
	}
	old := r.obsolete()
	left := capacityOf(old)
	for _, m := range old {
		if slices.Contains(r.Batch, idOf(m)) {
			// The extra instances launched for the update replace the last old ones, so those decrement the capacity.
			last := r.Desired != nil && r.desired()-left >= r.baseCapacity()
			r.with(object{"InstanceId": idOf(m), "ShouldDecrementDesiredCapacity": last},
				"TerminateInstanceInAutoScalingGroup *=item")
			left -= weightOf(m)
		}
	}
	if r.err == nil {
		r.Grow, r.Batch = 0, nil
	}
}

// baseCapacity returns the desired capacity from before the update raised it, clamped to the group's size limits.
func (r *roller) baseCapacity() int {
	return min(max(*r.Desired, number(r.describeExisting()["MinSize"])), number(r.describeExisting()["MaxSize"]))
}

// awaitMembers waits until the group has its capacity again, or MinActiveInstancesPercent of it.
func (r *roller) awaitMembers() {
	launched, active := 0, 0
	for _, m := range r.members() {
		launched += weightOf(m)
		if inService(m) || slices.Contains(r.Known, idOf(m)) {
			active += weightOf(m)
		}
	}
	fresh := except(texts(get(r.members(), "InstanceId")), r.Known)
	r.Suspects = append(r.Suspects, except(fresh, r.Suspects)...)
	waited, missing, obstacle := r.Elapsed-r.Since, launched < r.desired(), ""
	switch {
	case len(r.Old) == 0 && !r.waitsOnSignals():
		return
	case waited > readyTime:
		obstacle = "The wait timed out."
	case missing && get(r.describeExisting(), "SuspendedProcesses.ProcessName=Launch") != nil:
		obstacle = "The Launch process is suspended."
	case missing && waited > retryTime:
		obstacle = text(r.do("DescribeScalingActivities MaxRecords=1" + thisGroup +
			"> Activities.StatusCode=Failed.0.StatusMessage"))
	}
	switch enough := active >= percentOf(r.desired(), get(r.policy, "MinActiveInstancesPercent")); {
	case r.err != nil:
	case obstacle == "" && (missing || !enough):
		r.markPending()
	case !enough:
		r.fail("Group did not stabilize: %d of %d are in service. %s", active, r.desired(), obstacle)
	case len(fresh) > 0 && r.waitsOnSignals():
		r.note("New instance(s) added to autoscaling group - Waiting on %d resource signal(s) with a timeout of %s.",
			len(fresh), firstNonEmpty(get(r.policy, "PauseTime"), "PT5M"))
		fallthrough
	default:
		r.Awaited, r.Since = fresh, r.Elapsed
	}
}

func (r *roller) waitsOnSignals() bool { return isSet(get(r.policy, "WaitOnResourceSignals")) }

// evaluateBatch waits for the signals of the new instances, or for the PauseTime.
func (r *roller) evaluateBatch() {
	passed, failed, pause := r.Awaited, 0, duration(get(r.policy, "PauseTime"), 0)
	if r.waitsOnSignals() {
		passed, pause = nil, duration(get(r.policy, "PauseTime"), signalTime)
		all := r.signals(r.Stack, r.Token)
		for _, id := range r.Awaited {
			if s := signalOf(all, id); s != nil && !s.Success {
				failed++
			} else if s != nil || r.simulated(id) {
				passed, r.Simulated = append(passed, id), r.Simulated || s == nil
			}
		}
	}
	silent, over := len(r.Awaited)-len(passed)-failed, r.Elapsed-r.Since >= pause
	r.Suspects = except(r.Suspects, passed)
	if silent > 0 && over && r.err == nil {
		r.note("Failed to receive %d resource signal(s) for the current batch. Each resource signal timeout is "+
			"counted as a FAILURE.", silent)
		failed += silent
	}
	percent := firstNonEmpty(get(r.policy, "MinSuccessfulInstancesPercent"), 100)
	switch total := max(len(r.Old), r.Judged+len(r.Awaited)); {
	case r.err != nil:
	case r.Failed+failed > total-percentOf(total, percent):
		r.failShare(r.Failed+failed, "FAILURE", total, percent)
	case !over && (silent > 0 || !r.waitsOnSignals()):
		r.markPending()
	default:
		r.Failed, r.Judged = r.Failed+failed, r.Judged+len(r.Awaited)
		r.Known, r.Awaited = append(r.Known, r.Awaited...), nil
	}
}

// planBatch chooses the next instances to terminate, or raises the capacity if that would violate
// MinInstancesInService. A rollback replaces failed instances first.
func (r *roller) planBatch(old []any) {
	suspects := slices.DeleteFunc(slices.Clone(old), func(m any) bool {
		return inService(m) && !slices.Contains(r.Suspects, idOf(m))
	})
	// spare is how many instances can be terminated without going below MinInstancesInService.
	spare := len(r.members()) - pendingIn(r.members()) - number(get(r.policy, "MinInstancesInService"))
	if len(suspects) > 0 {
		old, spare = suspects, max(spare, pendingIn(suspects))
	}
	n, most := min(r.batchSize(), len(old)), number(r.describeExisting()["MaxSize"])
	switch {
	case spare < n && pendingIn(r.members()) > 0 && r.Elapsed-r.Since < readyTime:
		return // more instances are on their way
	case spare < n && r.desired() < most:
		r.Grow = min(most, r.desired()+n-spare)
		if r.Desired == nil {
			r.Desired = new(r.desired())
		}
		r.note("Temporarily setting autoscaling group DesiredCapacity to %d.", r.Grow)
	case spare <= 0:
		r.fail("The group cannot keep MinInstancesInService within its MaxSize (%d).", most)
	default:
		r.Batch = texts(get(old[:min(n, spare)], "InstanceId"))
		r.note("Terminating instance(s) [%s].", strings.Join(r.Batch, ", "))
	}
	r.Since = r.Elapsed
}

// finish reverts the temporary changes that the update made.
func (r *roller) finish() {
	if r.Desired != nil {
		r.setCapacity(r.baseCapacity())
	}
	r.onProcesses("ResumeProcesses")
	if r.err != nil {
		return
	}
	if r.Simulated {
		r.addStatusReason(simulatedStatusReason)
	}
	kept := rollbackState{Launch: r.Launch, Former: r.Former} // needed for a rollback if another resource fails
	if r.Launch == launchHash(r.given) {
		kept = rollbackState{}
	}
	r.rollout = rollout{rollbackState: kept}
}
