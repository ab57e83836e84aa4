package volumemirror_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/memnet"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/lock"
	"github.com/aureole-cloud/aureole/storage/volumemirror"
)

const (
	dataName, dataPath = "v.data", "/volumes/v.data"
	tick               = 250 * time.Millisecond
	lease              = 25 * time.Second
)

// record is the volume's row in the metadata store.
type record struct {
	volumemirror.Placement
	primary, staleMarks int
	splitBrain          bool
}

func (r *record) promote(inSync bool) {
	r.primary, r.InSync = 1-r.primary, inSync
	r.Epoch++
}

func (r *record) failOver() {
	if r.InSync {
		r.promote(false)
	}
}

// cluster is two hosts that use the package as its documentation asks, with a guest on the primary. Nothing stops the
// guest of a host that was declared lost, so the mirror's own fencing is all that protects the volume.
type cluster struct {
	t       *testing.T
	random  *rand.Rand
	network *memnet.Network
	hosts   [2]*host
	guest   *model
	work    sync.WaitGroup

	mu     sync.Mutex
	record record
}

type host struct {
	*cluster
	number  int
	ip      netip.Addr
	disk    disk
	cut     atomic.Bool // from the other host and from the record
	process atomic.Pointer[process]
}

// process is one run of a host's software.
type process struct {
	*host
	ctx   context.Context
	kill  func()
	files volumemirror.Files
	set   atomic.Pointer[volumemirror.Set]

	roles   lock.Mutex
	endRole func()
}

// newCluster must be called in a synctest bubble. It returns once the mirror is in sync.
func newCluster(t *testing.T, seed uint64) *cluster {
	c := &cluster{t: t, random: rand.New(rand.NewPCG(seed, 0)), network: memnet.New(), guest: newModel(t)}
	first := content{pages: map[int64]*[pageSize]byte{}}
	first.write(stamp(coldOffset, 1), coldOffset)
	for n, files := range []map[string]content{{dataPath: first}, nil} {
		c.hosts[n] = &host{cluster: c, number: n, ip: netip.AddrFrom4([4]byte{10, 0, 0, byte(n + 1)})}
		c.hosts[n].disk.restore(files)
	}
	t.Cleanup(func() {
		c.hosts[0].crash()
		c.hosts[1].crash()
		c.network.Close()
		c.work.Wait()
	})
	c.hosts[0].start()
	c.hosts[1].start()
	c.settle()
	return c
}

func (c *cluster) update(f func(*record)) record {
	c.mu.Lock()
	defer c.mu.Unlock()
	f(&c.record)
	return c.record
}

func (c *cluster) read() record   { return c.update(func(*record) {}) }
func (c *cluster) primary() *host { return c.hosts[c.read().primary] }
func (h *host) other() *host      { return h.hosts[1-h.number] }

func (c *cluster) await(what string, limit time.Duration, ok func() bool) {
	c.t.Helper()
	for began := time.Now(); !ok(); time.Sleep(tick) {
		if time.Since(began) > limit || c.t.Failed() {
			c.t.Fatalf("waited %v for %s; the record is %+v", time.Since(began), what, c.read())
		}
	}
}

// inSync returns the primary's set if its mirror is in sync.
func (c *cluster) inSync() *volumemirror.Set {
	r := c.read()
	if set := c.hosts[r.primary].process.Load().set.Load(); r.InSync && set != nil && set.Status().InSync &&
		set.Status().Epoch == r.Epoch {
		return set
	}
	return nil
}

func (c *cluster) settle() (set *volumemirror.Set) {
	c.t.Helper()
	c.await("an in-sync mirror", 3*time.Minute, func() bool {
		set = c.inSync()
		return set != nil && set.Check(c.t.Context()) == nil
	})
	return set
}

func (h *host) crash() {
	h.disk.remount()
	h.process.Load().kill()
	h.network.Reset(h.ip)
}

func (h *host) partition(on bool) {
	h.cut.Store(on)
	h.network.Partition(func(_, _ netip.Addr) bool { return on })
}

// stayUnreachable waits, and declares the host lost if its lease expires meanwhile.
func (h *host) stayUnreachable(d time.Duration) {
	time.Sleep(min(d, lease))
	h.update(func(r *record) {
		if d > lease && r.primary == h.number {
			r.failOver()
		}
	})
	time.Sleep(d - lease)
}

