// Package ec2action stops, terminates and reboots instances for alarms. It authorizes each action as the EC2 API would
// for the principal who configured the alarm, and respects the instance's protection settings. It does not know why an
// action is due.
package ec2action

import (
	"context"
	"errors"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/hosting"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/ec2policy"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

// Instances implements alarm.Instances.
type Instances struct {
	Policy  *ec2policy.Authorizer
	Compute *compute.Service
	Hosts   *hosting.Service
}

const recoverAction = "RecoverInstances"

// awaitRecovery returns nil once an instance is on a host that is not lost. The server begins every recovery that is
// safe by itself, sooner than an alarm could, so the action only reports the outcome.
func (x Instances) awaitRecovery(ctx context.Context, account, id string) error {
	i, err := x.Compute.Instance(ctx, account, id)
	if err != nil {
		return err
	}
	if i.Desired != records.Running {
		return records.InstanceStateError(i, "recovered")
	}
	switch host, err := x.Hosts.Host(ctx, i.Host); {
	case err != nil || host.State != records.HostLost:
		return err
	case !i.Recoverable():
		return errs.New(errs.Conflict, "", "The instance cannot be recovered on another host. That needs mirrored "+
			"volumes, and AutoRecovery must not be disabled.")
	}
	return errs.New(errs.Unavailable, "", "The instance is waiting for another host.")
}

// Authorize implements alarm.Instances.
func (x Instances) Authorize(ctx context.Context, by iam.Author, action, instance string) error {
	// Resume turns the stored author into a caller with its current permissions.
	who, err := x.Policy.Resume(ctx, by)
	if err != nil {
		return err
	}
	return x.authorize(ctx, who, action, instance)
}

func (x Instances) authorize(ctx context.Context, who ec2policy.Caller, action, instance string) error {
	if action == recoverAction {
		action = "DescribeInstanceStatus"
	}
	resources := []ec2policy.Resource{{Type: "instance", ID: instance}}
	if err := x.Policy.Describe(ctx, who.AccountID, resources); err != nil {
		return err
	}
	err := x.Policy.Authorize(ctx, who, action, resources...)
	if d, ok := errors.AsType[*ec2policy.Denial](err); ok && errs.KindOf(err) == errs.Denied {
		e := errs.New(errs.Denied, iam.AccessDenied, "User: %s is not authorized to perform: %s on resource: %s",
			who.ARN, d.Action, d.ARN)
		e.Err = err
		return e
	}
	return err
}

// Perform implements alarm.Instances.
func (x Instances) Perform(ctx context.Context, by iam.Author, action, instance string) error {
	who, err := x.Policy.Resume(ctx, by)
	if err != nil {
		return err
	}
	switch err = x.authorize(ctx, who, action, instance); {
	case err != nil:
	case action == recoverAction:
		return x.awaitRecovery(ctx, who.AccountID, instance)
	case action == "StopInstances":
		_, err = x.Compute.Stop(ctx, who.AccountID, []string{instance}, false)
	case action == "TerminateInstances":
		_, err = x.Compute.Terminate(ctx, who.AccountID, []string{instance})
	default:
		err = x.Compute.Reboot(ctx, who.AccountID, []string{instance})
	}
	ec2policy.RecordCall(ctx, who, action, instance, err)
	return err
}
