package volume

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/diskfile"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/hostfs"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/keylock"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/vm"
	"github.com/aureole-cloud/aureole/core/host/agent/volumeio"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/hypervisor/image"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// StoreConfig holds the dependencies and settings of a Store.
type StoreConfig struct {
	Host       string
	Dir        hostfs.Dir
	Compute    Services
	Hypervisor hypervisor.Driver
	Images     Backings
	Creator    *diskfile.Creator
	// MayGrow returns an error for volumes that are kept from growing, because the disk is short of space.
	MayGrow func(volumes ...string) error
	// Call begins a call on another host.
	Call   func(ctx context.Context, host string, m peer.Method, request []byte) (*peer.Conn, error)
	Logger *slog.Logger
}

// Backings provides the files that volumes share. *imagecache.Store implements it.
type Backings interface {
	// Backing returns the cached file below the layers of a volume, or nil if the volume has none.
	Backing(ctx context.Context, v *records.Volume) (*hypervisor.Backing, error)
}

// Store keeps volumes as files on the host's disk. It is safe for concurrent use.
type Store struct {
	cfg      StoreConfig
	log      *slog.Logger
	reporter reporter
	rbd      *rbdBackend
	lifetime context.Context // for connections that outlive the call that opens them
	work     sync.WaitGroup
	helper   *volumeio.Client
	socket   string // NBD socket for snapshots and mirrored layers; empty if there is none

	// roles locks a volume while its mirror is received or removed, and while its volumemirror.Set is created. So a
	// host closes the previous host's connection before it takes over a volume.
	roles     keylock.Locks
	transfers *controller.FairSemaphore // limits how many volumes are compared with another host at a time

	mu       sync.Mutex
	rounds   int                         // counts the calls of staleMirrors
	sets     map[string]*volumeio.Volume // sets of the mirrored volumes of this host
	arriving map[string]*records.Volume  // the volumes of VMs that are being started by a live migration
}

// OpenStore creates the directory of volumes, and removes the incomplete files that a crash has left. The [Store] works
// until the context life is canceled.
func OpenStore(ctx, life context.Context, cfg StoreConfig) (*Store, error) {
	dir := cfg.Dir.Volumes()
	if err := vm.PrepareDirs(ctx, cfg.Hypervisor, dir); err != nil {
		return nil, err
	}
	if err := errors.Join(hostfs.RemovePartial(dir), hostfs.MakePrivate(dir)); err != nil {
		return nil, fmt.Errorf("clean up the volume directory: %w", err)
	}
	if err := os.MkdirAll(cfg.Dir.IntentLogs(), 0o700); err != nil {
		return nil, fmt.Errorf("create the directory for write-intent bitmaps: %w", err)
	}
	st := &Store{
		cfg: cfg, log: cfg.Logger, reporter: reporter{cfg.Host, cfg.Compute, cfg.Logger}, lifetime: life,
		rbd:       newRBDBackend(&cfg),
		transfers: diskfile.NewTransfers(),
		sets:      map[string]*volumeio.Volume{}, arriving: map[string]*records.Volume{},
	}
	st.helper = volumeio.NewClient(life,
		volumeio.Config{Dir: cfg.Dir.VolumeIO(), Stale: st.markStale, Activate: st.activate})
	return st, nil
}

// Close waits for the exports of snapshots to end. Mirrored volumes stay open. The [Store]'s life must be done.
func (st *Store) Close() {
	st.work.Wait()
	st.helper.Wait()
}

// Disk returns a volume as a disk for a VM. It creates the volume's files if the volume never had any. The caller holds
// the volume's lock.
func (st *Store) Disk(ctx context.Context, account, id string) (*hypervisor.Disk, error) {
	st.rbd.registered.Delete(id) // the VM is about to become a new client
	s, err := st.open(ctx, account, id)
	if err != nil {
		return nil, err
	}
	return s.disk(0), nil
}

func (st *Store) openVolume(ctx context.Context, v *records.Volume) (*stack, error) {
	if v.Creating {
		// A volume from a snapshot is filled in the background through the NBD socket, if possible.
		v.Filling = v.From.Snapshot != "" && !v.Overlay && !v.MultiAttach && st.socket != ""
	}
	s, err := st.stackOf(ctx, v)
	if err == nil {
		err = st.makeVolume(ctx, s)
	}
	if err == nil && v.Mirrored {
		s.mirror, err = st.mirrorOf(ctx, v)
	}
	return s, st.reporter.reportOpened(ctx, v, err)
}

