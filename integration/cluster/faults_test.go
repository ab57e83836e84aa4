//go:build long

package cluster

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

var (
	rounds    = flag.Int("faults.rounds", 0, "rounds of a history; 0 means one for each kind of fault")
	histories = flag.Int("faults.histories", 1,
		"histories of TestFaults, each with a new cluster and the next seed; see -test.parallel")
	overlap = flag.Bool("faults.overlap", false,
		"let the network or the clocks fail before, during and after each other fault")
	only     = flag.String("faults.only", "", "pattern of the kinds of faults that the rounds have")
	reads    = flag.Int("faults.reads", 0, "further reads of a client before each request")
	seed     = flag.Uint64("faults.seed", 0, "seed for the order, the victims and the lengths of faults; 0 draws one")
	pause    = flag.Duration("faults.pause", 20*time.Millisecond, "pause of a client between two requests")
	previous = flag.String("upgrade.from", "",
		"binary of the version with which TestUpgrade begins; if empty, what setup.sh has built")
)

// A fault affects all[0], or all nodes. It calls last while the fault is in effect.
type fault struct {
	name string
	run  func(t *testing.T, all []*node, last func())
}

func faults() []fault {
	return []fault{
		{"kill -9", func(t *testing.T, all []*node, last func()) {
			all[0].Kill()
			last()
			testutil.Must(t, all[0].Launch())
		}},
		{"kill -9 of all", func(t *testing.T, all []*node, _ func()) {
			for _, m := range all {
				testutil.Must(t, m.Signal(syscall.SIGSTOP))
			}
			for _, m := range all {
				m.Kill()
				testutil.Must(t, m.Launch())
			}
		}},
		{"restart", func(t *testing.T, all []*node, _ func()) {
			testutil.Must(t, all[0].Stop(t.Context()))
			testutil.Must(t, all[0].Launch())
		}},
		{"frozen", func(t *testing.T, all []*node, last func()) {
			testutil.Must(t, all[0].Signal(syscall.SIGSTOP))
			last()
			testutil.Must(t, all[0].Signal(syscall.SIGCONT))
		}},
		{"full disk", func(t *testing.T, all []*node, last func()) {
			free := all[0].fillDisk()
			last()
			free()
			all[0].Kill() // a device whose index could not be written needs a restart
			testutil.Must(t, all[0].Launch())
		}},
		{"node lost and replaced", func(t *testing.T, all []*node, _ func()) {
			all[0].wipe()
			replaceFirst(all)
			all[1].settle()
		}},
	}
}

func networkFaults() []fault {
	return []fault{
		{"alone", func(_ *testing.T, all []*node, last func()) { split(all[:1], all[1:]); last() }},
		{"one way of one link", func(_ *testing.T, all []*node, last func()) {
			all[0].dropPacketsFrom(all[1])
			last()
		}},
		{"flapping", func(_ *testing.T, all []*node, _ func()) {
			for _, m := range all {
				m.dropPacketsFrom(all...)
				time.Sleep(700 * time.Millisecond)
				m.dropPacketsFrom()
			}
		}},
	}
}

func split(these, those []*node) {
	for _, m := range these {
		m.dropPacketsFrom(those...)
	}
	for _, m := range those {
		m.dropPacketsFrom(these...)
	}
}

func heal(all []*node) { split(all, nil) }

// nemesis chooses faults and their victims, and counts them.
type nemesis struct {
	*rand.Rand
	t        *testing.T
	kinds    []fault       // the main faults of the rounds
	beside   []fault       // faults that overlap with the main faults
	overlaps testutil.Deck // chooses among beside
	injected map[string]int
	nodes    int
	rounds   int
	promises *promises // nil unless the history has second faults
}

