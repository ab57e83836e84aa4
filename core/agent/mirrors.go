package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/aureole-cloud/aureole/core/compute"
	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/hypervisor/image"
	"github.com/aureole-cloud/aureole/hypervisor/nbd"
	"github.com/aureole-cloud/aureole/storage/replica"
)

// Every change of a mirrored volume's files goes through its replica.Set. Machines and tools open the files as exports of the
// agent. qemu's own mirror job would not do: if its target fails, it acknowledges the write and goes on alone.

// copies is what the agent needs for volumes on two hosts.
type copies struct {
	// role is held while a copy is received or removed, and while a set is made. So a host that takes over has ended the
	// connection of the former one.
	role    locks
	syncing locks
	slots   *semaphore.Weighted // limits how many volumes are compared at a time
	serving sync.RWMutex        // held for reading during calls of other hosts

	mu       sync.Mutex
	sets     map[string]*replica.Set    // of the mirrored volumes of this host
	arriving map[string]*compute.Volume // the volumes of machines that are being started for a live migration
}

// mirrorCheck is the interval at which mirrors are asked whether they are there.
const mirrorCheck = 2 * time.Second

var errNoSocket = errs.New(errs.Invalid, "", "The path of the host's instance folder is too long for mirrored volumes")

func (c *copies) set(id string) *replica.Set {
	c.mu.Lock()
	defer c.mu.Unlock()
	if set := c.sets[id]; set != nil && !set.Closed() {
		return set
	}
	return nil
}

func (c *copies) all() map[string]*replica.Set {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.sets)
}

// mirrorOf returns the set of a mirrored volume of this host.
func (a *Agent) mirrorOf(ctx context.Context, v *compute.Volume) (*replica.Set, error) {
	if set := a.copies.set(v.ID); set != nil {
		return set, nil
	}
	if _, err := a.ownVolume(ctx, v.Account, v.ID); err != nil { // so that a late call does not end the connection of its host
		return nil, err
	}
	release, err := a.copies.role.acquire(ctx, nil, v.ID)
	if err != nil {
		return nil, err
	}
	defer release()
	if set := a.copies.set(v.ID); set != nil {
		return set, nil
	}
	if v, err = a.ownVolume(ctx, v.Account, v.ID); err != nil {
		return nil, err
	}
	a.copies.mu.Lock()
	defer a.copies.mu.Unlock()
	a.copies.sets[v.ID] = a.newSet(v)
	return a.copies.sets[v.ID], nil
}

// closeMirror makes all reads and writes of a mirrored volume fail for those who have it open.
func (a *Agent) closeMirror(id string) {
	a.copies.mu.Lock()
	set := a.copies.sets[id]
	delete(a.copies.sets, id)
	a.copies.mu.Unlock()
	if set != nil {
		set.Close()
	}
}

// syncMirror brings the mirror of a volume in sync, unless it is.
func (a *Agent) syncMirror(ctx context.Context, v *compute.Volume) error {
	release, err := a.copies.syncing.acquire(ctx, nil, v.ID)
	if err != nil {
		return err
	}
	defer release()
	if v, err = a.ownVolume(ctx, v.Account, v.ID); err != nil || v.InSync && !a.cfg.Disks {
		return err
	}
	record := func(ctx context.Context) error { return a.cfg.Compute.CopyInSync(ctx, v) }
	if !a.cfg.Disks {
		return record(ctx)
	}
	set, err := a.mirrorOf(ctx, v)
	if err != nil || v.InSync && set.InSync() {
		return err
	}
	if err := a.copies.slots.Acquire(ctx, 1); err != nil {
		return err
	}
	defer a.copies.slots.Release(1)
	c, err := a.callSecond(a.life, v)
	if err != nil {
		return err
	}
	if err = set.Sync(ctx, c, nil, record); err == nil {
		a.log.Info("the mirror of a volume is in sync", "volume", v.ID, "mirror", v.Second)
	}
	return err
}

// watchMirrors enqueues the volumes whose mirrors are not in sync or do not answer, until ctx is done.
func (a *Agent) watchMirrors(ctx context.Context) {
	for sleep(ctx, mirrorCheck) {
		for id, set := range a.copies.all() {
			if !set.InSync() {
				a.queue.add(id + copySuffix)
			}
		}
	}
}

// putLayer gives a new layer its name, durably.
func (s *stack) putLayer(ctx context.Context, from, to string) error {
	if s.mirror == nil {
		return renameDurably(from, to)
	}
	data, err := os.ReadFile(from)
	if err == nil {
		err = s.mirror.Put(ctx, filepath.Base(to), data)
	}
	return errors.Join(err, removeFile(from))
}

