package main

import (
	"cmp"
	"fmt"
	"os"
	"runtime"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/integration/tier"
)

// overcommit lets a suite that mostly waits run beside one that is CPU-bound. With much more, elections and emulated
// guests miss their timeouts.
const overcommit = 1.25

// machine describes the CPU and memory available to the suites.
type machine struct {
	cores float64
	gib   int
}

func thisMachine() (machine, error) {
	info, err := os.ReadFile("/proc/meminfo")
	if err != nil {
		return machine{}, err
	}
	var kib int
	if _, err := fmt.Sscanf(string(info), "MemTotal: %d kB", &kib); err != nil {
		return machine{}, fmt.Errorf("parse /proc/meminfo: %w", err)
	}
	return machine{cores: float64(runtime.GOMAXPROCS(0)), gib: kib >> 20}, nil
}

// admits reports whether a suite may start beside the running ones. An idle machine admits any suite, so a suite that
// is too large runs alone instead of being skipped.
func (m machine) admits(s tier.Suite, running []tier.Suite) bool {
	cores, gib := s.Cores, s.GiB
	for _, other := range running {
		// Quiet suites depend on timing and run alone. Only one suite at a time may use libvirtd.
		if s.Has(tier.Quiet) || other.Has(tier.Quiet) || s.Has(tier.Libvirt) && other.Has(tier.Libvirt) {
			return false
		}
		cores += other.Cores
		gib += other.GiB
	}
	return len(running) == 0 || cores <= m.cores*overcommit && gib <= m.gib
}

// A queue decides which suite starts next.
type queue interface {
	// next removes and returns a suite that may start beside the running ones, if there is one.
	next(running []tier.Suite) (tier.Suite, bool)
	finished(s tier.Suite, result result)
}

// gateQueue hands out each suite once. A suite that fits may overtake those that do not.
type gateQueue struct {
	machine machine
	waiting []tier.Suite
}

func (q *gateQueue) next(running []tier.Suite) (tier.Suite, bool) {
	for i, s := range q.waiting {
		if q.machine.admits(s, running) {
			q.waiting = slices.Delete(q.waiting, i, i+1)
			return s, true
		}
	}
	return tier.Suite{}, false
}

func (*gateQueue) finished(tier.Suite, result) {}

func without(suites []tier.Suite, s tier.Suite) []tier.Suite {
	return slices.DeleteFunc(suites, func(other tier.Suite) bool { return other == s })
}

// estimate simulates the gate, calls started for each suite, and returns the wall time. While the running suites ask
// for more cores than there are, all of them slow down.
func (m machine) estimate(suites []tier.Suite, started func(tier.Suite, time.Duration)) (now time.Duration) {
	q := gateQueue{m, slices.Clone(suites)}
	var running []tier.Suite
	left := map[tier.Suite]time.Duration{}
	for {
		if s, ok := q.next(running); ok {
			started(s, now)
			running, left[s] = append(running, s), s.Duration()
			continue
		}
		if len(running) == 0 {
			return now
		}
		first := slices.MinFunc(running, func(a, b tier.Suite) int { return cmp.Compare(left[a], left[b]) })
		step, demand := left[first], 0.0
		for _, s := range running {
			left[s] -= step
			demand += s.Cores
		}
		if m.cores > 0 && demand > m.cores {
			step = time.Duration(float64(step) * demand / m.cores)
		}
		now += step
		running = without(running, first)
	}
}
