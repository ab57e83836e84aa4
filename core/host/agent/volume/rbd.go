package volume

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/chunk"
	"github.com/aureole-cloud/aureole/core/ec2/compute/cephpool"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/diskfile"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/vm"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/hypervisor/ceph"
	"github.com/aureole-cloud/aureole/hypervisor/image"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// rbdBackend keeps each volume in an RBD image, which the emulator opens directly. The host holds only a key for that
// image. Package cephpool creates, fences and removes the image on a storage node.
type rbdBackend struct {
	cfg      *StoreConfig
	reporter reporter
	restores *controller.FairSemaphore // not shared with files, which must not wait for Ceph
	// registered maps a volume to the rbdClient that was last registered, so that resuming a guest needs no Ceph.
	registered sync.Map
}

func newRBDBackend(cfg *StoreConfig) *rbdBackend {
	return &rbdBackend{
		cfg: cfg, reporter: reporter{cfg.Host, cfg.Compute, cfg.Logger}, restores: diskfile.NewTransfers(),
	}
}

type rbdClient struct {
	image string
	pid   int
}

// errNoImage is an errLost.
var errNoImage = &errs.E{Kind: errs.Invalid, Msg: "The Ceph pool no longer has the image of the volume", Err: errLost}

// basePoll is the interval at which a host asks whether a base image has been imported.
const basePoll = time.Second

func (b *rbdBackend) ask(ctx context.Context, v *records.Volume, op cephpool.Op) (cephpool.Grant, error) {
	g, err := b.cfg.Compute.Pools.Serve(ctx, b.cfg.Host,
		cephpool.Request{Op: op, Account: v.Account, Volume: v.ID, Image: v.RBDImage()})
	if g.Lost {
		return g, errNoImage
	}
	return g, err
}

// clientFor returns a client without privileges, because an emulator can write the image header that librbd parses.
func clientFor(r *hypervisor.RBD) *ceph.Client {
	return &ceph.Client{Monitors: r.Monitors, Pool: r.Pool, User: r.User, Key: r.Key, AsNobody: true}
}

func (b *rbdBackend) openVolume(ctx context.Context, seen *records.Volume) (*stack, error) {
	// A stale record could lack the instance whose VM has the image open.
	v, err := b.reporter.localVolume(kv.AllowStale(ctx, false), seen.Account, seen.ID)
	if err != nil {
		return nil, err
	}
	if v.RBDImage() != seen.RBDImage() {
		return nil, ErrBusy
	}
	s, err := b.stackOf(ctx, v)
	return s, b.reporter.reportOpened(ctx, v, err)
}

// stackOf also creates the image if it is new. For a volume of this host, the caller holds the volume's lock.
func (b *rbdBackend) stackOf(ctx context.Context, v *records.Volume) (*stack, error) {
	g, err := b.acquire(ctx, v)
	if err != nil {
		return nil, cephpool.Explain(err)
	}
	s := &stack{Volume: v, rbd: g.RBD, paths: []string{""}}
	if s.key, err = b.reporter.keyOf(ctx, v); err != nil || g.Filled {
		return s, err
	}
	if err := b.initialize(ctx, s); err != nil {
		return nil, fmt.Errorf("initialize %s: %w", v.ID, err)
	}
	_, err = b.ask(ctx, v, cephpool.MarkFilled)
	return s, err
}

// acquire gets a key for an image, and tries it. An emulator that cannot reach Ceph would hang for minutes instead.
func (b *rbdBackend) acquire(ctx context.Context, v *records.Volume) (g cephpool.Grant, err error) {
	users, err := b.users(ctx, v)
	if err != nil {
		return g, err
	}
	op := cephpool.Open
	if len(users) == 0 && v.Host == b.cfg.Host {
		op = cephpool.OpenIdle
	}
	for g, err = b.ask(ctx, v, op); err == nil && g.RBD == nil; g, err = b.ask(ctx, v, op) {
		if !controller.Sleep(ctx, basePoll) {
			return g, ctx.Err()
		}
	}
	if err != nil {
		return g, err
	}
	locks, err := clientFor(g.RBD).Locks(ctx, g.RBD.Image)
	// The lock of an idle image belongs to a writer that did not exit cleanly. After a restore of the metadata store,
	// the user may be gone.
	if op == cephpool.OpenIdle &&
		(len(locks) > 0 || errors.Is(err, ceph.ErrDenied) || errors.Is(err, ceph.ErrNotFound)) {
		return b.ask(ctx, v, cephpool.Reclaim)
	}
	return g, err
}

// users returns the instances whose VMs on this host have a volume open.
func (b *rbdBackend) users(ctx context.Context, v *records.Volume) (instances []string, _ error) {
	for _, instance := range v.Instances() {
		open, err := openFiles(ctx, b.cfg.Hypervisor, instance, v.ID)
		if err != nil {
			return nil, err
		}
		if len(open) > 0 {
			instances = append(instances, instance)
		}
	}
	return instances, nil
}

// activeUsers is like users, but fails for a paused VM. That may not be registered yet, or a migration may have taken
// its disks.
func (b *rbdBackend) activeUsers(ctx context.Context, v *records.Volume) ([]string, error) {
	instances, err := b.users(ctx, v)
	for _, instance := range instances {
		if m, err := b.cfg.Hypervisor.Get(ctx, instance); err != nil {
			return nil, err
		} else if m.State == hypervisor.StatePaused {
			return nil, fmt.Errorf("%s is paused", instance)
		}
	}
	return instances, err
}

