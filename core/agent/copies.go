package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/aureole-cloud/aureole/core/compute"
	"github.com/aureole-cloud/aureole/storage/peer"
	"github.com/aureole-cloud/aureole/storage/replica"
)

// The host of a volume sends its files to the second host (this file), which keeps them as they come (copies_receive.go).

// copySuffix ends the key of reconcileCopy in the queue.
const copySuffix = "/copy"

// errElsewhere is the error for a volume that this host does not have yet, or no longer.
var errElsewhere = errors.New("agent: the volume is on another host")

func (a *Agent) replicaFiles(volume string) replica.Files {
	return replica.Files{Dir: a.volumesDir(), Prefix: volume + "."}
}

// ownVolume reads a volume of this host.
func (a *Agent) ownVolume(ctx context.Context, account, id string) (*compute.Volume, error) {
	v, err := a.cfg.Compute.Volume(ctx, account, id)
	if err == nil && v.Host != a.cfg.Host {
		return nil, fmt.Errorf("%w: %s", errElsewhere, id)
	}
	return v, err
}

// hasFiles returns errLost unless the files of a volume are here.
func (a *Agent) hasFiles(v *compute.Volume) error {
	if !a.cfg.Disks {
		return nil
	}
	s, err := a.layersOf(v)
	if err == nil && (!exists(a.layerPath(v, v.Bottom)) || s.lostTop()) {
		return errLost
	}
	return err
}

// allCopies is the key of enqueueCopies in the queue.
const allCopies = "/copies"

// enqueueCopies has the places of all copies checked, after the state of a host has changed.
func (a *Agent) enqueueCopies(ctx context.Context) error {
	all, err := a.cfg.Compute.VolumesWithWork(ctx, a.cfg.Host)
	for _, id := range all {
		a.queue.addNow(id + copySuffix)
	}
	return err
}

// reconcileCopy brings the mirror of a volume in sync, or moves a volume that is not in use.
func (a *Agent) reconcileCopy(ctx context.Context, id string) error {
	v, err := a.cfg.Compute.VolumeWithWork(ctx, a.cfg.Host, id)
	switch {
	case err != nil, v == nil, !v.Mirrored && v.Second == "", v.Creating, v.Deleting, v.Error != "":
		return err
	case a.cfg.Disks && !v.Made:
		return a.withVolume(ctx, v.Account, id, nil) // its report causes another call
	case a.hasFiles(v) != nil:
		return a.checkFiles(ctx, v.Account, id)
	}
	if v, err = a.cfg.Compute.PlaceVolume(ctx, v); err != nil || v.Second == "" {
		return err
	}
	if v.Mirrored {
		err = a.syncMirror(ctx, v)
	}
	if err == nil && v.Moving && len(v.Pending) == 0 {
		err = a.moveVolume(ctx, v)
	}
	if err != nil {
		sleep(ctx, time.Second) // its own commits cause another call at once
	}
	return err
}

// moveVolume hands a volume over that no machine has. It gives way to whoever needs the volume, and is then tried again.
func (a *Agent) moveVolume(ctx context.Context, v *compute.Volume) error {
	if open, err := a.openFiles(ctx, v.Instance, v.ID); err != nil || len(open) > 0 {
		return cmp.Or(err, fmt.Errorf("%s is still in use", v.ID))
	}
	ctx, yield := context.WithCancel(ctx)
	defer yield()
	release, err := a.locks.acquire(ctx, yield, v.ID)
	if err != nil {
		return err
	}
	defer release()
	if err := a.copies.slots.Acquire(ctx, 1); err != nil {
		return err
	}
	defer a.copies.slots.Release(1)
	if !v.Mirrored {
		if err := a.sendFiles(ctx, v, nil, true); err != nil {
			return err
		}
	}
	return a.cfg.Compute.VolumeMoved(ctx, v)
}

// sendFiles copies a volume without a mirror to its second host, except the files named in equal. last says that nothing writes to
// it any more, so that the copy is in sync. The caller has its lock.
func (a *Agent) sendFiles(ctx context.Context, v *compute.Volume, equal []string, last bool) error {
	record := func(ctx context.Context) error {
		if !last {
			return nil
		}
		return a.cfg.Compute.CopyInSync(ctx, v)
	}
	if !a.cfg.Disks {
		return record(ctx)
	}
	set := a.newSet(v)
	defer set.Close()
	c, err := a.callSecond(ctx, v)
	if err != nil {
		return err
	}
	return set.Sync(ctx, c, equal, record)
}

func (a *Agent) newSet(v *compute.Volume) *replica.Set {
	return replica.NewSet(a.replicaFiles(v.ID), func(ctx context.Context) error {
		now, err := a.ownVolume(ctx, v.Account, v.ID)
		if err != nil {
			return err
		}
		if err := a.hasFiles(now); err != nil { // the copy is all that is left
			return err
		}
		if now.Protected() {
			a.log.Warn("a volume goes on without its mirror until that is in sync again", "volume", v.ID, "mirror", now.Second)
		}
		return a.cfg.Compute.CopyStale(ctx, now)
	})
}

// callSecond connects to [Agent.ServeCopy] on the second host of a volume.
func (a *Agent) callSecond(ctx context.Context, v *compute.Volume) (*peer.Conn, error) {
	return a.cfg.Call(ctx, v.Second, peer.Copy, peer.Message{}.Bytes([]byte(v.Account)).Bytes([]byte(v.ID)).Uint(uint64(v.Turn)))
}
