package compute

import (
	"context"
	"slices"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// InstanceChange describes which attributes ModifyInstanceAttribute or a similar action changes. Nil fields are left
// unchanged.
type InstanceChange struct {
	Type              *string
	UserData          *[]byte
	ShutdownBehavior  *string
	NoTerminate       *bool
	NoStop            *bool
	EBSOptimized      *bool
	CPUCredits        *string
	Metadata          *records.MetadataOptions // empty fields are left unchanged
	Disks             map[string]bool          // keyed by device name: whether the volume is deleted with the instance
	CPU               CPUChange
	NoRecovery        *bool
	NoRebootMigration *bool
	HostnameType      *string // see network.Attach
	ResourceNameA     *bool
	ResourceNameAAAA  *bool
}

// Modify changes attributes of an instance. Attributes of the virtual hardware can change only while the instance is
// stopped.
func (s *Service) Modify(ctx context.Context, account, id string, c InstanceChange) (*records.Instance, error) {
	if err := c.check(); err != nil {
		return nil, err
	}
	var out *records.Instance
	err := s.store.Update(ctx, "compute.Modify", func(v kv.View, b *kv.Batch) error {
		found, err := records.FindInstances(v, account, []string{id})
		if err != nil {
			return err
		}
		before, i := *found[0].Instance, found[0].Instance
		if i.State == records.Terminated || i.State == records.ShuttingDown {
			return records.InstanceStateError(i, "modified")
		}
		hardware := c.Type != nil || c.CPU != CPUChange{}
		if (hardware || c.UserData != nil || c.EBSOptimized != nil) && i.State != records.Stopped {
			return notStopped(i)
		}
		if hardware && i.Hibernated {
			return i.HibernatedError()
		}
		if err := s.modify(i, &c); err != nil {
			return err
		}
		out = i
		ch := s.store.Begin(v, b, account)
		if c.Metadata != nil {
			if err := checkTokens(ch, c.Metadata.Tokens, "set httpTokens to 'optional'"); err != nil {
				return err
			}
		}
		if err := modifyHostname(ch, i, &c); err != nil {
			return err
		}
		if err := ch.PutInstance(&before, found[0].Revision, i); err != nil {
			return err
		}
		return ch.Finish()
	})
	return out, err
}

func notStopped(i *records.Instance) error {
	return errs.New(errs.Conflict, records.IncorrectState,
		"The instance '%s' is not in the 'stopped' state.", i.ID).On(i.ID)
}

// modifyHostname changes the private DNS names of an instance. A guest learns its host name when it boots, so the type
// of that name can change only while the instance is stopped.
func modifyHostname(tx *records.Tx, i *records.Instance, c *InstanceChange) error {
	if c.HostnameType == nil && c.ResourceNameA == nil && c.ResourceNameAAAA == nil {
		return nil
	}
	renamed, err := tx.Network().SetHostname(i.Interface, c.HostnameType, c.ResourceNameA, c.ResourceNameAAAA)
	if renamed && i.State != records.Stopped {
		return notStopped(i)
	}
	return err
}

func (c *InstanceChange) check() error {
	if c.UserData != nil && len(*c.UserData) > MaxUserData {
		return records.InvalidValuef("User data is limited to %d bytes", MaxUserData)
	}
	if b := c.ShutdownBehavior; b != nil && *b != "stop" && *b != "terminate" {
		return records.InvalidValuef("Value (%s) for parameter instanceInitiatedShutdownBehavior is invalid. Unknown "+
			"instance initiated shutdown behavior.", *b)
	}
	if b := c.CPUCredits; b != nil && *b != "standard" && *b != "unlimited" {
		return invalidCredits(*b)
	}
	if c.Metadata != nil {
		return checkMetadataOptions(*c.Metadata)
	}
	return nil
}

func (s *Service) modify(i *records.Instance, c *InstanceChange) error {
	if c.Type != nil {
		t, ok := s.cfg.Types(*c.Type)
		if !ok {
			return errs.New(errs.Invalid, records.InvalidAttribute, "Invalid value '%s' for InstanceType.", *c.Type)
		}
		if !t.supports(i.Architecture) {
			return errs.New(errs.Invalid, records.InvalidAttribute,
				"'%s' is not a valid instance type for instance '%s' of architecture '%s'.",
				t.Name, i.ID, i.Architecture)
		}
		nets, err := s.store.Network().Account(i.Account)
		if err != nil {
			return err
		}
		defer nets.Release()
		if err := t.checkInterfaces(len(nets.AttachedTo(i.ID))); err != nil {
			return err
		}
		i.Type, i.VCPUs, i.MemoryMiB = t.Name, t.VCPUs, t.MemoryMiB
		i.CPUCredits = t.Credits
		if t.checkCPU(i.CPU) != nil { // as in EC2, CPU options stay if the new type can have them
			i.CPU = records.CPUOptions{}
		}
	}
	if c.CPU != (CPUChange{}) {
		t, ok := s.cfg.Types(i.Type)
		if !ok || t.VCPUs != i.VCPUs {
			return records.Unsupportedf("The instance type %s has been removed or changed. Set the type first.", i.Type)
		}
		if err := s.setCPU(i, t, c.CPU); err != nil {
			return err
		}
	}
	set(&i.NoRebootMigration, c.NoRebootMigration)
	if c.NoRecovery != nil {
		i.NoRecovery = *c.NoRecovery
	}
	if c.CPUCredits != nil {
		// CPUCredits is empty unless the instance type is burstable.
		if i.CPUCredits == "" {
			return errs.New(errs.Invalid, records.CreditsUnsupported,
				"The instance type %s does not support CPU credits.", i.Type).On(i.ID)
		}
		i.CPUCredits = *c.CPUCredits
	}
	if c.UserData != nil {
		s.setUserData(i, *c.UserData)
	}
	set(&i.ShutdownBehavior, c.ShutdownBehavior)
	set(&i.NoTerminate, c.NoTerminate)
	set(&i.NoStop, c.NoStop)
	set(&i.EBSOptimized, c.EBSOptimized)
	for device, deleteWithInstance := range c.Disks {
		n := slices.IndexFunc(i.Disks, func(d records.Disk) bool { return d.Device == device && !d.Leaving() })
		if n < 0 {
			return errs.New(errs.Invalid, records.InvalidAttribute, "No device is currently mapped at %s", device)
		}
		i.Disks[n].Delete = deleteWithInstance
	}
	if m := c.Metadata; m != nil {
		setIf(&i.Metadata.Tokens, m.Tokens)
		setIf(&i.Metadata.HopLimit, m.HopLimit)
		setIf(&i.Metadata.Endpoint, m.Endpoint)
		setIf(&i.Metadata.IPv6, m.IPv6)
		setIf(&i.Metadata.Tags, m.Tags)
	}
	return nil
}

func set[T any](to *T, v *T) {
	if v != nil {
		*to = *v
	}
}

func setIf[T comparable](to *T, v T) {
	var zero T
	if v != zero {
		*to = v
	}
}

// checkMetadataOptions rejects invalid metadata options. Empty fields are valid and mean defaults.
func checkMetadataOptions(m records.MetadataOptions) error {
	for _, f := range []struct {
		name, value string
		allowed     [2]string
	}{
		{"HttpTokens", m.Tokens, [2]string{"optional", "required"}},
		{"HttpEndpoint", m.Endpoint, [2]string{"enabled", "disabled"}},
		{"HttpProtocolIpv6", m.IPv6, [2]string{"enabled", "disabled"}},
		{"InstanceMetadataTags", m.Tags, [2]string{"enabled", "disabled"}},
	} {
		if f.value != "" && f.value != f.allowed[0] && f.value != f.allowed[1] {
			return records.InvalidValuef("Value (%s) for parameter %s is invalid.", f.value, f.name)
		}
	}
	if m.HopLimit != 0 && (m.HopLimit < 1 || m.HopLimit > 64) {
		return records.InvalidValuef("Value (%d) for parameter HttpPutResponseHopLimit is invalid. It must be "+
			"between 1 and 64.", m.HopLimit)
	}
	return nil
}