func newNemesis(t *testing.T, seed uint64, nodes int, second bool) *nemesis {
	n := &nemesis{
		Rand: rand.New(rand.NewPCG(seed, 0)), t: t, kinds: faults(), beside: networkFaults(),
		injected: map[string]int{}, nodes: nodes,
	}
	if second {
		n.kinds, n.promises = append(n.kinds, secondFaults()...), &promises{Rand: n.Rand, t: t}
	}
	if *more {
		n.kinds, n.beside = append(n.kinds, moreFaults()...), append(n.beside, moreOverlapping()...)
	}
	if *power {
		n.kinds = append(n.kinds, powerFaults()...)
	}
	if !*overlap {
		n.kinds = append(n.kinds, n.beside...)
	}
	n.kinds = slices.DeleteFunc(n.kinds, func(f fault) bool { return !regexp.MustCompile(*only).MatchString(f.name) })
	n.rounds = cmp.Or(*rounds, len(n.kinds))
	return n
}

// checkCoverage fails unless every kind of fault has occurred. Only flags that ask for fewer kinds turn it off.
func (n *nemesis) checkCoverage() {
	if n.t.Failed() || n.rounds < len(n.kinds) || *only != "" {
		return
	}
	want := n.kinds
	if *overlap {
		want = slices.Concat(want, n.beside)
	}
	for _, f := range want {
		if n.injected[f.name] == 0 {
			n.t.Errorf("the fault %q did not occur in %d rounds", f.name, n.rounds)
		}
	}
}

func (n *nemesis) strike(f fault, all []*node, last func()) {
	n.Shuffle(len(all), reflect.Swapper(all))
	n.t.Logf("%s %s: %s", time.Now().Format("15:04:05.000"), f.name, all[0].name)
	n.injected[f.name]++
	f.run(n.t, all, last)
	heal(all)
}

func (n *nemesis) sleep(least, most time.Duration) {
	time.Sleep(least + time.Duration(n.Int64N(int64(most-least))))
}

func (n *nemesis) round(round int, all []*node) {
	if round%len(n.kinds) == 0 {
		n.Shuffle(len(n.kinds), reflect.Swapper(n.kinds))
	}
	f := n.kinds[round%len(n.kinds)]
	if !*overlap {
		n.strike(f, all, func() {
			n.sleep(500*time.Millisecond, 3*time.Second)
			n.promises.checkDuringFault(all)
		})
		return
	}
	other := func() {
		n.sleep(0, 400*time.Millisecond)
		n.strike(n.beside[n.overlaps.Draw(n.Rand, len(n.beside))], slices.Clone(all), func() {
			n.sleep(300*time.Millisecond, 1300*time.Millisecond)
		})
	}
	other() // so that f hits nodes that are behind
	n.strike(f, all, func() { other(); n.promises.checkDuringFault(all) })
	other()
}

// TestFaults runs clients on all nodes under one fault after the other. Every key must be linearizable, listings
// included, every acknowledged version must exist in the end, and the only error that a fault may cause is 503.
func TestFaults(t *testing.T) {
	if *more {
		harness.UseShiftedClocks(t)
		t.Setenv("AUREOLE_HYPERVISOR", "test")
	}
	first := testutil.Seed(t, *seed)
	for seed := first; seed < first+uint64(*histories); seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			runHistory(t, newNemesis(t, seed, *nodes, *second))
		})
	}
}

