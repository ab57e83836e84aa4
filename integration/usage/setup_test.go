//go:build long

package usage

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

const (
	day   = 24 * 3600
	march = 1772323200 // 2026-03-01; in the past, so that nothing with a real date expires
	april = march + 31*day
)

// region is three nodes with simulated instances, and the model of their bill.
type region struct {
	*testing.T
	random   *rand.Rand
	dir      string
	now      int64
	nodes    []*harness.Server
	accounts []*account
}

// buildStepped makes the harness run a server with the clocks of testdata/machine.go.
func buildStepped(t *testing.T, dir string) {
	cmd := exec.Command("sh", "-ec", `sed 's/clock.System()/steppedMachine{}/' storage/cluster/clock.go >"$0/clock.go"
		echo "{\"Replace\": {\"storage/cluster/clock.go\": \"$0/clock.go\",
			\"storage/cluster/machine.go\": \"integration/usage/testdata/machine.go\"}}" >"$0/overlay.json"
		CGO_ENABLED=0 go build -trimpath -overlay "$0/overlay.json" -ldflags -s -o "$0/aureole" ./cmd/aureole`, dir)
	cmd.Dir = testutil.MustGet(harness.Root())(t)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("build a server with stepped clocks: %v: %s", err, out)
	}
	t.Setenv("AUREOLE_TEST_BINARY", dir+"/aureole")
}

func newRegion(t *testing.T) *region {
	r := &region{T: t, random: rand.New(rand.NewPCG(testutil.Seed(t, 0), 0)), dir: t.TempDir()}
	buildStepped(t, r.dir)
	r.setTime(march + 5000)
	var database []string // the same for all nodes
	if os.Getenv("AUREOLE_TEST_INDEX") != "" {
		database = harness.IndexStore(t)
	}
	for n := range 3 {
		address := fmt.Sprint("127.0.0.1:", testutil.MustGet(testutil.FreePort())(t))
		o := harness.Options{
			Standalone: true, Env: []string{"TEST_TIME=" + r.dir + "/time", "AUREOLE_CLUSTER_ADDRESS=" + address},
			Args: []string{"--hypervisor", "test", "--node-name", fmt.Sprint("n", n), "--host-lease", "20s"},
		}
		o.Env = append(o.Env, database...)
		if n > 0 {
			o.Env = append(o.Env, "AUREOLE_JOIN="+testutil.MustGet(r.nodes[0].Token())(t))
		}
		r.nodes = append(r.nodes, harness.Start(t, o))
	}
	r.settled()
	return r
}

func (r *region) setTime(now int64) {
	r.now = now
	testutil.Must(r, os.WriteFile(r.dir+"/next", binary.BigEndian.AppendUint64(nil, uint64(now)), 0o600))
	testutil.Must(r, os.Rename(r.dir+"/next", r.dir+"/time"))
}

func (r *region) settled() harness.Cluster {
	return testutil.MustGet(r.node().ClusterWhen(4*time.Minute, harness.Cluster.Settled))(r)
}

func (r *region) running() []*harness.Server {
	return slices.DeleteFunc(slices.Clone(r.nodes), func(s *harness.Server) bool { return !s.Running() })
}

// node returns any node that runs. The choice leaves the sequence of the seed alone.
func (r *region) node() *harness.Server { return r.running()[rand.IntN(len(r.running()))] }

func (r *region) cli(out any, args ...string) {
	r.Helper()
	text := testutil.MustGet(r.node().CLI(args...))(r)
	if out != nil {
		testutil.Must(r, json.Unmarshal([]byte(text), out))
	}
}

// do makes a call with a key, at any node.
func (r *region) do(key, secret string, call tenant.Call) tenant.Body {
	r.Helper()
	c := tenant.Client{Target: r.node().Target()}
	defer c.Close()
	c.Target.Access, c.Target.Secret = key, secret
	return testutil.MustGet(c.Do(call))(r)
}

func (r *region) asOperator(call tenant.Call) tenant.Body {
	r.Helper()
	return r.do(r.nodes[0].AccessKey, r.nodes[0].SecretKey, call)
}