// makeVolume creates a volume's bottom layer if the volume never had files. It returns errLost if expected files are
// missing or empty.
func (st *Store) makeVolume(ctx context.Context, s *stack) error {
	d := s.disk(len(s.paths) - 1)
	path := d.Path
	switch _, err := os.Stat(path); {
	case s.lostTop(), s.hasEmptyLayer():
		return errLost
	// This includes a nil err: the layer exists.
	case !errors.Is(err, fs.ErrNotExist):
		return err
	case s.HasFiles || len(s.paths) > 1:
		return errLost
	}
	from := &s.From
	// An overlay or a volume that is being filled starts empty, and reads its snapshot as a backing file.
	if s.Overlay || s.Filling || from.Snapshot == "" {
		from = nil
	}
	d.Path, d.Through = path+hostfs.Partial, "" // mirroring starts only after creation
	if err := st.cfg.Creator.Create(ctx, d, s.SizeGiB, from); err != nil {
		return errors.Join(fmt.Errorf("make %s: %w", s.ID, err), hostfs.Remove(d.Path))
	}
	return hostfs.RenameDurably(d.Path, path)
}

func (st *Store) resize(ctx context.Context, s *stack) error {
	d, size := s.disk(0), int64(s.SizeGiB)<<30
	// inUse is called for its side effect: it switches the VM to the top layer.
	if _, err := st.inUse(ctx, s, 0); err != nil {
		return err
	}
	used := false
	for _, instance := range s.Instances() {
		open, err := openFiles(ctx, st.cfg.Hypervisor, instance, s.ID)
		if len(open) > 0 {
			used, err = true, errors.Join(st.cfg.Hypervisor.ResizeDisk(ctx, instance, d.Serial, size),
				st.cfg.Hypervisor.LimitDisk(ctx, instance, d.Serial, d.Limits))
		}
		if err != nil {
			return err
		}
	}
	if used {
		return nil
	}
	return image.GrowLayer(ctx, d, size)
}

func (st *Store) check(v *records.Volume) error {
	if err := st.localFailure(v); err != nil {
		return err
	}
	s, err := st.layersOf(v)
	if err == nil && (!hostfs.Exists(st.layerPath(v, v.Bottom)) || s.lostTop() || s.hasEmptyLayer()) {
		return errLost
	}
	return err
}

func (st *Store) needsCheck(v *records.Volume) bool {
	if v.Pool != "" {
		return false
	}
	return v.Error != "" || !hostfs.Exists(st.layerPath(v, v.Bottom)) || !hostfs.Exists(st.layerPath(v, v.Top))
}

func (st *Store) list() (names []string, err error) {
	entries, err := os.ReadDir(st.cfg.Dir.Volumes())
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names, err
}

func (st *Store) remove(id string) error {
	st.rbd.registered.Delete(id)
	if err := st.closeMirror(id); err != nil {
		return err
	}
	names, err := st.filesOf(id)
	for _, name := range names {
		err = errors.Join(err, hostfs.Remove(filepath.Join(st.cfg.Dir.Volumes(), name)))
	}
	return errors.Join(err, hostfs.Remove(st.intentLogPath(id)))
}

func (st *Store) removeUnless(ctx context.Context, id string, needed func() (bool, error)) error {
	release, err := st.roles.Acquire(ctx, nil, id)
	if err != nil {
		return err
	}
	defer release()
	if keep, err := needed(); keep || err != nil {
		return err
	}
	if err := st.remove(id); err != nil {
		return err
	}
	return st.cfg.Hypervisor.ForgetKey(ctx, vm.DiskSerial(id))
}

// ForgetKeys removes from the hypervisor the keys of volumes that no VM has open.
func (st *Store) ForgetKeys(ctx context.Context, account string, volumes ...string) error {
	for _, id := range volumes {
		v, err := st.cfg.Compute.Hosting.Volume(ctx, account, id)
		if err == nil && (v.Key.Encrypted() || v.Pool != "") {
			err = st.cfg.Hypervisor.ForgetKey(ctx, vm.DiskSerial(id))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// MoveOutOfInstance moves a volume out of its instance's directory, where older versions kept it. No VM may have the
// volume open.
func (st *Store) MoveOutOfInstance(instance, volume string) error {
	if former := st.oldVolumePath(instance, volume); hostfs.Exists(former) {
		return hostfs.RenameDurably(former, filepath.Join(st.cfg.Dir.Volumes(), volume+diskSuffix))
	}
	return nil
}

// InInstanceDir reports whether a volume is still in its instance's directory.
func (st *Store) InInstanceDir(instance, volume string) bool {
	return hostfs.Exists(st.oldVolumePath(instance, volume))
}

// BasePath returns the path of layer 0 of a volume, whether the file exists or not.
func (st *Store) BasePath(v *records.Volume) string { return st.layerPath(v, 0) }
