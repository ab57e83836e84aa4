//go:build mirrors

package volume

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/hypervisor/image"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

var (
	rbdFaults = flag.Int("rbd.faults", 60, "faults in TestRBDFaults")
	rbdSeed   = flag.Uint64("rbd.seed", 0, "seed of TestRBDFaults")
)

// Write number n fills the page of slot n%slots with n. So the last write alone determines the whole content.
const slots, slotDistance = 16, 1 << 20

func pageOf(n int64) []byte {
	return bytes.Repeat(binary.BigEndian.AppendUint64(nil, uint64(max(n, 0))), 512)
}

// lastWrite returns the number of the last write to a disk, and fails unless the disk has all writes before it.
func lastWrite(t testing.TB, read func([]byte, int64) (int, error)) (last int64) {
	t.Helper()
	var pages [slots][4096]byte
	for slot := range int64(slots) {
		testutil.MustGet(read(pages[slot][:], slot*slotDistance))(t)
		last = max(last, int64(binary.BigEndian.Uint64(pages[slot][:])))
	}
	for n := last - slots + 1; n <= last; n++ {
		if got := pages[(n+slots)%slots][:]; !bytes.Equal(got, pageOf(n)) {
			t.Fatalf("the disk has write %d, but %x in place of write %d", last, got[:8], n)
		}
	}
	return last
}

// rbdWriter is a QEMU process that has an image open. No lease stops it, so only Ceph can.
type rbdWriter struct {
	*image.Device
	disk    *hypervisor.Disk
	pid     int
	kill    func()
	flushed atomic.Int64
	pausing atomic.Bool
	ended   chan struct{}
}

func openWriter(t testing.TB, d *hypervisor.Disk) *rbdWriter {
	ctx, kill := context.WithCancel(t.Context())
	w := &rbdWriter{Device: testutil.MustGet(image.Open(ctx, d))(t), disk: d, kill: kill}
	out := testutil.MustGet(exec.Command("pgrep", "-n", "-P", fmt.Sprint(os.Getpid()), "-f", d.RBD.User).Output())(t)
	testutil.MustGet(fmt.Sscan(string(out), &w.pid))(t)
	return w
}

// start writes until an error or until pause is called.
func (w *rbdWriter) start() {
	w.ended = make(chan struct{})
	go func() {
		defer close(w.ended)
		for ; !w.pausing.Load(); time.Sleep(40 * time.Millisecond) {
			n := w.flushed.Load() + 1
			if _, err := w.WriteAt(pageOf(n), n%slots*slotDistance); err != nil || w.Sync() != nil {
				return
			}
			w.flushed.Store(n)
		}
	}()
}

func (w *rbdWriter) pause() {
	w.pausing.Store(true)
	<-w.ended
}

type rbdTrial struct {
	*site
	random   *rand.Rand
	id       string
	writer   *rbdWriter
	arriving *rbdWriter // the target of an unfinished hand-over
	endWork  func()     // kills the host's background work
}

// adopt makes w the VM of the volume's host, and returns the last write that it sees.
func (r *rbdTrial) adopt(w *rbdWriter) int64 {
	h := r.owner(r.id)
	h.vm.Store(w)
	i := &records.Instance{ID: "i-1", Account: r.who.AccountID, Disks: []records.Disk{{Volume: r.id}}}
	testutil.EventuallySucceeds(r, "registration", func() error { return h.store.RegisterClients(r.Context(), i) })
	r.writer = w
	w.flushed.Store(lastWrite(r, w.ReadAt))
	return w.flushed.Load()
}

// open opens the volume on its host, as the start of an instance does.
func (r *rbdTrial) open() int64 {
	if r.arriving != nil {
		r.arriving.kill()
		r.arriving = nil
	}
	r.owner(r.id).vm.Store(nil)
	var d *hypervisor.Disk
	testutil.EventuallySucceeds(r, "the volume opens", func() (err error) { d, err = r.disk(r.id); return err })
	return r.adopt(openWriter(r, d))
}

// replaceWriter opens the volume again, and then gives the previous writer the chance to write.
func (r *rbdTrial) replaceWriter(wake bool) {
	old := r.writer
	seen := r.open()
	if wake {
		testutil.Must(r, syscall.Kill(old.pid, syscall.SIGCONT))
	}
	select {
	case <-old.ended:
	case <-time.After(5 * time.Second): // a blocklisted client may also wait forever
	}
	old.kill()
	<-old.ended
	r.endWork()
	if flushed, now := old.flushed.Load(), lastWrite(r, r.writer.ReadAt); now != seen {
		r.Fatalf("two writers: the new one saw write %d, and then the previous one made write %d", seen, now)
	} else if seen < flushed || seen > flushed+1 {
		r.Fatalf("write %d was the last to be flushed, but the new writer sees write %d", flushed, seen)
	}
	r.writer.start()
}

func (r *rbdTrial) awaitWrites() {
	from := r.writer.flushed.Load()
	testutil.Eventually(r, "writes continue", func() bool { return r.writer.flushed.Load() > from+3 })
}

