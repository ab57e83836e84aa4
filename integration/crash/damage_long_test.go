//go:build long

package crash

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

// TestDamageOfOneDeviceIsRepaired damages one of three devices in every way, while the server runs and while it is
// down. Every read stays correct. Afterwards the damaged device alone can serve everything, which proves that it was
// repaired. That needs replicas: the default erasure code needs two devices.
func TestDamageOfOneDeviceIsRepaired(t *testing.T) {
	s := harness.Start(t, harness.Options{Standalone: true, Devices: 3, Replicas: 3})
	makeBucket(t, s)
	l := fill(t, s, 70)
	hurt := s.Data[1]

	check := func(what string, damage func(), wantRepairs bool) {
		t.Helper()
		begin := time.Now()
		stop := l.watch(2)
		damage()
		c := &wire.Client{Target: l.target}
		defer c.Close()
		for range 3 {
			if _, err := l.readAll(c, false); err != nil {
				t.Fatalf("reading all objects (%s): %v", what, err)
			}
		}
		repaired := testutil.MustGet(s.Scrub())(t)
		if passes, err := stop(); err != nil {
			t.Fatalf("%s: after %d passes: %v", what, passes, err)
		}
		again := testutil.MustGet(s.Scrub())(t)
		t.Logf("%s: first scrub %+v, second %+v, %v in all", what, repaired, again,
			time.Since(begin).Round(time.Millisecond))
		if again.Corrupt != 0 || again.Unreadable != 0 || again.Unrepairable != 0 {
			t.Errorf("%s: a second scrub still finds damage: %+v", what, again)
		}
		if copies := int64(3 * blobObjects(l)); again.Copies < copies {
			t.Errorf("%s: %d replicas after repair, want at least %d", what, again.Copies, copies)
		}
		total, _, err := s.SumMetric("aureole_repair_repaired_copies_total")
		testutil.Must(t, err)
		if wantRepairs && total == 0 {
			t.Errorf("%s: nothing was repaired", what)
		}
	}
	check("bits flipped", func() {
		for _, f := range segments(t, hurt) {
			flip(t, f, 40<<10)
		}
	}, true)
	check("files cut short", func() {
		for _, f := range segments(t, hurt) {
			truncate(t, f)
		}
	}, true)
	restart := func(damage func()) {
		t.Helper()
		s.Kill()
		damage()
		testutil.Must(t, s.Start())
	}
	restart(func() {
		for _, f := range segments(t, hurt) {
			testutil.Must(t, os.Remove(f))
		}
	})
	check("files deleted while down", func() {}, true)
	restart(func() {
		for _, f := range segments(t, hurt) {
			flip(t, f, 100<<10)
		}
		testutil.Must(t, os.RemoveAll(filepath.Join(hurt, "blobs", "index")))
	})
	check("bits flipped and index lost while down", func() {}, true)

	// Now the two good devices lose everything.
	restart(func() {
		for _, dir := range []string{s.Data[0], s.Data[2]} {
			for _, f := range segments(t, dir) {
				testutil.Must(t, os.Remove(f))
			}
		}
	})
	c := &wire.Client{Target: l.target}
	defer c.Close()
	if _, err := l.readAll(c, false); err != nil {
		t.Errorf("the repaired device alone: %v", err)
	}
	testutil.MustGet(s.Scrub())(t)
	again := testutil.MustGet(s.Scrub())(t)
	if copies := int64(3 * blobObjects(l)); again.Copies < copies ||
		again.Corrupt+again.Unreadable+again.Unrepairable != 0 {
		t.Errorf("after two of three devices lost everything: %+v, want %d good replicas", again, copies)
	}
}

// TestRangeReadsStayCorrectDuringDamage reads random ranges of large objects while bits flip on one of three devices.
func TestRangeReadsStayCorrectDuringDamage(t *testing.T) {
	eachScheme(t, func(t *testing.T, o harness.Options) {
		o.Devices = 3
		s := harness.Start(t, o)
		makeBucket(t, s)
		target := s.Target()
		bodies := map[string][]byte{}
		w := newWriter(0, 5, target)
		for i := range 12 {
			name := fmt.Sprintf("large/%d", i)
			c := content{exists: true, seed: uint64(i), size: []int{70_000, 1<<20 + 1, 5<<20 + 777, 300_000}[i%4] + i}
			if i%3 == 2 {
				w.keys[name] = &state{}
				var err error
				if c, err = w.multipart(name, c); err != nil {
					t.Fatal(err)
				}
			} else {
				put(t, target, name, c.bytes())
			}
			bodies[name] = c.bytes()
		}
		w.client.Close()
		for round := range 4 {
			for _, f := range segments(t, s.Data[round%3]) {
				flip(t, f, 30<<10)
			}
			var wg sync.WaitGroup
			for k := range 4 {
				wg.Go(func() { randomRanges(t, target, bodies, rand.New(rand.NewPCG(uint64(round), uint64(k)))) })
			}
			wg.Wait()
			if _, err := s.Scrub(); err != nil { // the next round damages another device
				t.Fatal(err)
			}
		}
		if n, _, err := s.SumMetric("aureole_device_corrupt_total"); err != nil || n == 0 {
			t.Errorf("%v damaged blocks were met, %v: the test saw none", n, err)
		}
	})
}
