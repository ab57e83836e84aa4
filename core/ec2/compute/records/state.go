package records

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

// The states.
const (
	Pending      State = 0
	Running      State = 16
	ShuttingDown State = 32
	Terminated   State = 48
	Stopping     State = 64
	Stopped      State = 80
)

// String returns EC2's name of the state.
func (s State) String() string {
	switch s {
	case Pending:
		return "pending"
	case Running:
		return "running"
	case ShuttingDown:
		return "shutting-down"
	case Terminated:
		return "terminated"
	case Stopping:
		return "stopping"
	case Stopped:
		return "stopped"
	}
	return fmt.Sprintf("State(%d)", uint8(s))
}

// Codes of EC2's StateReason.
const (
	ReasonUserShutdown  = "Client.UserInitiatedShutdown"
	ReasonHibernate     = "Client.UserInitiatedHibernate"
	ReasonGuestShutdown = "Client.InstanceInitiatedShutdown"
	ReasonUnusableKey   = "Client.InternalError"
	ReasonInternal      = "Server.InternalError"
	ReasonScheduledStop = "Server.ScheduledStop"
	ReasonAccountClosed = "Server.AccountClosed" // the instance starts again when its account is reopened
	ReasonNoCapacity    = "Server.InsufficientInstanceCapacity"
)

// NewReason returns a StateReason. EC2 repeats the code in the message.
func NewReason(code, text string) Reason { return Reason{Code: code, Message: code + ": " + text} }

// userInitiated returns the StateTransitionReason for a change that a user asked for.
func userInitiated(now time.Time) string {
	return "User initiated (" + now.UTC().Format("2006-01-02 15:04:05") + " GMT)"
}

// Enter sets the state and the time of the change.
func (i *Instance) Enter(s State, now time.Time) {
	if i.State != s {
		i.State, i.Changed = s, Millis(now)
	}
}

// The functions below are the state machine. Each makes one transition and reports whether it changed anything. They
// change only the record; the caller commits it together with the changes that follow from it.

// Start is the transition of StartInstances.
func (i *Instance) Start(now time.Time) (changed bool, err error) {
	switch i.State {
	case Pending, Running:
		return false, nil
	case Stopped:
		i.Enter(Pending, now)
		i.Desired, i.Force, i.Fenced, i.Restart = Running, false, false, false
		for n := range i.Disks {
			// A hot-plugged disk keeps its port across hibernation.
			if d := &i.Disks[n]; i.Hibernated && d.Plugged == i.Boot {
				d.Plugged++
			}
		}
		i.Boot++
		i.Rebooted = i.Reboots
		i.Launched = Millis(now)
		i.Reason, i.TransitionReason = Reason{}, ""
		return true, nil
	}
	return false, InstanceStateError(i, "started")
}

// ForceStop is the transition of StopInstances with Force. As in AWS, the guest is still asked to shut down first.
// Every stop has a timeout here, so the only difference is that a hibernation is abandoned.
func (i *Instance) ForceStop(now time.Time) (changed bool, err error) {
	if i.Hibernated && (i.State == Stopping || i.State == Stopped) {
		i.dropMemory()
		return true, nil
	}
	return i.Stop(now, false)
}

// Stop is the transition of StopInstances. With skipShutdown, the VM is powered off at once.
func (i *Instance) Stop(now time.Time, skipShutdown bool) (changed bool, err error) {
	if skipShutdown && i.Hibernated && (i.State == Stopping || i.State == Stopped) {
		i.Force = true
		i.dropMemory()
		return true, nil
	}
	switch {
	// Restart means that the instance is stopping only to move. A user's stop overrides that.
	case i.State == Running, i.State == Stopping && i.Restart:
		if i.OneTime {
			return false, Unsupportedf("You can't stop the Spot Instance '%s' because it is associated with a one-time "+
				"Spot Instance request. You can only stop Spot Instances associated with persistent Spot Instance "+
				"requests.", i.ID)
		}
		if i.NoStop {
			return false, errs.New(errs.Invalid, OperationNotPermitted,
				"The instance '%s' may not be stopped. Modify its 'disableApiStop' instance attribute and try again.",
				i.ID).On(i.ID)
		}
		i.Enter(Stopping, now)
		i.Desired, i.Force, i.Restart, i.MoveTo = Stopped, skipShutdown, false, ""
		i.Reason, i.TransitionReason = NewReason(ReasonUserShutdown, "User initiated shutdown"), userInitiated(now)
		return true, nil
	case i.State == Stopping:
		if skipShutdown && !i.Force {
			i.Force = true
			return true, nil
		}
		return false, nil
	case i.State == Stopped:
		return false, nil
	}
	return false, InstanceStateError(i, "stopped")
}

