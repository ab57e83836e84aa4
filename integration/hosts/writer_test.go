//go:build mirrors

package hosts_test

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// writer collects the reports of testdata/writer in a guest.
type writer struct {
	mu      sync.Mutex
	boots   []writerBoot // oldest first
	flushes int          // reports, each from the boot that was the newest then
	last    time.Time
	stall   time.Duration // the longest time between two of those reports
	failure error
}

type writerBoot struct{ id, found, flushed uint64 }

// startWriter makes a guest write to a volume, now and after every boot.
func startWriter(t testing.TB, g *guest, v *volume) *writer {
	program := filepath.Join(t.TempDir(), "writer")
	output(t, exec.Command("env", "CGO_ENABLED=0", "go", "build", "-ldflags=-s", "-o", program, "./testdata/writer"))
	reports := testutil.MustGet(net.ListenPacket("udp", clientIP+":7000"))(t)
	w := new(writer)
	var reading sync.WaitGroup
	reading.Go(func() {
		for buffer := make([]byte, 1024); ; {
			n, _, err := reports.ReadFrom(buffer)
			if err != nil {
				return
			}
			w.record(string(buffer[:n]))
		}
	})
	t.Cleanup(func() {
		reports.Close()
		reading.Wait()
		testutil.Must(t, w.failure)
	})
	session := testutil.MustGet(g.dial(t).NewSession())(t)
	file := testutil.MustGet(os.Open(program))(t)
	defer file.Close()
	session.Stdin = file
	testutil.Must(t, session.Run("cat >/writer; chmod +x /writer"))
	g.sh(t, fmt.Sprintf(`set -e; /writer format %[1]s; echo '::once:/writer run %[1]s' >>/etc/inittab
		until [ -s /var/lib/aureole/instance-id ]; do sleep 0.3; done; sync
		setsid /writer run %[1]s </dev/null >/dev/null 2>&1 &`, v.device()))
	w.awaitFlushes(t)
	return w
}

// record checks that each boot has found all that earlier boots ever flush. A flush by an earlier boot after the later
// one has started, which means two writers, breaks the same rule.
func (w *writer) record(report string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	var b writerBoot
	if w.failure != nil {
		return
	}
	if _, err := fmt.Sscan(report, &b.id, &b.found, &b.flushed); err != nil {
		w.failure = fmt.Errorf("the writer says: %s", report)
		return
	}
	at := slices.IndexFunc(w.boots, func(o writerBoot) bool { return o.id == b.id })
	if at < 0 {
		at, w.boots = len(w.boots), append(w.boots, b)
		if at > 0 && b.found < w.boots[at-1].flushed {
			w.failure = fmt.Errorf("%d writes were flushed, but the next boot found %d", w.boots[at-1].flushed, b.found)
		}
	}
	w.boots[at].flushed = max(w.boots[at].flushed, b.flushed)
	if at == len(w.boots)-1 {
		w.flushes++
		w.stall, w.last = max(w.stall, time.Since(w.last)), time.Now()
	} else if found := w.boots[at+1].found; b.flushed > found {
		w.failure = fmt.Errorf("two writers: a former VM flushed write %d, after its successor began at %d",
			b.flushed, found)
	}
}

// progress returns the newest boot and the number of flushes. It ends the test after a violation.
func (w *writer) progress(t testing.TB) (newest writerBoot, flushes int) {
	t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	testutil.Must(t, w.failure)
	if len(w.boots) > 0 {
		newest = w.boots[len(w.boots)-1]
	}
	return newest, w.flushes
}

// awaitFlushes waits for ten more flushes, and returns the boot that has made the last.
func (w *writer) awaitFlushes(t testing.TB) writerBoot {
	t.Helper()
	newest, from := w.progress(t)
	eventually(t, "the guest writes", func() error {
		var now int
		if newest, now = w.progress(t); now < from+10 {
			return fmt.Errorf("it has flushed %d times", now-from)
		}
		return nil
	})
	return newest
}

// longestStall returns the longest time between two flushes since its last call. That includes the writer's own pause
// of 0.1 seconds.
func (w *writer) longestStall() (d time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	d, w.stall = w.stall, 0
	return d
}
