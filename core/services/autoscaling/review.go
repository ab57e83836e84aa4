package autoscaling

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/services/balancer"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	// minHealthyLifetime is the age below which an instance that ends by itself counts as a failed launch.
	minHealthyLifetime = time.Minute
	// impairedFor is how long a status check must have failed. The instance of a lost host may be recovered meanwhile.
	impairedFor = time.Minute
	// pollInterval applies while a group waits for a load balancer to drain a member, or to find a new member healthy.
	pollInterval = time.Second
)

// review is one pass of the controller over a group. It plans all changes except launches.
type review struct {
	*edit
	traffic  *traffic
	current  Source // the group's source, resolved to a version; zero if that template is deleted
	alarm    string // an alarm of the active refresh that is in the state ALARM
	hosts    map[string]*records.Host
	healthy  map[string]bool // see healthCache
	earliest time.Time       // lower bound on the current time; zero if clock skew is suspected

	terminated []string  // IDs of the instances that this pass terminates
	switching  []*Member // see switchPower
	growth     growth
	again      time.Duration // delay until the next timer-driven review; 0 means none
}

// due reports whether a time has come. If not, the group is reviewed again at that time.
func (r *review) due(t time.Time) bool {
	wait := t.Sub(r.now)
	if wait > 0 && (r.again == 0 || wait < r.again) {
		r.again = wait
	}
	return wait <= 0
}

// poll asks for another review soon. A large group waits longer, because its reviews cost more.
func (r *review) poll() { r.due(r.now.Add(pollInterval * time.Duration(1+len(r.Members)/100))) }

func (r *review) run() error {
	r.hosts = map[string]*records.Host{}
	r.settleAttachments()
	for _, m := range slices.Clone(r.Members) {
		m.Weight = r.weight(r.types, m.Type, m.Weight)
		// Avoid reading the instance of a member that is known to be healthy and has nothing pending.
		if r.healthy[m.ID] && m.inService() && m.Unhealthy == "" && len(m.Waits) == 0 &&
			r.checkBalancers(m, nil) == "" {
			continue
		}
		i, _, err := records.GetInstance(r.tx.View, r.Account, m.ID)
		if errors.Is(err, kv.ErrNotFound) { // terminated long ago
			i, err = &records.Instance{State: records.Terminated, Desired: records.Terminated}, nil
		}
		if err == nil {
			err = r.advance(m, i)
		}
		if err != nil {
			return err
		}
	}
	if p := r.prediction(); p != nil && r.due(p.Until) {
		r.poll()
	}
	r.runSchedules()
	r.scale()
	r.removed = r.Deleting && len(r.Members) == 0
	return nil
}

// advance moves a member by at most one state, so that syncTargets sees each state.
func (r *review) advance(m *Member, i *records.Instance) error {
	before := m.State
	if len(m.Waits) > 0 {
		r.expireHooks(m)
		if m.State != before {
			return nil
		}
	}
	switch {
	case m.IsWarm() && !m.terminating():
		return r.advanceWarm(m, i)
	case m.Starting:
		// The member comes from the warm pool. Starting stays set until its instance has been told to start.
		if m.Starting = i.Desired == records.Stopped; m.Starting && i.State == records.Stopped {
			r.switching = append(r.switching, m)
		}
	case m.active():
		return r.advanceActive(m, i)
	case m.State == Standby:
		if i.Desired == records.Terminated {
			r.terminate(m, r.because("an instance in standby was terminated outside of the group"))
		}
	// shutDown has already asked the instance to terminate.
	case m.Ending:
		if i.State == records.Terminated {
			r.release(m)
		}
	case m.State == TerminatingWait:
		if len(m.Waits) == 0 {
			r.enter(m, TerminatingProceed)
			return r.shutDown(m, i)
		}
	// The member is leaving service. Wait until the load balancers are known to have drained it.
	case r.traffic.err != nil, i.State == records.Running && r.traffic.has(m, balancer.Draining):
		r.poll()
	case m.State == EnteringStandby:
		r.enter(m, Standby)
		r.report(m, successful, "")
	case m.State == Detaching:
		r.release(m)
		if i.State != records.Terminated {
			return r.tx.UpdateInstance(m.ID, func(i *records.Instance) error { return r.setGroup(i, "") })
		}
	case !r.startHooks(m, OnTerminate, TerminatingWait):
		return r.shutDown(m, i)
	}
	return nil
}

func (r *review) release(m *Member) {
	r.report(m, successful, "")
	r.Members = slices.DeleteFunc(r.Members, func(other *Member) bool { return other == m })
}

func (r *review) shutDown(m *Member, i *records.Instance) error {
	// The instance returns to the warm pool instead of terminating.
	if m.Reused {
		m.Reused = false
		r.enter(m, EnteringPool)
		return nil
	}
	m.Ending = true
	r.report(m, inProgress, "")
	if i.Desired == records.Terminated {
		return nil
	}
	r.terminated = append(r.terminated, m.ID)
	return r.tx.UpdateInstance(m.ID, func(i *records.Instance) error {
		i.NoTerminate, i.NoStop = false, false // as in AWS, termination and stop protection apply only to EC2 API calls
		_, err := i.Terminate(r.tx.Now, false)
		return err
	})
}