// initialize writes the LUKS header and the content of an image that is not a clone. A second attempt overwrites all
// that the first has written.
func (b *rbdBackend) initialize(ctx context.Context, s *stack) error {
	if s.key != "" {
		header, err := image.RBDHeader(ctx, s.key)
		if err != nil {
			return err
		}
		raw := s.disk(0)
		raw.Key = ""
		err = b.write(ctx, s.Volume, raw, func(to io.WriterAt) error {
			_, err := to.WriteAt(header, 0)
			return err
		})
		if err != nil {
			return err
		}
	}
	if s.From.Snapshot == "" && s.Base.Key == "" {
		return nil
	}
	return b.restores.Do(ctx, func() error {
		return b.write(ctx, s.Volume, s.disk(0), func(to io.WriterAt) error { return b.copyOrigin(ctx, s.Volume, to) })
	})
}

func (b *rbdBackend) write(
	ctx context.Context, v *records.Volume, d *hypervisor.Disk, f func(io.WriterAt) error,
) error {
	dev, err := image.Open(ctx, d)
	if err != nil {
		return err
	}
	if _, err = b.ask(ctx, v, cephpool.Register); err == nil {
		err = f(dev)
	}
	return errors.Join(err, dev.Close())
}

func (b *rbdBackend) copyOrigin(ctx context.Context, v *records.Volume, to io.WriterAt) error {
	if v.FillRate > 0 {
		to = &pacedWriter{ctx: ctx, to: to, rate: v.FillRate, next: time.Now()}
	}
	if v.From.Snapshot != "" {
		return b.cfg.Compute.Snapshots.Restore(ctx, &v.From, to)
	}
	file, err := b.cfg.Images.Backing(ctx, v)
	if err != nil {
		return err
	}
	d := &hypervisor.Disk{Path: file.Path, Format: file.Format, ReadOnly: true}
	blocks, err := image.Blocks(ctx, d, chunk.Size, 0)
	if err != nil {
		return err
	}
	from, err := image.Open(ctx, d)
	if err != nil {
		return err
	}
	return errors.Join(cephpool.CopyBlocks(to, chunk.Source{Disk: from, List: blocks}), from.Close())
}

// pacedWriter writes at most rate MiB/s.
type pacedWriter struct {
	ctx  context.Context
	to   io.WriterAt
	rate int
	next time.Time
}

// WriteAt implements io.WriterAt.
func (w *pacedWriter) WriteAt(p []byte, offset int64) (int, error) {
	w.next = w.next.Add(time.Second * time.Duration(len(p)) / time.Duration(w.rate<<20))
	controller.Sleep(w.ctx, time.Until(w.next))
	return w.to.WriteAt(p, offset)
}

// RegisterClients records the VM of an instance as a client of its RBD images, so that a takeover can blocklist it.
// Call it before the guest runs, and after a volume was attached.
func (st *Store) RegisterClients(ctx context.Context, i *records.Instance) error {
	disks, err := st.cfg.Hypervisor.Disks(ctx, i.ID)
	if err != nil {
		return err
	}
	var all sync.WaitGroup // in parallel, because a migrated guest waits
	failures := make([]error, len(i.Disks))
	wait := false
	for n, d := range i.Disks {
		if open := disks[vm.DiskSerial(d.Volume)]; len(open) > 0 && strings.HasPrefix(open[0], "rbd:") {
			wait = true
			all.Go(func() { failures[n] = st.rbd.register(ctx, i, d.Volume, open[0]) })
		}
	}
	if !wait {
		return nil
	}
	return controller.Idle(ctx, func() error { all.Wait(); return errors.Join(failures...) })
}

func (b *rbdBackend) register(ctx context.Context, i *records.Instance, id, source string) error {
	pid, err := b.cfg.Hypervisor.Process(i.ID)
	if last, _ := b.registered.Load(id); err != nil || last == (rbdClient{source, pid}) {
		return err
	}
	v, err := b.reporter.localVolume(ctx, i.Account, id)
	if err != nil {
		return err
	}
	if _, err = b.ask(ctx, v, cephpool.Register); err == nil {
		b.registered.Store(id, rbdClient{source, pid})
	}
	return err
}

func (b *rbdBackend) resize(ctx context.Context, s *stack) error {
	users, err := b.activeUsers(ctx, s.Volume)
	if err != nil {
		return err
	}
	if len(users) == 0 {
		return clientFor(s.rbd).Grow(ctx, s.rbd.Image, cephpool.ImageSize(s.Volume))
	}
	hv, d := b.cfg.Hypervisor, s.disk(0)
	for _, instance := range users { // an emulator would not notice that the image has grown
		err = errors.Join(err, hv.ResizeDisk(ctx, instance, d.Serial, int64(s.SizeGiB)<<30),
			hv.LimitDisk(ctx, instance, d.Serial, d.Limits))
	}
	if err == nil && d.Key != "" { // the hypervisor may have opened the image again
		_, err = b.ask(ctx, s.Volume, cephpool.Register)
	}
	return err
}

// sendDetached copies nothing, because all hosts reach the same image.
func (b *rbdBackend) sendDetached(ctx context.Context, v *records.Volume) error {
	return b.cfg.Compute.Hosting.MarkMirrorInSync(ctx, v)
}

func (b *rbdBackend) sendFinal(ctx context.Context, v *records.Volume, _ []string) error {
	return b.sendDetached(ctx, v)
}

// check does not ask Ceph. openVolume notices a missing image.
func (*rbdBackend) check(v *records.Volume) error {
	if v.Error != "" {
		return errLost
	}
	return nil
}
