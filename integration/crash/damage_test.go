package crash

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

// segments returns the segment files of a data directory.
func segments(t *testing.T, dir string) []string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "blobs", "segments", "*.seg"))
	if err != nil || len(files) == 0 {
		t.Fatalf("no segments below %s: %v", dir, err)
	}
	return files
}

// flip changes one bit in every few kilobytes of a file. Like a failing disk, it leaves the existing pages of the page
// cache unchanged, because a socket may still refer to pages that the server has verified.
func flip(t *testing.T, file string, every int64) {
	t.Helper()
	f := testutil.MustGet(os.OpenFile(file, os.O_RDWR|syscall.O_DIRECT, 0))(t)
	defer f.Close()
	info := testutil.MustGet(f.Stat())(t)
	const size = 4096 // segments have whole pages
	page := testutil.MustGet(syscall.Mmap(-1, 0, size, syscall.PROT_READ|syscall.PROT_WRITE,
		syscall.MAP_ANON|syscall.MAP_PRIVATE))(t)
	defer syscall.Munmap(page)
	rng := rand.New(rand.NewPCG(3, uint64(info.Size())))
	for at := rng.Int64N(every); at < info.Size()&^(size-1); at += every/2 + rng.Int64N(every) {
		testutil.MustGet(f.ReadAt(page, at&^(size-1)))(t)
		page[at%size] ^= 1 << rng.IntN(8)
		testutil.MustGet(f.WriteAt(page, at&^(size-1)))(t)
	}
}

func truncate(t *testing.T, file string) {
	t.Helper()
	info, err := os.Stat(file)
	if err == nil {
		err = os.Truncate(file, info.Size()/5)
	}
	testutil.Must(t, err)
}

// blobObjects counts the objects that cannot be inline.
func blobObjects(l *library) int {
	n := 0
	for _, c := range l.bodies {
		if c.size > 64<<10 {
			n++
		}
	}
	return n
}

// TestDamageOfTheOnlyDeviceIsNeverServed damages data that has no other replica. Reads are correct or refused, and the
// damage is counted.
func TestDamageOfTheOnlyDeviceIsNeverServed(t *testing.T) {
	s := harness.Start(t, harness.Options{Standalone: true, Args: []string{harness.NoJournal}})
	makeBucket(t, s)
	l := fill(t, s, 70)
	c := &wire.Client{Target: l.target}
	defer c.Close()
	for _, f := range segments(t, s.Data[0]) {
		flip(t, f, 300<<10)
	}
	read := func(when string) {
		t.Helper()
		o, err := l.readAll(c, true)
		if err != nil {
			t.Fatalf("reading all objects (%s): %v", when, err)
		}
		t.Logf("%s: %d reads right, %d refused", when, o.right, o.refused)
		if o.refused == 0 || o.right == 0 {
			t.Errorf("%s: %d reads right, %d refused: want some of both", when, o.right, o.refused)
		}
	}
	read("damaged")
	found := testutil.MustGet(s.Scrub())(t)
	if found.Unrepairable == 0 || found.Repaired != 0 {
		t.Errorf("scrub says %+v, want replicas that cannot be repaired", found)
	}
	for _, name := range []string{"aureole_device_corrupt_total", "aureole_repair_lost_copies"} {
		if n, _, err := s.SumMetric(name); err != nil || n == 0 {
			t.Errorf("metric %s = %v, %v; want the damage counted", name, n, err)
		}
	}
	read("after a scrub")
	s.Kill()
	testutil.Must(t, s.Start())
	read("after a restart")
	// Damaged objects can still be deleted and written again.
	for _, name := range l.names {
		if reply, err := c.Do(&wire.Request{Method: "DELETE", Path: path(name)}); err != nil || reply.Status != 204 {
			t.Fatalf("DELETE %s: %v %v", name, reply, err)
		}
		if reply, err := c.Do(&wire.Request{
			Method: "PUT", Path: path(name), Body: l.bodies[name].bytes(),
		}); err != nil || reply.Status != 200 {
			t.Fatalf("PUT %s: %v %v", name, reply, err)
		}
		b := l.bodies[name]
		b.parts = nil
		l.bodies[name] = b
	}
	if _, err := l.readAll(c, false); err != nil {
		t.Error(err)
	}
}