func (h *host) start() {
	p := &process{host: h, endRole: func() {}}
	p.files = volumemirror.Files{Dir: "/volumes", Prefix: "v.", Bitmap: "/bitmaps/v", Disk: h.disk.remount()}
	p.ctx, p.kill = context.WithCancel(context.Background())
	h.process.Store(p)
	p.every(tick, p.reconcile)
	p.every(volumemirror.CheckInterval, func() {
		if set := p.set.Load(); set != nil {
			set.Check(p.ctx)
		}
	})
	p.every(2*time.Second, p.reportFailure)
}

func (p *process) every(interval time.Duration, f func()) {
	p.work.Go(func() {
		for testutil.Sleep(p.ctx, interval) {
			f()
		}
	})
}

// asPrimary changes the record, if the host can reach it and is the primary.
func (p *process) asPrimary(f func(*record)) (now record, ok bool) {
	now = p.update(func(r *record) {
		if ok = p.ctx.Err() == nil && !p.cut.Load() && r.primary == p.number; ok {
			f(r)
		}
	})
	return now, ok
}

func (p *process) owned() (record, bool) { return p.asPrimary(func(*record) {}) }

func (p *process) reportFailure() {
	p.asPrimary(func(r *record) {
		if set := p.set.Load(); set != nil && set.Failure() != nil {
			r.failOver()
		}
	})
}

func (p *process) markStale(context.Context) error {
	time.Sleep(syncTime())
	if _, ok := p.asPrimary(func(r *record) { r.InSync, r.staleMarks = false, r.staleMarks+1 }); !ok {
		return errors.New("the record is unreachable, or names the other host")
	}
	return nil
}

func (p *process) reconcile() {
	set := p.set.Load()
	p.reportFailure()
	r, ok := p.owned()
	switch {
	case !ok:
	case set == nil || set.Closed():
		p.open()
	case p.inSync() != nil, p.connect(set, r) != nil, set.Resync(p.ctx) != nil:
	default:
		if r, ok = p.owned(); ok && set.Trust(p.ctx, r.Epoch) == nil {
			time.Sleep(syncTime())
			p.asPrimary(func(now *record) { now.InSync = now.InSync || *now == r })
		}
	}
}

func (p *process) open() {
	set := volumemirror.NewSet(p.files, p.markStale)
	stuck := time.AfterFunc(volumemirror.DiskTimeout, func() { p.asPrimary((*record).failOver) })
	p.roles.Lock()
	p.endRole()
	stuck.Stop()
	p.endRole = set.Close
	p.set.Store(set)
	p.roles.Unlock()
	if p.primary() != p.host || set.Open(p.ctx) != nil {
		set.Close()
		return
	}
	for began := time.Now(); time.Since(began) < 15*time.Second && !set.Closed(); time.Sleep(tick) {
		if r := p.read(); !r.InSync || p.connect(set, r) == nil {
			break
		}
	}
	p.work.Go(func() { p.guest.run(p.ctx, set) })
}

func (p *process) connect(set *volumemirror.Set, r record) error {
	if s := set.Status(); s.Connected && s.Epoch == r.Epoch {
		return nil
	}
	mirror := p.other().process.Load()
	if p.ctx.Err() != nil || mirror.ctx.Err() != nil || p.cut.Load() || mirror.cut.Load() || r.primary != p.number {
		return errors.New("the mirror's host is unreachable")
	}
	l, err := p.network.Host(mirror.ip).Listen(p.ctx, "tcp", mirror.ip.String()+":0")
	if err != nil {
		return err
	}
	defer l.Close()
	conn, err := p.network.Host(p.ip).DialContext(p.ctx, "tcp", l.Addr().String())
	if err != nil {
		return err
	}
	accepted, err := l.Accept()
	if err != nil {
		return err
	}
	p.work.Go(func() { mirror.receive(accepted, r.Epoch) })
	err = set.Connect(p.ctx, conn, r.Placement)
	p.asPrimary(func(r *record) { r.splitBrain = errors.Is(err, volumemirror.ErrSplitBrain) })
	return err
}

func (p *process) receive(conn net.Conn, epoch uint32) {
	p.roles.Lock()
	defer p.roles.Unlock()
	if p.read().Epoch != epoch {
		conn.Close()
		return
	}
	p.endRole()
	p.set.Store(nil)
	done := make(chan struct{})
	p.endRole = func() {
		conn.Close()
		<-done
	}
	p.work.Go(func() {
		defer close(done)
		p.files.Serve(conn)
	})
}