// Suspend is the transition for an instance of a closed account. It ignores protections and the shutdown behaviour. The
// guest is asked to shut down, and is stopped by force after grace.
func (i *Instance) Suspend(now time.Time, grace time.Duration) (changed bool) {
	switch {
	case i.Hibernated, i.State == Pending && i.MoveTo != "": // a stop would drop its memory, or strand its volumes
		return false
	case i.State == Pending, i.State == Running, i.State == Stopping && i.Restart:
		i.Force = i.State == Pending
		i.Enter(Stopping, now)
		i.Desired, i.Restart, i.MoveTo = Stopped, false, ""
		i.Reason, i.TransitionReason = NewReason(ReasonAccountClosed, "The account was closed"), ReasonAccountClosed
		return true
	case i.State == Stopping && !i.Force && now.Sub(Time(i.Changed)) >= grace:
		i.Force = true
		return true
	}
	return false
}

// Reboot is the transition of RebootInstances.
func (i *Instance) Reboot() (changed bool, err error) {
	switch i.State {
	case Running:
		i.Reboots++
		return true, nil
	case Pending:
		return false, nil // it is booting anyway
	}
	return false, InstanceStateError(i, "rebooted")
}

// Terminate is the transition of TerminateInstances.
func (i *Instance) Terminate(now time.Time, skipShutdown bool) (changed bool, err error) {
	switch i.State {
	case ShuttingDown:
		changed = skipShutdown && !i.Force
		i.Force = i.Force || skipShutdown
		return changed, nil
	case Terminated:
		return false, nil
	}
	for _, protection := range []struct {
		on   bool
		name string
		// Stop protection also protects from termination.
	}{{i.NoTerminate, "disableApiTermination"}, {i.NoStop, "disableApiStop"}} {
		if protection.on {
			return false, errs.New(errs.Invalid, OperationNotPermitted,
				"The instance '%s' may not be terminated. Modify its '%s' instance attribute and try again.", i.ID,
				protection.name).On(i.ID)
		}
	}
	i.shutDown(now, NewReason(ReasonUserShutdown, "User initiated shutdown"), userInitiated(now))
	i.Force = skipShutdown
	return true, nil
}

// shutDown starts the termination.
func (i *Instance) shutDown(now time.Time, why Reason, text string) {
	i.Desired, i.Restart, i.MoveTo = Terminated, false, ""
	i.Reason, i.TransitionReason = why, text
	i.Enter(ShuttingDown, now)
}

// ObservationKind is the kind of an observation.
type ObservationKind uint8

// The observations.
const (
	ObservedRunning    ObservationKind = iota + 1 // the guest is running
	ObservedStopped                               // the VM stopped as requested
	ObservedShutdown                              // the guest shut itself down
	ObservedCrashed                               // the guest or its emulator crashed
	ObservedDestroyed                             // something other than the agent destroyed the VM
	ObservedFailed                                // the VM cannot be started
	ObservedRebooted                              // the reboots up to Reboots are done
	ObservedGone                                  // nothing of the instance is left on the host
	ObservedHibernated                            // the VM stopped as requested, and its memory is saved
	// The guest was shut down to create the image whose ID is in Text, and is back in its desired state.
	ObservedImaged
	ObservedFenced         // the guest stops when the lease of its host ends
	ObservedForcedPowerOff // the guest did not shut down when asked, and the host powered it off or reset it
)

// Observation is a host's report about the VM of an instance.
type Observation struct {
	Kind    ObservationKind
	Host    string // host that reports; ignored if the instance has left it
	Boot    uint32 // the start that it belongs to; late observations of an earlier start are ignored
	Reboots uint32 // for ObservedRebooted
	Text    string // for ObservedFailed and ObservedCrashed: the cause, as the owner may read it
	ByKey   bool   // for ObservedFailed: the owner has disabled, deleted or withheld the key of a volume
}