func runHistory(t *testing.T, n *nemesis) {
	image := ""
	args := []string{"--repair-share", "100"} // the clients never rest, and repairs should race with them
	if n.promises != nil {
		args = append(args, "--device-timeout", "8s")
	}
	a := alone(t, args...)
	all := []*node{a}
	for len(all) < n.nodes {
		all = append(all, a.addLike(a))
	}
	a.settle()
	if *more {
		image = a.importImage()
	}
	h := newHistory(t, a)
	computeOnly := a.add("--compute-only") // faults do not hit this node, but they hit the nodes that it uses
	n.promises.begin(h, a)
	var clients sync.WaitGroup
	defer clients.Wait()
	for round := 0; round < n.rounds && !t.Failed(); round++ {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		for _, m := range append(slices.Repeat(all, 3), computeOnly, computeOnly) {
			c := h.client(m)
			clients.Go(func() { c.run(ctx, round) })
		}
		for _, m := range append(slices.Clip(all), computeOnly) {
			to := m.target()
			if *more {
				clients.Go(func() { h.launch(ctx, to, image, round) })
			}
		}
		time.Sleep(300 * time.Millisecond)
		n.round(round, all)
		n.promises.check(all) // while nodes are starting and catching up
		for _, m := range all {
			testutil.Must(t, m.WaitReady())
		}
		time.Sleep(300 * time.Millisecond)
		stop()
		n.promises.awaitRecovery(all)
	}
	clients.Wait()
	all[0].settle()
	if *more {
		jumpClocks(all, 600)
		completeAfter(t, all[0], all[1])
	}
	all[0].Kill() // so it is not enough that one node has everything
	h.verify(all[1])
	if *more {
		h.verifyInstances(all[1])
	}
	t.Logf("%d responses, %d writes acknowledged, %d with an unknown outcome, %d operations verified, %d versions; "+
		"faults: %v",
		h.responses.Load(), h.written.Load(), h.unknown.Load(), h.operations, len(h.versions), n.injected)
	n.promises.end()
	n.checkCoverage()
	if len(h.versions) == 0 {
		t.Error("no version was written")
	}
}

// TestUpgrade stops all nodes of an older program while clients write, and starts them with this one. The older program
// must then refuse all that this one has written.
func TestUpgrade(t *testing.T) {
	const binary = "AUREOLE_TEST_BINARY"
	this := os.Getenv(binary)
	before := *previous
	if before == "" {
		before = harness.Tool(t, "aureole-previous")
	}
	t.Setenv(binary, before)
	a, b, c := three(t)
	h, all := newHistory(t, a), []*node{a, b, c}
	ctx, stop := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()
	for _, m := range all {
		c := h.client(m)
		clients.Go(func() { c.run(ctx, 0) })
	}
	a.fill(0, 28)
	oldBackup, newBackup := t.TempDir(), t.TempDir()
	a.cli("backup", oldBackup, "--keys", "clear")
	for _, m := range all {
		m.Kill()
	}
	stop()
	clients.Wait()
	t.Setenv(binary, this)
	var starting errgroup.Group // no node is ready without a majority
	for _, m := range all {
		starting.Go(func() error { return m.serve() })
	}
	testutil.Must(t, starting.Wait())
	b.fill(28, 35)
	a.cli("backup", newBackup, "--keys", "clear")

	restored := newNode(t)
	sh(t, `"$1" restore "$2" --data "$3"`, this, oldBackup, restored.disk)
	testutil.Must(t, restored.serve())
	restored.check(28)
	restored.Kill()
	token := a.token()
	c.Kill()
	for _, refusal := range [][]string{
		{"newer version", "serve", "--data", c.disk},
		{"newer version", "serve", "--data", restored.disk},
		{"has format", "restore", newBackup, "--data", t.TempDir()},
		{"join:", "serve", "--data", t.TempDir(), "--join", token},
	} {
		limited, cancel := context.WithTimeout(t.Context(), waitTimeout)
		out, err := exec.CommandContext(limited, before, refusal[1:]...).CombinedOutput()
		cancel()
		if err == nil || !strings.Contains(string(out), refusal[0]) {
			t.Errorf("the older program printed %q for %v, want a failure with %q", out, refusal[1:4], refusal[0])
		}
	}
	testutil.Must(t, c.Start())
	a.settleWith("2+1", 1)
	b.rotateMasterKey()
	c.add().check(35)
	h.verify(a)
	t.Logf("%d responses, %d writes with an unknown outcome", h.responses.Load(), h.unknown.Load())
}
