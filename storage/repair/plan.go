package repair

import (
	"cmp"
	"math"
	"slices"

	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/ring"
)

// planner decides what to write and what to delete for a blob. It does no I/O.
//
// The set of replicas and fragments that it keeps depends only on the ring, and it deletes only what that kept set
// makes unnecessary. So nodes with the same ring never delete what another node relies on, even if they disagree about
// which devices work. Nodes with different rings are kept apart by blob.Device.Fence.
type planner struct {
	ring       *ring.Ring
	writable   map[blobref.DeviceID]bool
	nearlyFull map[blobref.DeviceID]bool // see nearlyFullDevices
	outage     bool                      // a device does not work, and is not marked failed yet
}

func newPlanner(pool *blobpool.Pool) planner {
	usage := pool.Usage()
	p := planner{ring: pool.Ring(), writable: make(map[blobref.DeviceID]bool), nearlyFull: nearlyFullDevices(usage)}
	for _, u := range usage {
		// A Total of 0 means that the device's capacity is not known yet.
		p.writable[u.Device.ID] = u.Works && (u.Blob.Total == 0 || u.Blob.Free > 0)
		p.outage = p.outage || !u.Works && u.Device.State != ring.Failed
	}
	return p
}

// nearlyFullDevices returns the devices of which less than a tenth is free. That space is kept for clients and
// rebuilds.
func nearlyFullDevices(usage []blobpool.DeviceUsage) map[blobref.DeviceID]bool {
	all := make(map[blobref.DeviceID]bool)
	for _, u := range usage {
		all[u.Device.ID] = nearlyFull(u)
	}
	return all
}

func nearlyFull(u blobpool.DeviceUsage) bool { return u.Blob.Free < u.Blob.Total/10 }

// plan is the next step for a blob. write lists the replicas or fragments to create, and surplus those to delete.
// Nothing is surplus until there is nothing left to write.
type plan struct {
	write, surplus blobpool.Locations
	blocked        int // replicas and fragments that are missing or misplaced, and have to wait for a device

	tolerates  int  // failure domains that can be lost once the surplus is deleted; see blobpool.Locations.Tolerates
	short      bool // the blob has neither all replicas nor all fragments of a code
	grows      bool // it is converted to a form that takes more space
	needsSpace bool // its conversion waits for free space
}

func (p plan) idle() bool { return len(p.write)+len(p.surplus) == 0 }

// replacements returns the locations of have that must be verified before the surplus is deleted: those that duplicate
// a surplus fragment, or use a different encoding than the surplus. They may have been on a failed device for a long
// time.
func (p plan) replacements(have blobpool.Locations) blobpool.Locations {
	return have.Filter(func(l blobpool.Location) bool {
		return !slices.Contains(p.surplus, l) && slices.ContainsFunc(p.surplus, func(s blobpool.Location) bool {
			return s.Ref.Fragment.Code != l.Ref.Fragment.Code || s.Ref == l.Ref && !l.Ref.Fragment.IsZero()
		})
	})
}

// The two lowest priorities. Fully redundant blobs are moved first, and only then are blobs converted to an encoding
// that takes more space.
const (
	movePriority = math.MaxInt - 1
	lastPriority = math.MaxInt
)

// priority orders the work: the fewer losses a blob tolerates, the sooner it is repaired.
func (p plan) priority() int {
	switch {
	case p.short && p.tolerates >= 0:
		return p.tolerates
	case p.grows:
		return lastPriority
	}
	return movePriority
}

func (pl planner) device(l blobpool.Location) *ring.Device {
	d, _ := pl.ring.Device(l.Device)
	return &d
}

func (pl planner) notFailed(l blobpool.Location) bool { return pl.device(l).State != ring.Failed }

// leaving reports whether a location is on a working device that is to become empty.
func (pl planner) leaving(l blobpool.Location) bool {
	return pl.notFailed(l) && !pl.device(l).AcceptsData()
}

