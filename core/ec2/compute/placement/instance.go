package placement

import (
	"cmp"
	"errors"
	"slices"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/schedule"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// requirements returns what an instance needs of a host.
func requirements(tx *records.Tx, i *records.Instance) (schedule.Request, error) {
	r := schedule.Request{Zone: i.Zone, Architecture: i.Architecture, VCPUs: int64(i.VCPUs),
		MemoryMiB: int64(i.MemoryMiB)}
	if i.Placement.Group != "" {
		g, err := tx.Group(i.Placement.Group)
		if err != nil {
			return r, err
		}
		r.Near, r.Avoid = g.Neighbors(i.Placement.Partition)
	}
	return r, nil
}

// loadCandidates loads candidate hosts for r into tx.Hosts. If any host in the region fits r, at least one candidate
// does.
func loadCandidates(tx *records.Tx, r *schedule.Request) error {
	for _, id := range append([]string{r.Prefer}, r.Near...) {
		if id == "" {
			continue
		}
		if _, err := tx.Host(id); err != nil {
			return err
		}
	}
	return tx.LoadCandidates(func(h *schedule.Host) bool { return h.IsPreferred(r) })
}

// hostFor returns the host with an id, or the error for an instance whose host is gone.
func hostFor(tx *records.Tx, i *records.Instance, id string) (*schedule.Host, error) {
	h, err := tx.Host(id)
	if h == nil && err == nil {
		err = records.NoCapacityError(i, "its host is gone")
	}
	return h, err
}

// PickHost chooses the best host for a new instance whose volumes have diskGiB in all, and reserves capacity on it.
func PickHost(tx *records.Tx, i *records.Instance, diskGiB int) error {
	r, err := requirements(tx, i)
	if err != nil {
		return err
	}
	r.DiskMiB = int64(diskGiB) << 10
	if err := useReservation(tx, i, &r); err != nil {
		return err
	}
	if err := loadCandidates(tx, &r); err != nil {
		return err
	}
	n, err := schedule.Pick(tx.Hosts, r)
	if err != nil {
		return records.NoCapacityError(i, err.Error())
	}
	h := &tx.Hosts[n]
	h.Take(r)
	i.Host = h.ID
	// If the request left the zone open, a host that serves only one zone decides it.
	if i.Zone == "" && len(h.Zones) == 1 && len(tx.Zones()) > 1 {
		i.Zone = h.Zones[0]
	}
	return nil
}

// Reserve reserves capacity for an instance on a host that has its disks, even if that is cordoned. It fails if the
// host is among avoid.
func Reserve(tx *records.Tx, i *records.Instance, host string, avoid []string) error {
	r, err := requirements(tx, i)
	if err != nil {
		return err
	}
	h, err := hostFor(tx, i, host)
	if err != nil {
		return err
	}
	open := *h
	open.Cordoned, r.Avoid = false, avoid
	if _, err := schedule.Pick([]schedule.Host{open}, r); err != nil {
		return records.NoCapacityError(i, err.Error())
	}
	h.Take(r)
	return nil
}

// PlaceStart chooses the host on which a stopped instance starts. It prefers the current host, if that accepts
// instances and has capacity, because no volumes need to be copied.
func PlaceStart(tx *records.Tx, i *records.Instance) error {
	own, err := records.GetHost(tx.View, i.Host)
	if errors.Is(err, kv.ErrNotFound) {
		return records.NoCapacityError(i, "its host is gone")
	} else if err != nil {
		return err
	}
	r, err := requirements(tx, i)
	if err != nil {
		return err
	}
	if err := useReservation(tx, i, &r); err != nil {
		return err
	}
	i.MoveTo = ""
	if own.Lease > 0 && !i.NoRecovery { // no guest runs yet, so it can be recovered even if its host is dead by now
		if i.Fenced, err = AllMirrored(tx, i); err != nil {
			return err
		}
	}
	if own.Expired {
		own.RequireUnchanged(tx.Batch)
		if ok, err := TakeOver(tx, i); ok || err != nil {
			return err
		}
		return records.NoCapacityError(i, "the host that has its volumes is lost")
	}
	if left, err := MoveOffFailedDisk(tx, i); left || err != nil {
		return err
	}
	h, err := hostFor(tx, i, i.Host)
	if err != nil {
		return err
	}
	if _, unfit := schedule.Pick([]schedule.Host{*h}, r); unfit != nil && own.State == records.HostUp {
		// An empty why means that a move has begun. Otherwise fall back to the current host.
		if why, err := BeginMove(tx, i); why == "" || err != nil {
			return err
		}
	}
	return Reserve(tx, i, i.Host, r.Avoid)
}

// JoinGroup adds an instance to the requested placement group, identified by ID or name.
func JoinGroup(tx *records.Tx, i *records.Instance, p records.Placement) (err error) {
	g := new(records.GroupInTx)
	if p.Group != "" || p.Name != "" {
		if g, err = tx.FindGroup(p); err != nil {
			return err
		}
	}
	if p.Partition < 0 || p.Partition > g.Partitions {
		return records.InvalidValuef("The placement group has no partition %d.", p.Partition)
	}
	// Partitions count from 1. If none was requested, choose the least used.
	if p.Partition == 0 && g.Partitions > 0 {
		used := make([]int, g.Partitions)
		for _, at := range g.Places {
			used[at.Partition-1] += at.Instances
		}
		p.Partition = 1 + slices.Index(used, slices.Min(used))
	}
	if g.Strategy == "cluster" && g.Instances > 0 {
		if i.Zone = cmp.Or(i.Zone, g.Zone); i.Zone != g.Zone {
			return records.InvalidValuef("The cluster placement group '%s' is in the Availability Zone %s.",
				g.Name, g.Zone)
		}
	}
	i.Placement = records.Placement{Group: g.ID, Name: g.Name, Partition: p.Partition}
	return nil
}