func (s *stack) syncLayer(ctx context.Context, path string) error {
	if s.mirror == nil {
		return syncPath(path)
	}
	return s.mirror.Flush(ctx, filepath.Base(path))
}

func (s *stack) removeLayer(ctx context.Context, path string) error {
	if s.mirror == nil || !exists(path) {
		return removeFile(path)
	}
	return s.mirror.Remove(ctx, filepath.Base(path))
}

// frozenDisk reads layers for a snapshot. It fails once another host may have written to them.
type frozenDisk struct {
	*image.Device
	mirror *replica.Set // may be nil
}

func (s *stack) openFrozen(ctx context.Context, d *hypervisor.Disk) (frozenDisk, error) {
	if s.mirror != nil && s.mirror.Closed() {
		return frozenDisk{}, replica.ErrClosed
	}
	dev, err := image.Open(ctx, d)
	return frozenDisk{dev, s.mirror}, err
}

// ReadAt implements io.ReaderAt.
func (d frozenDisk) ReadAt(p []byte, offset int64) (int, error) {
	n, err := d.Device.ReadAt(p, offset)
	if d.mirror != nil && d.mirror.Closed() {
		return 0, replica.ErrClosed
	}
	return n, err
}

// exported returns a volume that may be exported, or nil.
func (a *Agent) exported(ctx context.Context, id string) (*compute.Volume, error) {
	a.copies.mu.Lock()
	v := a.copies.arriving[id]
	a.copies.mu.Unlock()
	if v != nil {
		return v, nil
	}
	return a.cfg.Compute.VolumeWithWork(ctx, a.cfg.Host, id)
}

// openLayer exports a file of a mirrored volume.
func (a *Agent) openLayer(ctx context.Context, path string) (nbd.Export, error) {
	name := filepath.Base(path)
	id, _, _ := strings.Cut(name, ".")
	v, err := a.exported(ctx, id)
	if err != nil {
		return nil, err
	}
	if v == nil || !v.Mirrored {
		return nil, fmt.Errorf("%.64q is no mirrored volume of this host", id)
	}
	l := &layer{agent: a, volume: v, name: name}
	if v.Host == a.cfg.Host {
		err = l.change(ctx, func(set *replica.Set) error {
			set.InSync() // waits for the last write of a client that is gone
			return nil
		})
	}
	if err == nil {
		l.file, err = os.Open(filepath.Join(a.volumesDir(), name))
	}
	return l, err
}

// layer is a file of a mirrored volume. It implements nbd.Writable.
type layer struct {
	agent  *Agent
	volume *compute.Volume
	name   string
	file   *os.File
	set    atomic.Pointer[replica.Set] // nil for a machine that has arrived, until it writes; never replaced
}

// Size is more than any layer needs, since an export cannot grow.
func (*layer) Size() int64 { return 1 << 47 }

// Extent says that all is data; the format of the file knows better.
func (*layer) Extent(_ context.Context, _, limit int64) (int64, bool, error) { return limit, true, nil }

func (l *layer) Read(_ context.Context, p []byte, offset int64) error {
	n, err := l.file.ReadAt(p, offset)
	if set := l.set.Load(); set != nil && set.Closed() {
		return replica.ErrClosed
	}
	if clear(p[n:]); errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

func (l *layer) Write(ctx context.Context, p []byte, offset int64) error {
	return l.change(ctx, func(set *replica.Set) error { return set.Write(ctx, l.name, p, offset) })
}

// Trim punches a hole.
func (l *layer) Trim(ctx context.Context, offset, length int64) error {
	return l.change(ctx, func(set *replica.Set) error { return set.Zero(ctx, l.name, offset, length) })
}

// Flush syncs the file on both hosts.
func (l *layer) Flush(ctx context.Context) error {
	return l.change(ctx, func(set *replica.Set) error { return set.Flush(ctx, l.name) })
}

func (l *layer) Close() error { return l.file.Close() }

func (l *layer) change(ctx context.Context, f func(*replica.Set) error) error {
	if l.set.Load() == nil {
		set, err := l.agent.mirrorOf(ctx, l.volume)
		if err != nil {
			return err
		}
		l.set.CompareAndSwap(nil, set)
	}
	err := f(l.set.Load())
	left := errors.Is(err, errElsewhere) || errors.Is(err, replica.ErrClosed) // the emulator of a guest that has moved flushes when it ends
	if err != nil && ctx.Err() == nil && !left {
		l.agent.log.Warn("a mirrored volume cannot be written", "volume", l.volume.ID, "err", err)
	}
	return err
}