// plan returns the next step for a blob, given its current locations. have must not be empty.
func (pl planner) plan(have blobpool.Locations) plan {
	rg, ref := pl.ring, have[0].Ref.Blob()
	p := plan{tolerates: have.Tolerates(rg), short: !pl.complete(have)}
	// Too few fragments are left to read the blob.
	if p.tolerates < 0 {
		return p
	}
	// Another node has written the blob with a newer ring, which has SSD partitions.
	if int(ref.Partition) >= rg.Partitions() {
		return p
	}
	all, code := blobpool.Placement(rg, ref), blobpool.CodeOf(rg, ref)
	keep := all.Filter(pl.notFailed)
	degraded := len(keep) < len(all) // until the failed devices return, or are replaced or removed
	p.write, p.blocked = pl.missing(keep, have)
	if !code.IsZero() && (degraded || p.blocked > 0) { // a conversion could not be finished
		possible := slices.Concat(have.WithCode(code), p.write)
		replicas := blobpool.ReplicaPlacement(rg, ref)
		switch {
		// The blob still has full replicas (the zero code), so complete those instead.
		case have.Count(blobref.Code{}) > 0:
			write, blocked := pl.missing(replicas, have)
			p.write = write
			if degraded {
				keep, p.blocked = append(keep, replicas...), blocked
			}
		// Do not start a conversion whose result would be less redundant than the blob is now.
		case !have.WithCode(code).Readable() && possible.Tolerates(rg) < p.tolerates:
			p.write, p.blocked = nil, p.blocked+len(p.write)
		}
	}
	p.grows = len(p.write) > 0 && !slices.ContainsFunc(have.Codes(), func(c blobref.Code) bool {
		return expansion(rg, c) >= expansion(rg, p.write[0].Ref.Fragment.Code)
	})
	// While rebalancing is paused, a fully redundant blob stays where it is.
	held := rg.Paused() && pl.complete(have.Filter(pl.notFailed))
	// A node restart makes all blobs look under-replicated, which must not let conversions fill the disks.
	p.needsSpace = !held && p.grows && (!p.short || pl.outage) &&
		slices.ContainsFunc(p.write, func(l blobpool.Location) bool { return pl.nearlyFull[l.Device] })
	if held || p.needsSpace {
		p.write, p.blocked = nil, p.blocked+len(p.write)
	}
	if len(p.write)+p.blocked > 0 {
		return p
	}
	// A failed device keeps what it has, so that nothing need be copied if the device is activated again.
	have = have.Filter(pl.notFailed)
	p.surplus = have.Without(keep...).Filter(func(l blobpool.Location) bool {
		return !code.IsZero() || !isNeededHandoff(rg, ref.Partition, l.Device)
	})
	kept := have.Without(p.surplus...)
	weakens := degraded && kept.Tolerates(rg) < min(have.Tolerates(rg), int(code.Parity))
	// The primaries alone are not enough while there are fewer of them than a write needs.
	if weakens || !kept.Readable() || rg.Width() < rg.Quorum() {
		p.surplus, p.blocked = nil, len(p.surplus)
	} else if len(p.surplus) > 0 {
		p.tolerates = kept.Tolerates(rg)
	}
	return p
}

// complete reports whether have has all replicas, or all fragments of a code.
func (pl planner) complete(have blobpool.Locations) bool {
	return slices.ContainsFunc(have.Codes(), func(c blobref.Code) bool {
		return have.Count(c) >= cmp.Or(c.Width(), pl.ring.Width())
	})
}

// expansion returns how many times its size a blob takes with a code, or as replicas if the code is the zero value.
func expansion(rg *ring.Ring, c blobref.Code) float64 {
	return float64(cmp.Or(c.Width(), rg.Width())) / float64(max(c.Data, 1))
}

// missing returns the locations of want that can be written now, and the number of those that cannot.
func (pl planner) missing(want, have blobpool.Locations) (write blobpool.Locations, blocked int) {
	missing := want.Without(have...)
	write = missing.Filter(func(l blobpool.Location) bool { return pl.writable[l.Device] })
	return write, len(missing) - len(write)
}

// evacuation returns the next step for fragments that are too few to be read, such as those of an interrupted write.
// They must not hold up a drain, and a failed device may return with the others. So they move as they are.
func (pl planner) evacuation(have blobpool.Locations) plan {
	p := plan{tolerates: -1, short: true}
	places := blobpool.Placement(pl.ring, have[0].Ref.Blob()).Filter(func(l blobpool.Location) bool {
		return pl.device(l).AcceptsData()
	})
	for _, l := range have.Filter(pl.leaving) {
		if len(places) == 0 {
			p.blocked++
			continue
		}
		to := blobpool.Location{Device: places[int(l.Ref.Fragment.Index)%len(places)].Device, Ref: l.Ref}
		if slices.Contains(have, to) {
			p.surplus = append(p.surplus, l)
		} else {
			p.write = append(p.write, to)
		}
	}
	return p
}

// isNeededHandoff reports whether a device must keep its replicas of a partition because all primaries are on one other
// node. Writes put a replica on the device, so that the blobs survive the loss of that node.
func isNeededHandoff(rg *ring.Ring, p blobref.Partition, id blobref.DeviceID) bool {
	d, _ := rg.Device(id)
	first, _ := rg.Device(rg.Devices(p)[0])
	return d.Node != first.Node && d.State != ring.Draining && d.Weight > 0 && rg.Quorum() > 1 && rg.OnOneNode(p)
}
