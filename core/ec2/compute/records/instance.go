package records

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// StoredInstance is an instance as it was read from a view.
type StoredInstance struct {
	*Instance
	Revision kv.Index
}

// The states of an attachment that its host has yet to complete.
const (
	Attaching = "attaching"
	Detaching = "detaching"
	Busy      = "busy" // detaching, and the guest has not let go
)

// FindInstances reads instances of an account, each once; ids that do not exist are an error.
func FindInstances(r Reader, account string, list []string) ([]StoredInstance, error) {
	all := make([]StoredInstance, 0, len(list))
	var missing []string
	seen := make(map[string]bool, len(list))
	for _, id := range list {
		if seen[id] {
			continue
		}
		seen[id] = true
		i, rev, err := GetInstance(r, account, id)
		switch {
		case errors.Is(err, kv.ErrNotFound):
			missing = append(missing, id)
		case err != nil:
			return nil, err
		default:
			all = append(all, StoredInstance{i, rev})
		}
	}
	if len(missing) > 0 {
		return nil, ids.NotFound(ids.Instance, missing...)
	}
	return all, nil
}

func without(all, some []string) []string {
	return slices.DeleteFunc(all, func(s string) bool { return slices.Contains(some, s) })
}

// GetInstance reads an instance of an account. It returns kv.ErrNotFound if there is none.
func GetInstance(r Reader, account, id string) (*Instance, kv.Index, error) {
	v, err := r.Get(InstanceRow(account, id))
	if err != nil {
		return nil, 0, err
	}
	i := new(Instance)
	if err := Schema.Decode(v.Data, i); err != nil {
		return nil, 0, fmt.Errorf("instance %s: %w", id, err)
	}
	return i, v.Revision, nil
}

// Delay records text as the reason why the instance is still pending. It does nothing unless boot is the number of the
// current start.
func (i *Instance) Delay(boot uint32, text string) (changed bool) {
	why := NewReason(ReasonInternal, text)
	if i.State != Pending || i.Desired != Running || i.Boot != boot || i.Reason == why {
		return false
	}
	i.Reason = why
	return true
}

// dropMemory turns a hibernation into an ordinary stop.
func (i *Instance) dropMemory() {
	i.Hibernated, i.Reason = false, NewReason(ReasonUserShutdown, "User initiated shutdown")
}

// HibernatedError returns the error for a change that is incompatible with a hibernated instance's saved memory.
func (i *Instance) HibernatedError() error {
	return errs.New(errs.Conflict, IncorrectState,
		"The instance '%s' is hibernated. Start it first, or stop it with Force to drop its memory.", i.ID).On(i.ID)
}

// reservedHosts returns the hosts on which an instance has CPUs and memory reserved. i may be nil.
func (i *Instance) reservedHosts() []string {
	switch {
	case i == nil || !i.Active():
		return nil
	case i.MoveTo == "":
		return []string{i.Host}
	// It has not started yet, and will start only on the destination.
	case i.State == Pending:
		return []string{i.MoveTo}
	}
	return []string{i.Host, i.MoveTo}
}

// AssignedTo returns the instance's host and, during a migration, its destination host. i may be nil.
func (i *Instance) AssignedTo() []string {
	switch {
	case i == nil || i.State == Terminated:
		return nil
	case i.MoveTo == "":
		return []string{i.Host}
	}
	return []string{i.Host, i.MoveTo}
}

// Associate returns a copy of the profile with a new association ID, or nil if p is nil.
func (p *Profile) Associate() *Profile {
	if p == nil {
		return nil
	}
	return &Profile{ARN: p.ARN, ID: p.ID, Association: ids.New(ids.IAMProfileAssociation)}
}

// ActiveProfile returns the instance profile, or nil if there is none or the instance is terminated.
func (i *Instance) ActiveProfile() *Profile {
	if i.State == Terminated {
		return nil
	}
	return i.Profile
}

