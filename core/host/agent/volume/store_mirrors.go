package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"sync"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/hostfs"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/peer"
	"github.com/aureole-cloud/aureole/storage/volumemirror"
)

// Every change of a mirrored volume's files goes through its volumemirror.Set. VMs and tools open the files as exports
// of the agent. qemu's own mirror job would not do: if its target fails, it acknowledges the write and continues alone.

// MethodMirror is the call by which the host of a volume sends the volume to the mirror host. See [Store.ServeMirror].
const MethodMirror peer.Method = 10

var errNoSocket = errs.New(errs.Invalid, "",
	"The path of the host's instance directory is too long for mirrored volumes")

func (st *Store) mirrorFiles(volume string) volumemirror.Files {
	return volumemirror.Files{Dir: st.cfg.Dir.Volumes(), Prefix: volume + "."}
}

func (st *Store) openSet(id string) *volumemirror.Set {
	st.mu.Lock()
	defer st.mu.Unlock()
	if set := st.sets[id]; set != nil && !set.Closed() {
		return set
	}
	return nil
}

func (st *Store) allSets() map[string]*volumemirror.Set {
	st.mu.Lock()
	defer st.mu.Unlock()
	return maps.Clone(st.sets)
}

// mirrorOf returns the volumemirror.Set of a mirrored volume on this host, creating it if needed.
func (st *Store) mirrorOf(ctx context.Context, v *records.Volume) (*volumemirror.Set, error) {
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
	// An outdated InSync would make the set take missed writes for corruption.
	if v, err = st.reporter.localVolume(kv.AllowStale(ctx, false), v.Account, v.ID); err != nil {
		return nil, err
	}
	if err := st.localFailure(v); err != nil {
		return nil, err
	}
	set := st.newSet(v)
	err = set.Track(ctx, st.intentLogPath(v.ID), v.PlacementEpoch, v.InSync)
	// Keep a failed set too, so that localFailure can report it.
	if err == nil || set.Failure() != nil {
		st.mu.Lock()
		st.sets[v.ID] = set
		st.mu.Unlock()
	}
	if err != nil {
		return nil, cmp.Or(st.localFailure(v), err)
	}
	return set, nil
}

func (st *Store) intentLogPath(id string) string { return filepath.Join(st.cfg.Dir.IntentLogs(), id) }

// localFailure returns errLost if this host's copy of a mirrored volume must no longer be used. After an I/O error that
// is so only if the mirror can take over.
func (st *Store) localFailure(v *records.Volume) error {
	st.mu.Lock()
	set := st.sets[v.ID]
	st.mu.Unlock()
	if set == nil {
		return nil
	}
	if err := set.Failure(); err != nil && (v.Protected() || errors.Is(err, volumemirror.ErrTruncated)) {
		return fmt.Errorf("%w: %w", errLost, err)
	}
	return nil
}

func (st *Store) newSet(v *records.Volume) *volumemirror.Set {
	// The set calls this function before it continues without the mirror.
	return volumemirror.NewSet(st.mirrorFiles(v.ID), func(ctx context.Context) error {
		now, err := st.reporter.localVolume(ctx, v.Account, v.ID)
		if err != nil {
			return err
		}
		if err := st.check(now); err != nil { // never mark the mirror stale if it is the only intact copy
			return err
		}
		if now.Protected() {
			st.log.Warn("a volume is running without its mirror until the mirror is in sync again", "volume", v.ID,
				"mirror", now.MirrorHost)
		}
		return st.cfg.Compute.Hosting.MarkMirrorStale(ctx, now)
	})
}

// closeMirror makes all reads and writes of a mirrored volume fail for those who have it open.
func (st *Store) closeMirror(id string) {
	st.mu.Lock()
	set := st.sets[id]
	delete(st.sets, id)
	st.mu.Unlock()
	if set != nil {
		set.Close()
	}
}

// callMirrorHost connects to [Store.ServeMirror] on the mirror host of a volume.
func (st *Store) callMirrorHost(ctx context.Context, v *records.Volume) (*peer.Conn, error) {
	return st.cfg.Call(ctx, v.MirrorHost, MethodMirror,
		peer.Message{}.Bytes([]byte(v.Account)).Bytes([]byte(v.ID)).Uint(uint64(v.PlacementEpoch)))
}

