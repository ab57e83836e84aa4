package volumemirror_test

import (
	"bytes"
	"flag"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/volumemirror"
)

var rounds = flag.Int("mirror.rounds", testutil.Size(1, 10), "how often each fault strikes each host")

var only = flag.String("mirror.faults", "", "a regular expression that selects the faults")

type fault struct {
	name   string
	strike func(*host) // returns when the fault is over
}

func faults() []fault {
	return slices.DeleteFunc([]fault{
		{"dead disk", func(h *host) { h.loseDisk(func() { h.disk.fault = syscall.EIO }) }},
		{"read-only disk", func(h *host) { h.loseDisk(func() { h.disk.fault = syscall.EROFS }) }},
		{"hung disk", func(h *host) { h.loseDisk(func() { h.disk.hung = true }) }},
		{"slow disk", func(h *host) { h.suspend(false) }},
		{"frozen host", func(h *host) { h.suspend(true) }},
		{"full disk", func(h *host) {
			h.disk.do(func() { h.disk.fault = syscall.ENOSPC })
			time.Sleep(h.someTime())
			h.disk.do(func() { h.disk.fault = 0 })
		}},
		{"killed process", func(h *host) { h.restart(func() {}) }},
		{"power cut", func(h *host) { h.restart(func() { h.disk.losePower(h.random) }) }},
		{"power cut of both hosts", func(h *host) {
			h.crash()
			h.other().restart(func() {
				h.other().disk.losePower(h.random)
				h.disk.losePower(h.random)
				h.start()
			})
		}},
		{"rollback", func(h *host) {
			old := h.disk.snapshot()
			time.Sleep(h.someTime())
			h.settle()
			h.restart(func() { h.disk.restore(old) })
		}},
		{"truncation", func(h *host) {
			h.disk.do(func() { h.disk.names[dataPath].cached.truncate(h.random.Int64N(2) * regionSize) })
			if h.random.IntN(2) == 0 {
				h.restart(func() {})
			}
		}},
		{"partition", func(h *host) {
			h.partition(true)
			h.stayUnreachable(h.someTime())
			h.partition(false)
		}},
		{"connection reset", func(h *host) { h.network.Reset(h.ip) }},
		{"bad sector", (*host).loseSector},
		{"corruption", (*host).corrupt},
	}, func(f fault) bool { return !regexp.MustCompile(*only).MatchString(f.name) })
}

// Each fault strikes the primary and the mirror while a guest writes, and sometimes while it migrates.
func TestAnyOneFaultLosesNoFlushedWrite(t *testing.T) {
	seed := testutil.Seed(t, 0)
	for round := range uint64(*rounds) {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, seed+round)
			var history []string
			defer func() {
				if t.Failed() {
					t.Logf("faults of round %d: %s", round, strings.Join(history, "; "))
				}
			}()
			for _, n := range c.random.Perm(2 * len(faults())) {
				time.Sleep(c.someTime())
				migrates := c.random.IntN(4) == 0
				if migrates {
					c.migrate()
				}
				f, h := faults()[n/2], c.hosts[c.read().primary^n%2]
				history = append(history, fmt.Sprintf("%s (mirror: %t, migration: %t)", f.name, n%2 == 1, migrates))
				f.strike(h)
				c.awaitProgress(2 * time.Minute)
				c.wantEqualCopies()
			}
		})
	}
	t.Logf("%d faults", *rounds*2*len(faults()))
}

// someTime is between nothing and twice the timeouts, and often short.
func (c *cluster) someTime() time.Duration {
	return time.Duration(c.random.Int64N(int64(time.Minute) >> (2 * c.random.IntN(4))))
}

func (c *cluster) awaitProgress(limit time.Duration) {
	c.t.Helper()
	before := c.guest.flushes.Load()
	c.await("the guest's next flushes", limit, func() bool { return c.guest.flushes.Load() > before+writers })
}