// OrDefault fills empty fields with the defaults of the image.
func (m MetadataOptions) OrDefault(img *Image) MetadataOptions {
	set := func(s *string, v string) {
		if *s == "" {
			*s = v
		}
	}
	if img != nil && img.IMDS == "v2.0" {
		set(&m.Tokens, "required")
		if m.HopLimit == 0 {
			m.HopLimit = 2
		}
	}
	set(&m.Tokens, "optional")
	set(&m.Endpoint, "enabled")
	set(&m.IPv6, "disabled")
	set(&m.Tags, "disabled")
	if m.HopLimit == 0 {
		m.HopLimit = 1
	}
	return m
}

// Recoverable reports whether the instance may start on another host when its own is lost. Fenced alone is not enough,
// because it stays set if the owner disables recovery on a running instance.
func (i *Instance) Recoverable() bool { return i.Fenced && !i.NoRecovery }

// HasAllPorts reports whether the VM has a hot-plug port for every volume that an instance can have. Each port slows
// the start and takes host memory, so the small instance types have fewer.
func (i *Instance) HasAllPorts() bool { return i.MemoryMiB >= 2048 }

// Attachment returns the attachment of a volume, or nil.
func (i *Instance) Attachment(volume string) *Disk {
	if n := slices.IndexFunc(i.Disks, func(d Disk) bool { return d.Volume == volume }); n >= 0 {
		return &i.Disks[n]
	}
	return nil
}

// HasRoot reports whether a root volume is attached and is not being detached.
func (i *Instance) HasRoot() bool {
	return len(i.Disks) > 0 && i.Disks[0].Device == i.RootName && !i.Disks[0].Leaving()
}

// Leaving reports whether the volume is being detached.
func (d *Disk) Leaving() bool { return d.State == Detaching || d.State == Busy }

// updateHosts writes the host rows derived from an instance change: their counters, with the condition that they have
// capacity, and their assignments.
func (tx *Tx) updateHosts(before, after *Instance) error {
	for _, id := range without(after.reservedHosts(), before.reservedHosts()) {
		h, err := tx.Host(id)
		if err != nil {
			return err
		}
		if h == nil {
			return NoCapacityError(after, "its host is gone")
		}
		vcpus, memory := h.VCPUs, h.MemoryMiB
		// Skip the capacity check: the instance is stopping before it could leave a full host.
		if after.Desired != Running {
			vcpus, memory = math.MaxInt64, math.MaxInt64
		}
		tx.AddToCounter(string(usedVCPUsRow(id)), int64(after.VCPUs), vcpus)
		tx.AddToCounter(string(usedMemoryRow(id)), int64(after.MemoryMiB), memory)
	}
	for _, id := range without(before.reservedHosts(), after.reservedHosts()) {
		// The last argument, the limit, is ignored for a decrease.
		tx.AddToCounter(string(usedVCPUsRow(id)), -int64(after.VCPUs), 0)
		tx.AddToCounter(string(usedMemoryRow(id)), -int64(after.MemoryMiB), 0)
	}
	for _, id := range without(before.AssignedTo(), after.AssignedTo()) {
		tx.Batch.Delete(AssignmentRow(id, after.ID))
	}
	for _, id := range after.AssignedTo() {
		tx.Batch.Put(AssignmentRow(id, after.ID), Schema.Encode(&Assignment{Account: after.Account, Boot: after.Boot}))
	}
	return tx.updateGroups(before, after)
}

// UserDataContext returns the encryption context for an instance's user data.
func UserDataContext(instance string) string { return "user-data/" + instance }

// OpenUserData returns the user data in plaintext; nil if the instance has none.
func (i *Instance) OpenUserData(sealer *iam.Sealer) ([]byte, error) {
	if len(i.SealedUserData) == 0 {
		return nil, nil
	}
	data, err := sealer.Open(UserDataContext(i.ID), i.SealedUserData)
	if err != nil {
		return nil, fmt.Errorf("user data of %s: %w", i.ID, err)
	}
	return []byte(data.Reveal()), nil
}

// DevicesChanging reports whether the host has yet to attach or detach a volume or a network interface.
func (i *Instance) DevicesChanging() bool {
	return len(i.InterfaceChanges) > 0 || slices.ContainsFunc(i.Disks, func(d Disk) bool { return d.State != "" })
}

// CountInstances returns how many instances of an account are not terminated.
func CountInstances(r Reader, account string) (int64, error) {
	return GetCounter(r, instanceCountRow(account))
}