func (r *rbdTrial) inject(fault string) {
	switch fault {
	case "crash", "killed emulator":
		r.writer.kill()
		r.endWork()
		if fault == "crash" {
			r.takeOver(r.id)
		}
		r.replaceWriter(false)
	case "partition":
		r.takeOver(r.id)
		r.replaceWriter(false)
	case "freeze":
		testutil.Must(r, syscall.Kill(r.writer.pid, syscall.SIGSTOP))
		r.takeOver(r.id)
		r.replaceWriter(true)
	case "long freeze while idle": // Ceph has neither a watch nor a lock of the client
		r.endWork()
		r.writer.pause()
		testutil.Must(r, r.writer.Close())
		r.open()
		testutil.Must(r, syscall.Kill(r.writer.pid, syscall.SIGSTOP))
		for strings.Contains(r.cluster.Run(r, "rbd", "status", "volumes/"+r.writer.disk.RBD.Image), "watcher=") {
			time.Sleep(2 * time.Second)
		}
		r.writer.start()
		r.takeOver(r.id)
		r.replaceWriter(true)
	case "dead OSD":
		osd := fmt.Sprint("osd.", r.random.IntN(3))
		r.cluster.Run(r, "off", osd)
		r.awaitWrites()
		r.cluster.Run(r, "on", osd)
		for !strings.Contains(r.cluster.Run(r, "ceph", "osd", "stat"), "3 up") {
			time.Sleep(2 * time.Second)
		}
	}
	r.awaitWrites()
}

// begin begins an operation, and returns the check of its result.
func (r *rbdTrial) begin(operation string) (check func()) {
	ctx, account := r.Context(), r.who.AccountID
	switch operation {
	case "snapshot":
		flushed := r.writer.flushed.Load()
		made := &records.Snapshot{ID: ids.New(ids.Snapshot), Volume: r.id}
		add := func(tx *records.Tx) (awaited []*records.Snapshot, _ error) {
			return nil, r.Snapshots.AddFreeze(ctx, tx, r.who, made, records.Freeze{Group: []string{r.id}}, nil)
		}
		testutil.Must(r, r.Snapshots.CommitAndFreeze(ctx, "test", account, add))
		return func() {
			content := testutil.MustGet(r.Snapshots.OpenContent(ctx, made.Content()))(r)
			read := func(p []byte, at int64) (int, error) { return len(p), content.Read(ctx, p, at) }
			if last := lastWrite(r, read); last < flushed {
				r.Fatalf("write %d was flushed before the snapshot, which ends with write %d", flushed, last)
			}
		}
	case "resize":
		size := r.record(r.id).SizeGiB + 1
		testutil.MustGet(r.Instances.ModifyVolume(ctx, account, r.id, compute.DiskRequest{SizeGiB: &size}, nil))(r)
		return func() {
			source := r.writer.disk.RBD
			if info := testutil.MustGet(clientFor(source).Info(ctx, source.Image))(r); info.Size != int64(size)<<30 {
				r.Fatalf("the image has %d bytes, want %d GiB", info.Size, size)
			}
		}
	case "hand-over":
		to := r.successor(r.id)
		r.change(r.id, func(d *records.Volume) { d.SetMirrorHost(to, false) })
		r.arriving = openWriter(r, testutil.MustGet(r.hosts[to].store.Arriving(ctx, account, r.id))(r))
		if r.random.IntN(2) == 0 {
			r.finishHandOver()
		}
	}
	return r.finishHandOver
}

// finishHandOver does what the end of a live migration does. The source exits only after the target has written.
func (r *rbdTrial) finishHandOver() {
	if r.arriving == nil {
		return
	}
	source, from := r.writer, r.owner(r.id)
	source.pause()
	testutil.Must(r, from.volumes.SendFinal(r.Context(), []*records.Volume{r.record(r.id)}, nil))
	r.change(r.id, func(d *records.Volume) { d.PromoteMirror(false) })
	if seen := r.adopt(r.arriving); seen != source.flushed.Load() {
		r.Fatalf("the source has flushed write %d, but the target sees write %d", source.flushed.Load(), seen)
	}
	r.arriving = nil
	r.writer.start()
	r.awaitWrites()
	testutil.Must(r, source.Close())
}

func (h *rbdHost) work(ctx context.Context, id string) error {
	return errors.Join(h.volumes.reconcileVolume(ctx, id), h.volumes.reconcileSnapshots(ctx, id))
}

// Whatever single fault occurs, no flushed write is lost, and there are never two writers.
func TestRBDFaults(t *testing.T) {
	r := &rbdTrial{site: newSite(t, 3), random: rand.New(rand.NewPCG(testutil.Seed(t, *rbdSeed), 0))}
	r.cluster.Run(t, "ceph", "config", "set", "osd", "osd_client_watch_timeout", "10")
	r.id, _ = r.create()
	r.open()
	r.writer.start()
	faults := []string{"crash", "killed emulator", "partition", "freeze", "long freeze while idle", "dead OSD"}
	operations := []string{"nothing", "snapshot", "resize", "hand-over"}
	var deck testutil.Deck
	for n := range *rbdFaults {
		kind := deck.Draw(r.random, len(faults)*len(operations))
		fault, operation := faults[kind%len(faults)], operations[kind/len(faults)]
		t.Logf("%d: %s during %s, after write %d", n+1, fault, operation, r.writer.flushed.Load())
		check := r.begin(operation)
		ctx, cancel := context.WithCancel(t.Context())
		var work sync.WaitGroup
		h := r.owner(r.id)
		work.Go(func() { _ = h.work(ctx, r.id) })
		r.endWork = func() { cancel(); work.Wait() }
		time.Sleep(time.Duration(r.random.IntN(2000)) * time.Millisecond)
		r.inject(fault)
		work.Wait()
		cancel()
		testutil.EventuallySucceeds(t, "the operation ends", func() error {
			if v := r.record(r.id); !v.Modifying() && v.LayerState() == records.LayersIdle {
				return nil
			}
			return errors.Join(ErrBusy, r.owner(r.id).work(t.Context(), r.id))
		})
		check()
	}
	r.inject("crash") // verifies the last writes
}