// hasEnded reports whether an instance has stopped or is about to, other than for a move to another host.
func hasEnded(i *records.Instance) bool { return i.Desired != records.Running && !i.Restart }

func (r *review) advanceActive(m *Member, i *records.Instance) error {
	finding, err := r.checkHealth(m, i)
	if err != nil {
		return err
	}
	switch {
	case m.inService():
		if r.runs(processHealth) {
			m.Unhealthy = cmp.Or(m.Unhealthy, finding)
		}
		if m.Unhealthy == "" || !r.runs(processReplace, processTerminate) {
			break
		}
		if r.Maintenance != nil && r.refresh() == nil && !hasEnded(i) { // see maintain
			break
		}
		r.Cause = r.because("an instance was taken out of service in response to %s", m.Unhealthy)
		r.terminate(m, r.Cause)
		if finding != "" && r.now.Sub(m.Launched) < minHealthyLifetime && i.Reason.Code != records.ReasonUserShutdown {
			r.Retry.BackOff()
		}
	case finding != "":
		m.Unhealthy = finding
		r.abandon(m, failed, "Instance became unhealthy while waiting for instance to be in InService state. "+
			"Termination Reason: "+cmp.Or(i.Reason.Message, finding))
	// Wait for the instance to run, and then for its lifecycle hooks (Waits).
	case m.State == Pending && (i.State != records.Running || r.startHooks(m, OnLaunch, PendingWait)):
	case len(m.Waits) > 0:
	case m.State != PendingProceed && len(r.Balancers) > 0:
		r.enter(m, PendingProceed)
	case r.traffic.refused[m.ID] != "":
		r.abandon(m, failed, r.traffic.refused[m.ID])
	case r.traffic.err == nil:
		r.enter(m, InService)
		r.report(m, successful, "")
	}
	return nil
}

// checkHealth returns which check an active member fails, or "".
func (r *review) checkHealth(m *Member, i *records.Instance) (string, error) {
	delete(r.healthy, m.ID)
	if hasEnded(i) {
		return "an EC2 health check indicating it has been terminated or stopped", nil
	}
	if r.hosts[i.Host] == nil {
		r.hosts[i.Host] = new(records.Host)
		if _, err := records.Get(r.tx.View, records.HostRow(i.Host),
			r.hosts[i.Host]); records.IgnoreNotFound(err) != nil {
			return "", err
		}
	}
	impaired := func(c records.Check) bool {
		return c.Status == records.CheckFailed && r.due(records.Time(c.Since).Add(impairedFor))
	}
	system, guest, volumes := i.Status(r.hosts[i.Host], r.now)
	r.healthy[m.ID] = system.Status != records.CheckFailed && guest.Status != records.CheckFailed &&
		volumes.Status != records.CheckFailed
	switch {
	case impaired(system):
		return "an EC2 system status checks failure", nil
	case impaired(guest) && r.afterGrace(m, i):
		return "an EC2 instance status checks failure", nil
	case r.checks("EBS") && impaired(volumes) && r.afterGrace(m, i):
		return "an EBS health check failure", nil
	}
	return r.checkBalancers(m, i), nil
}

// afterGrace reports whether the grace period of a member has ended. It restarts when the server starts the instance
// again, as after the reopening of its account. With a nil instance, restarts are ignored.
func (r *review) afterGrace(m *Member, i *records.Instance) bool {
	since := m.Since
	if i != nil && records.Time(i.Launched).After(since) {
		since = records.Time(i.Launched)
	}
	return m.inService() && r.due(since.Add(seconds(r.GracePeriod)))
}

// checkBalancers is like checkHealth, for the health checks of load balancers.
func (r *review) checkBalancers(m *Member, i *records.Instance) string {
	switch {
	case !r.checks("ELB"):
	case r.traffic.has(m, balancer.Unhealthy) && r.afterGrace(m, i):
		return fmt.Sprintf("an ELB system health check failure after the grace period of %d s", r.GracePeriod)
	case r.traffic.has(m, balancer.Unavailable): // the load balancer may come back without a new result
		r.due(r.now.Add(impairedFor))
	}
	return ""
}

// serving reports whether a member is in service and passes the health checks that its group uses.
func (r *review) serving(m *Member) bool {
	return m.inService() && m.Unhealthy == "" && (!r.checks("ELB") ||
		r.traffic.err == nil && !r.traffic.has(m, balancer.Initial, balancer.Unhealthy, balancer.Unavailable))
}

// ready reports whether a member can replace another, given a warmup in seconds.
func (r *review) ready(m *Member, warmup int) bool {
	if !m.inService() || !r.due(m.Since.Add(seconds(warmup))) {
		return false
	}
	if !r.serving(m) {
		r.poll()
	}
	return r.serving(m)
}
