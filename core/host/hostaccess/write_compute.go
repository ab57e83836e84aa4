package hostaccess

import (
	"encoding/base64"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// lease also checks the value. One unreadable lease would keep the coordinator from reading the others, and what a
// removed host had is recovered only once the coordinator has ended its lease.
func (w *write) lease(op kv.Op, host string) bool {
	if own := host == w.host && op.Kind == kv.OpPut; !own || !hasPrefix(op.Key, records.LeasePrefix) {
		return own
	}
	const longest = time.Hour // that the setting host-lease allows
	var l records.HostLease
	return len(op.Value) <= maxPadding && records.Schema.Decode(op.Value, &l) == nil && !l.Expired &&
		0 <= l.Millis && l.Millis <= longest.Milliseconds()
}

func (w *write) hostRecord(op kv.Op, host string) bool {
	var h, before records.Host
	v, err := w.Get(op.Key)
	if host != w.host || !w.unchanged(op.Key, v, err) || records.Schema.Decode(op.Value, &h) != nil ||
		err == nil && !w.holds(true, records.Schema.Decode(v.Data, &before)) {
		return false
	}
	h.ID, h.Cordoned, h.Draining, h.Removed = host, before.Cordoned, before.Draining, before.Removed
	h.DrainedAt, h.LostAt = before.DrainedAt, before.LostAt
	return len(op.Value) <= maxRecord && len(h.Address) <= maxName && len(h.TunnelKey) <= maxName && puts(op, &h) &&
		(h.Address == before.Address && h.TunnelKey == before.TunnelKey || w.holds(w.hasOwnTunnel(&h)))
}

// hasOwnTunnel reports whether a host names no key for the address of another host, and not the key of another host.
// It would otherwise get or disturb the packets for that host.
func (w *write) hasOwnTunnel(h *records.Host) (own bool, err error) {
	address, _ := netip.ParseAddr(h.Address)
	if h.TunnelKey == "" || !address.IsValid() || address.IsLoopback() { // no tunnel leads there
		return true, nil
	}
	key, err := base64.StdEncoding.DecodeString(h.TunnelKey)
	if err != nil || base64.StdEncoding.EncodeToString(key) != h.TunnelKey { // a key has only one spelling
		return false, nil
	}
	v := w.control
	if v == nil {
		if v, err = w.cfg.Replica.View(w.ctx, kv.Control); err != nil {
			return false, err
		}
		defer v.Close()
	}
	it := v.Scan(records.PrefixRange(records.HostPrefix))
	own = true
	for ok := it.First(); ok && own && err == nil; ok = it.Next() {
		var other records.Host
		err = records.Schema.Decode(it.Value(), &other)
		own = other.ID == h.ID || other.Address != h.Address && other.TunnelKey != h.TunnelKey
	}
	return own, errors.Join(err, it.Close())
}

func (w *write) instance(op kv.Op, _ string) bool {
	c, ok := changeOf[records.Instance](w, op)
	if !ok || c.after == nil || c.before.Host != w.host {
		return false
	}
	i, to := *c.before, c.after
	if i.State == records.Terminated && to.State != i.State ||
		to.Host != i.Host && !slices.Contains(i.AssignedTo(), to.Host) || to.MoveTo != "" && to.MoveTo != i.MoveTo ||
		!isSubset(to.InterfaceChanges, i.InterfaceChanges, equal) || !isSubset(to.Disks, i.Disks, sameDisk) {
		return false
	}
	i.State, i.Changed, i.Reason, i.TransitionReason = to.State, to.Changed, to.Reason, to.TransitionReason
	i.Desired, i.Force, i.Boot, i.Launched, i.Rebooted = to.Desired, to.Force, to.Boot, to.Launched, to.Rebooted
	i.HasRun, i.Hibernated, i.Imaging, i.Fenced, i.Checks = to.HasRun, to.Hibernated, to.Imaging, to.Fenced, to.Checks
	i.Host, i.MoveTo, i.MoveNumber, i.MoveError = to.Host, to.MoveTo, to.MoveNumber, to.MoveError
	i.FailedDrain, i.Restart, i.Disks, i.InterfaceChanges = to.FailedDrain, to.Restart, to.Disks, to.InterfaceChanges
	if i.Source.UEFI && len(to.Source.Variables) <= records.MaxVariables {
		i.Source.Variables = to.Source.Variables
	}
	w.instances, w.accounts = append(w.instances, c), append(w.accounts, i.Account)
	return len(op.Value) <= maxRecord && isState(i.State) && isState(i.Desired) && puts(op, &i)
}

func isState(s records.State) bool {
	return slices.Contains([]records.State{
		records.Pending, records.Running, records.ShuttingDown, records.Terminated, records.Stopping, records.Stopped,
	}, s)
}

func sameDisk(a, b records.Disk) bool {
	a.State, a.Plugged = b.State, b.Plugged
	return a == b
}

// changedInstance returns an instance of the batch as it was before, or nil.
func (w *write) changedInstance(id string) *records.Instance {
	for _, c := range w.instances {
		if c.before.ID == id {
			return c.before
		}
	}
	return nil
}

func (w *write) volume(op kv.Op, rest string) bool {
	c, ok := changeOf[records.Volume](w, op)
	if !ok || c.before.Host != w.host && w.changedInstance(c.before.Instance) == nil {
		return false
	}
	d, to := *c.before, c.after
	w.volumes, w.accounts = append(w.volumes, c), append(w.accounts, d.Account)
	if to == nil {
		w.deleted = append(w.deleted, rest)
		return true
	}
	if to.Host != d.Host && (to.Host != d.MirrorHost || to.Host == "") || len(op.Value) > maxRecord ||
		to.MirrorHost != d.MirrorHost && to.MirrorHost != "" &&
			!w.load(records.HostRow(to.MirrorHost), new(records.Host)) ||
		!isSubset(to.Instances(), d.Instances(), equal) || !isSubset(to.OtherInstances, d.OtherInstances, equal) ||
		!isSubset(to.PendingSnapshots, d.PendingSnapshots, sameSnapshot) ||
		!isSubset([]records.Freeze{to.LastSnapshot}, append(d.PendingSnapshots, d.LastSnapshot), sameSnapshot) {
		return false
	}
	d.Instance, d.OtherInstances, d.Deleting, d.Recycled = to.Instance, to.OtherInstances, to.Deleting, to.Recycled
	if d.Host == w.host {
		d.Host, d.Mirror, d.Fill, d.Layers = to.Host, to.Mirror, to.Fill, to.Layers
		d.Creating, d.HasFiles, d.Error = to.Creating, to.HasFiles, to.Error
		d.Mirrored, d.Modification.Ended = c.before.Mirrored, to.Modification.Ended
	}
	return puts(op, &d)
}

func sameSnapshot(a, b records.Freeze) bool { return a.Snapshot == b.Snapshot }

// changedVolume returns the volume for a key of the form <host>/<volume>, if that host has a copy before or after the
// batch. Otherwise it returns nil.
func (w *write) changedVolume(rest string) *records.Volume {
	host, id, _ := strings.Cut(rest, "/")
	for _, c := range w.volumes {
		for _, d := range []*records.Volume{c.before, c.after} {
			if d != nil && d.ID == id && (d.Host == host || d.MirrorHost == host) {
				return d
			}
		}
	}
	return nil
}

func assigns(op kv.Op, account string) bool {
	var a records.Assignment
	return records.Schema.Decode(op.Value, &a) == nil && puts(op, &records.Assignment{Account: account, Boot: a.Boot})
}

func (w *write) assignment(op kv.Op, rest string) bool {
	host, id, _ := strings.Cut(rest, "/")
	if i := w.changedInstance(id); i != nil {
		return slices.Contains(i.AssignedTo(), host) && (op.Kind == kv.OpDelete || assigns(op, i.Account))
	}
	return slices.ContainsFunc(w.volumes, func(c change[records.Volume]) bool { // the volume has reached its instance
		return c.before.AttachedTo(id) && c.before.MirrorHost == host && assigns(op, c.before.Account)
	})
}

func (w *write) volumeWork(op kv.Op, rest string) bool {
	d := w.changedVolume(rest)
	return d != nil && (op.Kind == kv.OpDelete || assigns(op, d.Account))
}

func (w *write) obsoleteVolume(op kv.Op, rest string) bool {
	return op.Kind == kv.OpDelete && strings.HasPrefix(rest, w.host+"/") ||
		w.changedVolume(rest) != nil && (op.Kind == kv.OpDelete || isMark(op))
}

func (w *write) terminated(op kv.Op, _ string) bool {
	account, id, _ := records.SplitTerminated(op.Key)
	return isMark(op) && slices.ContainsFunc(w.instances, func(c change[records.Instance]) bool {
		return c.after.Account == account && c.after.ID == id && c.after.State == records.Terminated
	})
}

func (w *write) recycled(op kv.Op, rest string) bool {
	var r records.Recycled
	return records.Schema.Decode(op.Value, &r) == nil && rest == r.Account+r.ID && puts(op, &r) &&
		slices.ContainsFunc(w.volumes, func(c change[records.Volume]) bool {
			return c.before.Account == r.Account && c.before.ID == r.ID
		})
}

func (w *write) placementGroup(op kv.Op, _ string) bool {
	c, ok := changeOf[records.PlacementGroup](w, op)
	if !ok || c.after == nil {
		return false
	}
	g := c.before
	g.Instances, g.Zone, g.Places = c.after.Instances, c.after.Zone, c.after.Places
	return puts(op, g) && slices.ContainsFunc(w.instances, func(c change[records.Instance]) bool {
		return slices.Equal(op.Key, records.GroupRow(c.before.Account, c.before.Placement.Group))
	})
}

func (w *write) hostCounter(op kv.Op, rest string) bool {
	host, _, _ := strings.Cut(rest, "/")
	return op.Kind == kv.OpAdd && slices.ContainsFunc(w.instances, func(c change[records.Instance]) bool {
		return slices.Contains(c.before.AssignedTo(), host)
	})
}

func (w *write) accountCounter(op kv.Op, rest string) bool {
	account, _, _ := strings.Cut(rest, "/")
	return op.Kind == kv.OpAdd && slices.Contains(w.accounts, account)
}

func (w *write) usage(op kv.Op, rest string) bool {
	_, account, _ := strings.Cut(rest, "/")
	return op.Kind == kv.OpAdd &&
		(slices.Contains(w.accounts, account) || w.released[rest] == -op.Delta && op.Delta < 0)
}

func (w *write) fastRestore(op kv.Op, _ string) bool {
	if op.Kind == kv.OpDelete { // the snapshot cannot be read
		var f records.FastRestore
		found := w.load(op.Key, &f)
		w.restores = append(w.restores, f.From.Snapshot)
		return found && f.Host == w.host
	}
	c, ok := changeOf[records.FastRestore](w, op)
	if ok {
		c.before.Enabled = c.after.Enabled
	}
	return ok && c.before.Host == w.host && puts(op, c.before)
}

func (w *write) snapshot(op kv.Op, id string) bool {
	c, ok := changeOf[records.Snapshot](w, op)
	if !ok || c.after == nil {
		return false
	}
	p, to := c.before, c.after
	if slices.Contains(w.restores, id) {
		return puts(op, p)
	}
	var d records.Volume
	if p.State != records.SnapshotPending || !w.load(records.VolumeRow(p.Account, p.Volume), &d) || d.Host != w.host ||
		!isSubset([]records.Freeze{{Snapshot: id}}, d.PendingSnapshots, sameSnapshot) {
		return false
	}
	p.State, p.Message, p.Progress, p.Completed, p.Bytes = to.State, to.Message, to.Progress, to.Completed, to.Bytes
	if p.State != records.SnapshotPending {
		p.From, p.Disk = records.Content{}, records.Blob{}
	}
	w.snapshots, w.accounts = append(w.snapshots, p), append(w.accounts, p.Account)
	return len(p.State)+len(p.Message) <= maxText && puts(op, p)
}

func (w *write) snapshotCopy(op kv.Op, id string) bool {
	return op.Kind == kv.OpDelete && slices.ContainsFunc(w.snapshots, func(p *records.Snapshot) bool {
		return p.ID == id
	})
}

// image lets a host give an image the UEFI variables of its instance, and end the image with its snapshot. Every host
// warms images, and reports the result.
func (w *write) image(op kv.Op, id string) bool {
	c, ok := changeOf[records.Image](w, op)
	if !ok || c.after == nil {
		return false
	}
	img := c.before
	for _, i := range w.instances {
		if img.State == records.ImagePending && i.before.Imaging == id {
			img.Source.Variables = i.after.Source.Variables
		}
	}
	if img.State == records.ImagePending &&
		slices.ContainsFunc(w.snapshots, func(p *records.Snapshot) bool { return p.Image == id }) {
		img.State, img.Reason = c.after.State, c.after.Reason
	}
	if f, to := img.FastLaunch, c.after.FastLaunch; f != nil && to != nil {
		if f.State == records.FastFailed && to.State != f.State || len(to.State)+len(to.Problem) > maxText {
			return false
		} else if to.State == records.FastFailed && to.State != f.State {
			w.released = map[string]int64{quota.SavedMemoryBytes.String() + "/" + img.Account: int64(f.MemoryMiB) << 20}
		}
		f.State, f.Problem, f.Changed = to.State, to.Problem, to.Changed
	}
	return len(img.State)+img.Reason.Msgsize() <= maxText && puts(op, img)
}
