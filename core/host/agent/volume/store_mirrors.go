package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/host/agent/volumeio"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/volumemirror"
)

// Every change of a mirrored volume's files goes through its volumemirror.Set, which runs in the process of package
// volumeio. VMs and tools open the files as NBD exports. docs/decisions/2027-01-02-volume-mirror.md says why QEMU's own
// block layer does not do the mirroring.

var errNoSocket = errs.New(errs.Invalid, "",
	"The path of the host's instance directory is too long for mirrored volumes")

const (
	// mirrorWaitTimeout is how long a volume that is being opened waits for an in-sync mirror that does not respond.
	mirrorWaitTimeout = 15 * time.Second
	// helperTimeout limits the calls of the helper process whose duration does not depend on the size of a volume.
	helperTimeout = 45 * time.Second
)

func (st *Store) mirrorFiles(volume string) volumemirror.Files {
	return volumemirror.Files{Dir: st.cfg.Dir.Volumes(), Prefix: volume + "."}
}

func (st *Store) intentLogPath(id string) string { return filepath.Join(st.cfg.Dir.IntentLogs(), id) }

func (st *Store) sourceOf(v *records.Volume) volumeio.Source {
	files := st.mirrorFiles(v.ID)
	files.Bitmap = st.intentLogPath(v.ID)
	return volumeio.Source{Account: v.Account, ID: v.ID, Files: files}
}

func (st *Store) openSet(id string) *volumeio.Volume {
	st.mu.Lock()
	defer st.mu.Unlock()
	if set := st.sets[id]; set != nil && !set.Closed() {
		return set
	}
	return nil
}

// mirrorOf returns the handle for changing a mirrored volume of this host. It opens the volume if needed.
func (st *Store) mirrorOf(ctx context.Context, v *records.Volume) (*volumeio.Volume, error) {
	if set := st.openSet(v.ID); set != nil {
		return set, nil
	}
	// Check ownership before locking, so that a delayed call cannot close the connection from the volume's current
	// host.
	if _, err := st.reporter.localVolume(ctx, v.Account, v.ID); err != nil {
		return nil, err
	}
	release, err := st.roles.Acquire(ctx, nil, v.ID)
	if err != nil {
		return nil, err
	}
	defer release()
	if set := st.openSet(v.ID); set != nil {
		return set, nil
	}
	ctx, cancel := context.WithTimeout(kv.AllowStale(ctx, false), helperTimeout)
	defer cancel()
	if v, err = st.reporter.localVolume(ctx, v.Account, v.ID); err != nil {
		return nil, err
	}
	if err := st.localFailure(v); err != nil {
		return nil, err
	}
	set, err := st.helper.Open(ctx, st.sourceOf(v))
	if err == nil {
		err = st.verifyLocalCopy(ctx, set, v)
	}
	if err != nil {
		return nil, cmp.Or(st.localFailure(v), err)
	}
	st.mu.Lock()
	defer st.mu.Unlock()
	st.sets[v.ID] = set
	return set, nil
}

