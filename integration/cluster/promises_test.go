//go:build long

package cluster

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

// detection is how long a fault may go unnoticed, as docs/reference/cluster.md says: the timeout of a ping, or the
// interval at which free space is measured.
const detection = 3 * time.Second

// promises compares what "aureole cluster status" promises with what happens. The methods of nil do nothing.
type promises struct {
	*rand.Rand
	t *testing.T
	h *history

	objects  int                // in the bucket of node.fill
	read     map[[2]string]bool // acknowledged versions that were read while nodes were stopped
	verified [3]int             // steps, by the number of nodes that the status has promised
}

func (p *promises) begin(h *history, m *node) {
	if p != nil {
		p.h, p.objects, p.read = h, 7, map[[2]string]bool{}
		m.fill(0, p.objects)
	}
}

func (p *promises) checkDuringFault(all []*node) {
	if p != nil {
		time.Sleep(detection)
		p.check(all)
	}
}

// check asks every node that can respond. If any says that some nodes may fail, check kills that many of the nodes on
// which the status relies, and requires that the others read and write. Then it starts the killed nodes again.
func (p *promises) check(all []*node) {
	if p == nil {
		return
	}
	var boldest harness.Cluster
	for _, m := range all {
		if !m.Running() || m.frozen() {
			continue
		}
		c, err := m.ClusterWhen(0, func(harness.Cluster) bool { return true })
		if err != nil { // the node is starting
			continue
		}
		if c.Tolerates >= boldest.Tolerates {
			boldest = c
		}
		for _, problem := range c.Problems {
			if problem.Fix == "" && problem.Kind != "process" && problem.Kind != "other" {
				p.t.Errorf("the status of %s names no remedy for %q", m.name, problem.What)
			}
		}
	}
	p.verified[boldest.Tolerates]++
	p.t.Logf("    %q %.300v", boldest.Summary, fmt.Sprint(boldest.Problems))
	if boldest.Tolerates == 0 {
		return
	}
	var relied []*node
	for _, s := range boldest.Nodes {
		if i := slices.IndexFunc(all, func(m *node) bool { return m.name == s.Name }); i >= 0 && s.Up &&
			s.Failure == "" {
			relied = append(relied, all[i])
		}
	}
	if len(relied) <= boldest.Tolerates {
		p.t.Fatalf("false promise: the status relies on %d nodes, and says %+v", len(relied), boldest)
	}
	p.Shuffle(len(relied), reflect.Swapper(relied))
	killed, survivor := relied[:boldest.Tolerates], relied[boldest.Tolerates]
	for _, m := range killed {
		m.Kill()
	}
	kept := false
	defer func() {
		if !kept {
			p.t.Errorf("false promise: %s does not serve without %d more nodes, beginning with %s; the status was %+v",
				survivor.name, len(killed), killed[0].name, boldest)
		}
	}()
	p.requireService(survivor)
	kept = true
	for _, m := range killed {
		testutil.Must(p.t, m.Launch())
	}
}

// requireService fails the test unless a node reads all shards, writes bodies of all kinds, and has everything that was
// acknowledged since the last call.
func (p *promises) requireService(m *node) {
	testutil.EventuallySucceeds(p.t, m.name+" is ready", func() error {
		r, err := http.Get(m.Endpoint + "/_aureole/ready")
		if err != nil {
			return err
		}
		r.Body.Close()
		if r.StatusCode != http.StatusOK {
			return fmt.Errorf("the endpoint's readiness is %s", r.Status)
		}
		return nil
	})
	m.fill(p.objects, p.objects+3)
	p.objects += 3
	m.check(p.objects)
	p.h.mu.Lock()
	versions := maps.Clone(p.h.versions)
	p.h.mu.Unlock()
	for version := range versions {
		if !p.read[version] {
			m.want(200, wire.Request{Method: "GET", Path: version[0], Query: "versionId=" + version[1]})
			p.read[version] = true
		}
	}
}

// awaitRecovery requires that the cluster gets back, without a command, to the promise that its size allows.
func (p *promises) awaitRecovery(all []*node) {
	if p == nil {
		return
	}
	_, err := all[0].ClusterWhen(waitTimeout, func(c harness.Cluster) bool {
		return c.Healthy() && c.Tolerates == min(2, (len(all)-1)/2)
	})
	testutil.Must(p.t, err)
	if p.IntN(3) == 0 {
		p.check(all)
		for _, m := range all {
			testutil.Must(p.t, m.WaitReady())
		}
	}
}

func (p *promises) end() {
	if p != nil {
		p.t.Logf("promises: %d of no node, %d of one node and %d of two nodes; none false", p.verified[0],
			p.verified[1], p.verified[2])
	}
}

// frozen reports whether the process was stopped by a signal.
func (m *node) frozen() bool {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", m.PID()))
	return bytes.Contains(status, []byte("stop"))
}
