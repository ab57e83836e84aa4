package compute

import (
	"errors"
	"math"
	"slices"

	"github.com/aureole-cloud/aureole/core/schedule"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// rooms returns the hosts on which an instance has processors and memory reserved. i may be nil.
func (i *Instance) rooms() []string {
	switch {
	case i == nil || !i.active():
		return nil
	case i.MoveTo == "":
		return []string{i.Host}
	case i.State == Pending:
		return []string{i.MoveTo}
	}
	return []string{i.Host, i.MoveTo}
}

// assignedTo returns the hosts that are told of an instance. i may be nil.
func (i *Instance) assignedTo() []string {
	switch {
	case i == nil || i.State == Terminated:
		return nil
	case i.MoveTo == "":
		return []string{i.Host}
	}
	return []string{i.Host, i.MoveTo}
}

func without(all, some []string) []string {
	return slices.DeleteFunc(all, func(s string) bool { return slices.Contains(some, s) })
}

// place writes what follows for hosts from a change of an instance: their counters, with the condition that they have room,
// and their assignments.
func (c *change) place(before, after *Instance) error {
	for _, id := range without(after.rooms(), before.rooms()) {
		if err := c.loadHosts(); err != nil {
			return err
		}
		h := c.host(id)
		if h == nil {
			return noCapacity(after, "its host is gone")
		}
		vcpus, memory := h.VCPUs, h.MemoryMiB
		if after.Desired != Running { // it ends before it could leave a full host
			vcpus, memory = math.MaxInt64, math.MaxInt64
		}
		c.add(string(usedVCPUsRow(id)), int64(after.VCPUs), vcpus)
		c.add(string(usedMemoryRow(id)), int64(after.MemoryMiB), memory)
	}
	for _, id := range without(before.rooms(), after.rooms()) {
		c.add(string(usedVCPUsRow(id)), -int64(after.VCPUs), 0)
		c.add(string(usedMemoryRow(id)), -int64(after.MemoryMiB), 0)
	}
	for _, id := range without(before.assignedTo(), after.assignedTo()) {
		c.b.Delete(assignmentRow(id, after.ID))
	}
	for _, id := range after.assignedTo() {
		c.b.Put(assignmentRow(id, after.ID), schema.Encode(&assignment{Account: after.Account, Boot: after.Boot}))
	}
	return c.placeInGroup(before, after)
}

// requirements returns what an instance needs of a host, and loads the hosts.
func (c *change) requirements(i *Instance) (schedule.Request, error) {
	r := schedule.Request{Zone: i.Zone, Architecture: i.Architecture, VCPUs: int64(i.VCPUs), MemoryMiB: int64(i.MemoryMiB)}
	if i.Placement.Group != "" {
		g, err := c.group(i.Placement.Group)
		if err != nil {
			return r, err
		}
		r.Near, r.Apart = g.neighbours(i.Placement.Partition)
	}
	return r, c.loadHosts()
}

// pickHost chooses the best host for a new instance and reserves capacity on it.
func (c *change) pickHost(i *Instance) error {
	r, err := c.requirements(i)
	if err != nil {
		return err
	}
	n, err := schedule.Pick(c.hosts, r)
	if err != nil {
		return noCapacity(i, err.Error())
	}
	h := &c.hosts[n]
	h.Take(r)
	if i.Host = h.ID; i.Zone == "" && len(h.Zones) == 1 && len(c.s.cfg.Network.Zones()) > 1 {
		i.Zone = h.Zones[0]
	}
	return nil
}

// reserve reserves capacity for an instance on a host that has its disks, even if that is cordoned. It fails if the host is
// among apart.
func (c *change) reserve(i *Instance, host string, apart []string) error {
	r, err := c.requirements(i)
	if err != nil {
		return err
	}
	h := c.host(host)
	if h == nil {
		return noCapacity(i, "its host is gone")
	}
	open := *h
	open.Cordoned, r.Apart = false, apart
	if _, err := schedule.Pick([]schedule.Host{open}, r); err != nil {
		return noCapacity(i, err.Error())
	}
	h.Take(r)
	return nil
}

// placeStart finds the host for an instance that was stopped: its own if that is open and has room, since nothing has to be
// copied then.
func (c *change) placeStart(i *Instance) error {
	own, err := getHost(c.v, i.Host)
	if errors.Is(err, kv.ErrNotFound) {
		return noCapacity(i, "its host is gone")
	} else if err != nil {
		return err
	}
	r, err := c.requirements(i)
	if err != nil {
		return err
	}
	i.MoveTo = ""
	if own.Lease > 0 && !i.NoRecovery { // no guest runs yet, so it can be recovered even if its host is dead by now
		if i.Fenced, err = c.mirrored(i); err != nil {
			return err
		}
	}
	if own.Expired {
		own.unchanged(c.b)
		if ok, err := c.takeOver(i); ok || err != nil {
			return err
		}
		return noCapacity(i, "the host that has its volumes is lost")
	}
	if _, unfit := schedule.Pick([]schedule.Host{*c.host(i.Host)}, r); unfit != nil && own.State == HostUp && len(c.hosts) > 1 {
		if why, err := c.beginMove(i); why == "" || err != nil {
			return err
		}
	}
	return c.reserve(i, i.Host, r.Apart)
}
