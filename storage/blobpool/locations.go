package blobpool

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/ring"
)

// Location is a replica or a fragment on a device.
type Location struct {
	Device blobref.DeviceID
	Ref    blobref.Ref
}

// Locations are locations of one blob. During a conversion they have replicas and fragments, or several codes.
type Locations []Location

// CodeOf returns the erasure code that the ring prescribes for a blob, or the zero value if the blob should be
// replicated.
func CodeOf(rg *ring.Ring, ref blobref.Ref) blobref.Code {
	if ref.Size < blobref.MinCoded {
		return blobref.Code{}
	}
	return rg.Code()
}

// Placement returns the locations that the ring assigns to a blob's fragments, in index order, or to its replicas.
func Placement(rg *ring.Ring, ref blobref.Ref) (ls Locations) {
	if CodeOf(rg, ref).IsZero() {
		return ReplicaPlacement(rg, ref)
	}
	for i, id := range rg.FragmentDevices(ref.Partition) {
		ls = append(ls, Location{id, ref.FragmentRef(rg.Code(), i)})
	}
	return ls
}

// ReplicaPlacement returns the locations that the ring assigns to a blob while it is stored as replicas.
func ReplicaPlacement(rg *ring.Ring, ref blobref.Ref) (ls Locations) {
	for _, id := range rg.Devices(ref.Partition) {
		ls = append(ls, Location{id, ref})
	}
	return ls
}

// Filter returns a new slice with the locations for which keep is true.
func (ls Locations) Filter(keep func(Location) bool) (kept Locations) {
	for _, l := range ls {
		if keep(l) {
			kept = append(kept, l)
		}
	}
	return kept
}

// Without returns the locations that are not in others.
func (ls Locations) Without(others ...Location) Locations {
	return ls.Filter(func(l Location) bool { return !slices.Contains(others, l) })
}

// WithCode returns the fragments of a code, or the replicas if the code is the zero value.
func (ls Locations) WithCode(c blobref.Code) Locations {
	return ls.Filter(func(l Location) bool { return l.Ref.Fragment.Code == c })
}

// Codes returns the different codes; the zero value means replicas.
func (ls Locations) Codes() (codes []blobref.Code) {
	for _, l := range ls {
		if !slices.Contains(codes, l.Ref.Fragment.Code) {
			codes = append(codes, l.Ref.Fragment.Code)
		}
	}
	return codes
}

// Count returns the number of different fragments of a code, or of replicas if the code is the zero value.
func (ls Locations) Count(c blobref.Code) (n int) {
	var seen uint32
	for _, l := range ls {
		if f := l.Ref.Fragment; f.Code == c && (c.IsZero() || seen&(1<<f.Index) == 0) {
			n, seen = n+1, seen|1<<f.Index
		}
	}
	return n
}

// Readable reports whether the locations have a replica, or enough fragments of one code.
func (ls Locations) Readable() bool {
	return slices.ContainsFunc(ls.Codes(), func(c blobref.Code) bool { return ls.Count(c) >= int(c.Data) })
}

// Tolerates returns how many failure domains can be lost, whichever they are, while the blob stays readable. The
// result is -1 if the blob is not readable now. It can be too low while fragments move, but never too high.
func (ls Locations) Tolerates(rg *ring.Ring) (most int) {
	if !ls.Readable() {
		return -1
	}
	for _, c := range ls.Codes() {
		// Compute a maximum bipartite matching of fragments to failure domains. Losing a domain then loses at most one
		// matched fragment.
		same, matched := ls.WithCode(c), make(map[int]blobref.Fragment)
		var match func(f blobref.Fragment, seen map[int]bool) bool
		match = func(f blobref.Fragment, seen map[int]bool) bool {
			for _, l := range same {
				if domain := rg.Domain(l.Device); l.Ref.Fragment == f && !seen[domain] {
					seen[domain] = true
					if other, taken := matched[domain]; !taken || match(other, seen) {
						matched[domain] = f
						return true
					}
				}
			}
			return false
		}
		for i, l := range same {
			if same[:i+1].Count(c) > same[:i].Count(c) { // a replica, or the first of equal fragments
				match(l.Ref.Fragment, make(map[int]bool))
			}
		}
		most = max(most, len(matched)-max(int(c.Data), 1))
	}
	return most
}

// Locate asks all attached devices for a blob. If some do not respond, it returns the other devices' results, and an
// error.
func (p *Pool) Locate(ctx context.Context, ref blobref.Ref) (Locations, error) {
	return p.view.Load().locate(ctx, ref, func(*device) bool { return true })
}

// locate is like Pool.Locate, for the devices for which ask is true.
func (v *view) locate(ctx context.Context, ref blobref.Ref, ask func(*device) bool) (found Locations, err error) {
	var mu sync.Mutex
	var asking errgroup.Group
	asking.SetLimit(32)
	for _, d := range v.devices {
		if d == nil || !ask(d) || !d.acquire() {
			continue
		}
		asking.Go(func() error {
			defer d.release()
			infos, err := d.dev.Find(ctx, ref)
			if err != nil {
				return fmt.Errorf("device %d: %w", d.id, err)
			}
			mu.Lock()
			defer mu.Unlock()
			for _, in := range infos {
				if in.Ref.Blob() == ref {
					found = append(found, Location{d.id, in.Ref})
				}
			}
			return nil
		})
	}
	err = asking.Wait()
	return found, err
}