// pauseGuest returns once the guest's writes are durable on both hosts.
func (c *cluster) pauseGuest() (set *volumemirror.Set) {
	c.guest.idle.Store(true)
	time.Sleep(3 * time.Second)
	set = c.settle()
	testutil.Must(c.t, set.Flush(c.t.Context()))
	return set
}

// migrate returns before the other host has opened the volume.
func (c *cluster) migrate() {
	c.pauseGuest().Close()
	c.update(func(r *record) { r.promote(true) })
	c.guest.idle.Store(false)
}

func (c *cluster) wantEqualCopies() {
	c.t.Helper()
	c.settle()
	c.pauseGuest()
	defer c.guest.idle.Store(false)
	copies := []map[string]content{c.hosts[0].disk.snapshot(), c.hosts[1].disk.snapshot()}
	for n, files := range copies {
		for path, mine := range files {
			theirs, equal := copies[1-n][path]
			for page := range mine.pages {
				equal = equal && mine.page(page) == theirs.page(page)
			}
			if (!equal || mine.size != theirs.size) && strings.HasPrefix(path, "/volumes") &&
				!strings.HasSuffix(path, ".new") {
				c.t.Fatalf("the copies of %s differ, but are in sync", path)
			}
		}
		c.hosts[n].wantColdPage(1)
	}
}

func (h *host) wantColdPage(version uint64) {
	h.t.Helper()
	if page := h.disk.snapshot()[dataPath].page(coldOffset / pageSize); !bytes.Equal(page[:],
		stamp(coldOffset, version)) {
		h.t.Fatalf("the copy of host %d was overwritten", h.number)
	}
}

func (h *host) restart(meanwhile func()) {
	h.crash()
	meanwhile()
	h.stayUnreachable(h.someTime())
	h.start()
}

// loseDisk ends with a reboot, after which the disk either works again or is new.
func (h *host) loseDisk(fail func()) {
	h.disk.do(fail)
	h.awaitProgress(time.Minute)
	h.restart(func() {
		h.disk.losePower(h.random)
		if h.random.IntN(2) == 0 {
			h.disk.restore(nil)
		}
	})
}

func (h *host) suspend(wholeHost bool) {
	h.disk.do(func() { h.disk.hung = true })
	h.partition(wholeHost)
	if wholeHost {
		h.stayUnreachable(h.someTime())
	} else {
		time.Sleep(h.someTime())
	}
	h.partition(false)
	h.disk.do(func() { h.disk.hung = false })
}

func (h *host) loseSector() {
	set := h.settle()
	h.disk.do(func() { h.disk.names[dataPath].bad[coldOffset/pageSize] = true })
	set.Scrub(h.t.Context(), "", 0) // fails on the primary
	h.await("the repair of a bad sector", time.Minute, func() (ok bool) {
		h.disk.do(func() { ok = len(h.disk.names[dataPath].bad) == 0 })
		return ok
	})
}

// corrupt damages a page that is not being written. Both versions must survive a resynchronization and a scrub.
func (h *host) corrupt() {
	h.settle()
	time.Sleep(4 * volumemirror.CheckInterval) // an earlier repair may have left the page dirty
	h.disk.do(func() { h.disk.names[dataPath].cached.write(stamp(coldOffset, 666), coldOffset) })
	h.hosts[h.random.IntN(2)].restart(func() {})
	if corrupt, err := h.settle().Scrub(h.t.Context(), "", 1<<20); corrupt != 1 || err != nil {
		h.t.Fatalf("the scrub found %d corrupt blocks, with error %v; want 1", corrupt, err)
	}
	h.wantColdPage(666)
	h.other().wantColdPage(1)
	h.keep(h.other())
}

// keep is the operator's choice of a copy.
func (c *cluster) keep(h *host) {
	c.update(func(r *record) {
		r.Epoch++
		r.primary, r.Rebuild, r.InSync = h.number, r.Epoch, false
	})
}