// Observe is the transition that an observation causes.
func (i *Instance) Observe(now time.Time, s Observation) (changed bool) {
	// Ignore reports about an earlier boot (except ObservedGone), about a terminated instance, or from a previous host.
	if s.Boot != i.Boot && s.Kind != ObservedGone || i.State == Terminated || s.Host != "" && s.Host != i.Host {
		return false
	}
	switch s.Kind {
	case ObservedRunning:
		if i.State != Pending || i.Desired != Running || i.MoveTo != "" {
			return false
		}
		i.Enter(Running, now)
		i.HasRun, i.Hibernated, i.Reason = true, false, Reason{} // clears a reason set by Delay
		return true
	case ObservedFenced:
		changed, i.Fenced = !i.Fenced, true
		return changed
	case ObservedForcedPowerOff:
		return i.recordForcedPowerOff(now)
	case ObservedRebooted:
		if s.Reboots <= i.Rebooted {
			return false
		}
		i.Rebooted = s.Reboots
		return true
	case ObservedImaged:
		if i.Imaging != s.Text {
			return false
		}
		i.Imaging = ""
		return true
	case ObservedGone:
		if i.Desired != Terminated {
			return false
		}
		i.Enter(Terminated, now)
		return true
	}
	return i.observeStopped(now, s)
}

// recordForcedPowerOff tells the owner that unsaved data may be lost. The reason keeps its code, which clients compare.
// A running instance has no StateReason, so a reboot uses the StateTransitionReason.
func (i *Instance) recordForcedPowerOff(now time.Time) (changed bool) {
	const notice = "The guest did not shut down in time and was powered off"
	switch {
	case i.State == Running:
		i.TransitionReason = notice + " for a reboot (" + now.UTC().Format(time.DateTime) + " GMT)"
	case i.Reason.Code == "" || strings.HasSuffix(i.Reason.Message, notice):
		return false
	default:
		i.Reason.Message += ". " + notice
	}
	return true
}

// observeStopped is the transition for observations that the VM does not run.
func (i *Instance) observeStopped(now time.Time, s Observation) bool {
	switch i.State {
	case Stopping:
		if i.Hibernated && s.Kind != ObservedHibernated {
			i.dropMemory()
		}
		i.Enter(Stopped, now)
		i.HasRun = true
		// The instance was stopped only to move to another host.
		if i.Restart {
			fenced := i.Fenced
			_, _ = i.Start(now) // a stopped instance can always start
			i.Fenced, i.TransitionReason = fenced, ReasonScheduledStop
		}
		return true
	case Pending, Running:
	default:
		return false
	}
	switch s.Kind {
	case ObservedStopped: // it stopped as requested, and was started again since: the host starts it again
		return false
	case ObservedShutdown:
		why := NewReason(ReasonGuestShutdown, "Instance initiated shutdown")
		if i.ShutdownBehavior == "terminate" {
			i.shutDown(now, why, why.Code)
			return true
		}
		i.MarkStopped(now, why)
	case ObservedCrashed:
		i.MarkStopped(now, NewReason(ReasonInternal, cmp.Or(s.Text, "The virtual machine crashed")))
	case ObservedDestroyed:
		i.MarkStopped(now, NewReason(ReasonInternal, cmp.Or(s.Text, "The virtual machine was destroyed from outside")))
	case ObservedFailed:
		why := NewReason(ReasonInternal, cmp.Or(s.Text, "The virtual machine could not be started"))
		if s.ByKey {
			why = NewReason(ReasonUnusableKey, s.Text)
		}
		// As in EC2, an instance whose first launch fails is terminated.
		if !i.HasRun {
			i.shutDown(now, why, why.Code)
			return true
		}
		i.MarkStopped(now, why)
	default:
		return false
	}
	return true
}

// MarkStopped stops an instance for which no stop was requested.
func (i *Instance) MarkStopped(now time.Time, why Reason) {
	i.Desired, i.MoveTo = Stopped, ""
	i.Reason, i.TransitionReason = why, why.Code
	i.HasRun = true
	i.Enter(Stopped, now)
}

// Active reports whether the instance uses capacity of its host and counts against the quota of vCPUs.
func (i *Instance) Active() bool { return i.State != Stopped && i.State != Terminated }
