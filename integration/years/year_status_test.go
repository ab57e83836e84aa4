//go:build year

package years

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

// symptoms has, for each kind of request to each node, the time since which no such request has succeeded.
type symptoms struct {
	since  sync.Map
	failed sync.Map // when the last request that has failed was begun
}

// observe makes a valid request.
func (s *symptoms) observe(kind string, request func() error) error {
	began := time.Now()
	s.since.LoadOrStore(kind, began)
	err := request()
	if err == nil {
		s.since.Delete(kind)
	} else {
		s.failed.Store(kind, began)
	}
	return err
}

// persisting is like lasting, but waits for the next requests. A fault may have ended since the last request.
func (s *symptoms) persisting(before time.Time) []string {
	for now := time.Now(); ; time.Sleep(50 * time.Millisecond) {
		kinds := s.lasting(before)
		again := slices.ContainsFunc(kinds, func(kind string) bool {
			began, ok := s.failed.Load(kind)
			return ok && began.(time.Time).After(now)
		})
		if again || len(kinds) == 0 || time.Since(now) > 5*time.Second {
			return kinds
		}
	}
}

// lasting returns the kinds of requests that have failed or hung since before a time.
func (s *symptoms) lasting(before time.Time) (kinds []string) {
	for kind, since := range s.since.Range {
		if since.(time.Time).Before(before) {
			kinds = append(kinds, kind.(string))
		}
	}
	return kinds
}

// probe writes and reads through a node, with a client for each.
func (y *year) probe(ctx context.Context, n *node) {
	var clients sync.WaitGroup
	defer clients.Wait()
	every := func(r wire.Request) {
		try := func() {
			_ = y.symptoms.observe(r.Method+" "+r.Path, func() error { _, err := n.do(new(r)); return err })
		}
		try()
		clients.Go(func() {
			for testutil.Sleep(ctx, 2*time.Second) {
				try()
			}
		})
	}
	for _, size := range []int{100, 100 << 10, 600 << 10} {
		path := fmt.Sprint("/data/probe/", n.name, "/", size)
		every(wire.Request{Method: "PUT", Path: path, Body: body(size, size)})
		every(wire.Request{Method: "GET", Path: path})
	}
}

// faults returns the problems without the early warning, which is true at the peaks and explains no failed request.
func (s status) faults() []problem {
	return slices.DeleteFunc(slices.Clone(s.Attention), func(p problem) bool { return p.Kind == "nearly_full" })
}

// checkStatus requires every running node to name a problem whenever requests have failed or hung for 30 s.
func (y *year) checkStatus(ctx context.Context) {
	compared := 0
	for testutil.Sleep(ctx, time.Second) {
		for _, n := range y.nodes {
			limit, pid := time.Now().Add(-30*time.Second), n.PID()
			if len(y.symptoms.lasting(limit)) == 0 || !n.Running() || y.starting.Load() == n {
				continue
			}
			s, err := n.status()
			compared++
			if len(s.faults()) > 0 {
				continue
			}
			if failing := y.symptoms.persisting(limit); len(failing) > 0 && n.PID() == pid && n.Running() {
				y.logf("%v have failed for 30 s, but the status of %s names no problem (%v)", failing, n.name, err)
				y.t.Fail()
			}
		}
	}
	y.logf("the status was compared with failing requests %d times", compared)
	if compared == 0 && *onlySome == "" {
		y.t.Error("no fault has made requests fail")
	}
}

// recover is the operator after a fault has ended: he waits, and runs what the status names for a disk that works or a
// clock that is right. All nodes must become calm, and all requests must succeed.
func (y *year) recover() {
	remedy := regexp.MustCompile(`aureole (ring activate \d+|admin confirm-clock)`)
	began, acted := time.Now(), time.Now()
	for i := 0; i < len(y.nodes); {
		s, err := y.nodes[i].status()
		failing := y.symptoms.lasting(began)
		if t := s.Redundancy.Tolerates; err == nil && len(s.faults())+len(failing) == 0 && t != nil && *t > 0 {
			y.fits.Store(int64(float64(s.Capacity.UsableBytes) / s.expansion()))
			if i++; i == len(y.nodes) {
				y.logf("calm after %.0f s, with %d %% used", time.Since(began).Seconds(),
					100*s.Capacity.UsedBytes/s.Capacity.UsableBytes)
			}
			continue
		}
		if time.Since(began) > waitTimeout {
			y.t.Fatalf("%s is not calm: %+v, %v; failing: %v", y.nodes[i].name, s, err, failing)
		}
		time.Sleep(2 * time.Second)
		if time.Since(acted) < 15*time.Second {
			continue
		}
		acted = time.Now()
		for _, p := range s.faults() {
			y.logf("  %.200s", p.What)
			if command := remedy.FindStringSubmatch(p.Fix); command != nil {
				on := slices.IndexFunc(y.nodes, func(n *node) bool { return strings.Contains(p.What, n.dir) })
				_, err := y.nodes[max(on, 0)].CLI(strings.Fields(command[1])...)
				y.logf("  the operator runs %s: %v", command[0], err)
			}
		}
	}
}