func (st *Store) syncMirror(ctx context.Context, v *records.Volume) error {
	record := func(ctx context.Context, diverged bool) error {
		if diverged {
			st.log.Error("a volume and its mirror differ, so one is corrupt; both are kept; see aureole status",
				"volume", v.ID, "mirror", v.MirrorHost)
		}
		seen := *v
		seen.Diverged = diverged
		return st.cfg.Compute.Hosting.MarkMirrorInSync(ctx, &seen)
	}
	set, err := st.mirrorOf(ctx, v)
	if err != nil || v.InSync && set.InSync() {
		return err
	}
	if err := set.Track(ctx, st.intentLogPath(v.ID), v.PlacementEpoch, v.InSync); err != nil {
		return err
	}
	return st.transfers.Do(ctx, func() error {
		c, err := st.callMirrorHost(st.lifetime, v)
		if err != nil {
			return err
		}
		if err = set.Sync(ctx, c, nil, record); err == nil {
			st.log.Info("the mirror of a volume is in sync", "volume", v.ID, "mirror", v.MirrorHost)
		}
		return err
	})
}

func (st *Store) staleMirrors() (volumes []string) {
	for id, set := range st.allSets() {
		if !set.InSync() {
			volumes = append(volumes, id)
		}
	}
	return volumes
}

// ServeMirror handles MethodMirror: it stores the files that the host of a volume sends. It calls cancel, which must
// abort the call, when this host needs the files for something else.
func (st *Store) ServeMirror(ctx context.Context, cancel func(), c *peer.Conn, request []byte) error {
	d := peer.Decoder{Rest: request}
	account, id, epoch := string(d.Bytes()), string(d.Bytes()), d.Uint()
	if d.Err != nil || !hostfs.IsVolumeID(id) {
		return peer.ErrMalformed
	}
	var fetch sync.WaitGroup
	defer fetch.Wait()
	// Check before locking, so that a delayed call cannot abort the current one.
	if _, err := st.expectedMirror(ctx, c.NodeID(), account, id, epoch); err != nil {
		return err
	}
	release, err := st.roles.Acquire(ctx, cancel, id)
	if err != nil {
		return err
	}
	defer release()
	v, err := st.expectedMirror(ctx, c.NodeID(), account, id, epoch)
	if err != nil {
		return err
	}
	if err := st.cfg.MayGrow(id); err != nil {
		return err
	}
	// This host may have owned the volume before. Drop that state before the files are overwritten.
	st.closeMirror(id)
	if err := hostfs.Remove(st.intentLogPath(id)); err != nil {
		return err
	}
	if v.Mirrored {
		fetch.Go(func() { st.prefetchImage(controller.ForAccount(ctx, account), v) })
	}
	return st.mirrorFiles(id).Serve(c)
}

// EndMirror aborts the call by which another host sends a volume here, if there is one.
func (st *Store) EndMirror(ctx context.Context, id string) error {
	// Waiting for the lock cancels the ServeMirror call that holds it.
	release, err := st.roles.Acquire(ctx, nil, id)
	if err == nil {
		release()
	}
	return err
}

// expectedMirror returns a volume if the metadata store indicates that a host is to send it here.
func (st *Store) expectedMirror(ctx context.Context, from, account, id string, epoch uint64) (*records.Volume, error) {
	v, err := st.cfg.Compute.Hosting.Volume(ctx, account, id)
	if err == nil && (v.Host != from || v.MirrorHost != st.cfg.Host || uint64(v.PlacementEpoch) != epoch) {
		err = fmt.Errorf("agent: no mirror of %s is expected from %s", id, from)
	}
	return v, err
}

// prefetchImage prefetches a mirror's backing image, so that a failover need not wait for it. It also removes the
// volume's key from the hypervisor, because a mirror needs none.
func (st *Store) prefetchImage(ctx context.Context, v *records.Volume) {
	err := st.ForgetKeys(ctx, v.Account, v.ID)
	if _, fetched := st.backingOf(ctx, v); errors.Join(err, fetched) != nil && ctx.Err() == nil {
		st.log.Warn("a mirror is not prepared for a recovery", "volume", v.ID, "err", errors.Join(err, fetched))
	}
}