// verifyLocalCopy asks an in-sync mirror whether this host's copy was rolled back, before anything uses that copy. If
// the mirror stays unreachable, the volume is used anyway: otherwise either host's failure would take the volume down.
// A rollback is then found when the mirror returns, and both copies are kept.
func (st *Store) verifyLocalCopy(ctx context.Context, set *volumeio.Volume, v *records.Volume) error {
	waitCtx, cancel := context.WithTimeout(ctx, mirrorWaitTimeout)
	defer cancel()
	for v.Protected() && waitCtx.Err() == nil {
		err := st.connectMirror(waitCtx, set, v)
		if err == nil || errors.Is(err, volumemirror.ErrOutdated) || set.Closed() {
			return err
		}
		controller.Sleep(waitCtx, time.Second/4)
		if v, err = st.reporter.localVolume(ctx, v.Account, v.ID); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// localFailure returns errLost if this host's copy of a mirrored volume must no longer be used.
func (st *Store) localFailure(v *records.Volume) error {
	if !v.Mirrored {
		return nil
	}
	ctx, cancel := context.WithTimeout(st.lifetime, helperTimeout)
	defer cancel()
	state, err := st.helper.State(ctx, v.ID)
	// After an I/O error, the local copy is given up only if the mirror can take over.
	if state.Failure != nil && (v.Protected() || errors.Is(state.Failure, volumemirror.ErrTruncated)) {
		return fmt.Errorf("%w: %w", errLost, state.Failure)
	}
	return err
}

// markStale is called by a volume's set before it continues without the mirror.
func (st *Store) markStale(ctx context.Context, account, id string) error {
	v, err := st.reporter.localVolume(ctx, account, id)
	if err != nil {
		return err
	}
	if v.Protected() {
		if err := st.check(v); err != nil { // never mark the mirror stale if it is the only intact copy
			return err
		}
		state, _ := st.helper.State(ctx, id) // only for the log
		st.log.Warn("a volume is running without its mirror until the mirror is in sync again", "volume", id,
			"mirror", v.MirrorHost, "reason", cmp.Or(state.Problem, "resynchronization"))
	}
	return st.cfg.Compute.Hosting.MarkMirrorStale(ctx, v)
}

// activate is called before the first write of a guest that has migrated here.
func (st *Store) activate(ctx context.Context, account, id string) error {
	_, err := st.mirrorOf(ctx, &records.Volume{Account: account, ID: id})
	return err
}

func (st *Store) forgetSet(id string) {
	st.mu.Lock()
	defer st.mu.Unlock()
	if set := st.sets[id]; set != nil {
		set.Abandon()
		delete(st.sets, id)
	}
}

// closeMirror makes all reads and writes of a mirrored volume fail for those who have it open, and stops receiving it.
func (st *Store) closeMirror(id string) error {
	st.forgetSet(id)
	ctx, cancel := context.WithTimeout(st.lifetime, helperTimeout)
	defer cancel()
	return st.helper.Release(ctx, id)
}

// connectMirror connects the helper processes of a volume's two hosts, unless they are connected.
func (st *Store) connectMirror(ctx context.Context, set *volumeio.Volume, v *records.Volume) error {
	ctx, cancel := context.WithTimeout(ctx, helperTimeout)
	defer cancel()
	if state, err := st.helper.State(ctx, v.ID); err != nil || state.Connected && state.Epoch >= v.PlacementEpoch {
		return err
	}
	c, err := st.callMirrorHost(ctx, v, true)
	if err != nil {
		return err
	}
	link, err := c.Detach()
	if err != nil {
		return err
	}
	err = set.Connect(ctx, link, volumemirror.Placement{Epoch: v.PlacementEpoch, Rebuild: v.RebuildEpoch,
		InSync: v.InSync})
	_ = link.Socket.Close() // the helper has its own descriptor
	if errors.Is(err, volumemirror.ErrSplitBrain) && !v.Diverged {
		return errors.Join(err, st.reportComparison(ctx, v, true, false))
	}
	return err
}

func (st *Store) syncMirror(ctx context.Context, v *records.Volume) error {
	set, err := st.mirrorOf(ctx, v)
	if err != nil {
		return err
	}
	if state, err := st.helper.State(ctx, v.ID); err != nil || v.InSync && state.InSync &&
		state.Epoch == v.PlacementEpoch {
		return err
	}
	if err := st.connectMirror(ctx, set, v); err != nil {
		return err
	}
	if err := st.transfers.Do(ctx, func() error { return set.Resync(ctx) }); err != nil {
		return err
	}
	// Read the record before Trust, so that the commit fails if the set marks the mirror stale in between.
	if v, err = st.reporter.localVolume(kv.AllowStale(ctx, false), v.Account, v.ID); err != nil {
		return err
	}
	if err := set.Trust(ctx, v.PlacementEpoch); err != nil {
		return err
	}
	if err := st.cfg.Compute.Hosting.MarkMirrorInSync(ctx, v); err != nil {
		return err
	}
	st.log.Info("the mirror of a volume is in sync", "volume", v.ID, "mirror", v.MirrorHost)
	return nil
}
