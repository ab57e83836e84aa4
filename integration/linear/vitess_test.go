//go:build vitess

package linear

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/mysqltest"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

// Two nodes keep their index in Vitess. The first node prefers the vtgate on machine 2, which some faults include.
// Each fault hits the shard of the bucket, and has a history of its own.
func TestVitessFaultsThroughS3(t *testing.T) {
	v := mysqltest.StartVitess(t)
	_, targets := startOnVitess(t, v)
	for _, path := range []string{"/" + bucket, "/" + bucket + "/marker"} {
		if reply, err := targets[0].Do(&wire.Request{Method: "PUT", Path: path}); err != nil || reply.Status != 200 {
			t.Fatalf("PUT %s: %v %v", path, reply, err)
		}
	}
	var shard string
	for _, s := range []string{"-80", "80-"} {
		if v.Run(t, "sql", v.Primary(t, s), "SELECT COUNT(*) FROM vt_aureole.kv WHERE k LIKE '%marker%'") != "0" {
			shard = s
		}
	}
	for _, f := range []struct {
		name, cause, undo string
		primary, gate     bool
	}{
		{"primary and vtgate cut off", "cut", "join", true, true},
		{"primary and vtgate frozen", "freeze", "thaw", true, true},
		{"primary killed", "off", "on", true, false},
		{"vtgate killed", "off", "on", false, true},
	} {
		t.Run(f.name, func(t *testing.T) {
			primary, machines := v.Primary(t, shard), []any{}
			if f.primary {
				machines = append(machines, primary)
			}
			if f.gate {
				machines = append(machines, 2)
			}
			checkDuring(t, targets, func(progress func()) {
				v.Run(t, append([]any{f.cause}, machines...)...)
				if f.primary {
					v.AwaitFailover(t, shard, primary)
				}
				progress()
				v.Run(t, append([]any{f.undo}, machines...)...)
			})
			v.RestoreReplicas(t, shard)
		})
	}
	t.Run("reshard", func(t *testing.T) {
		checkDuring(t, targets, func(progress func()) { v.Reshard(t, shard, progress) })
	})
}

// startOnVitess starts a cluster with a node for each vtgate.
func startOnVitess(t *testing.T, v *mysqltest.Vitess) (first *harness.Server, targets []wire.Target) {
	env := []string{"AUREOLE_CLUSTER_ADDRESS=127.0.0.1:0", "AUREOLE_ELECTION_TIMEOUT=2s"}
	for _, url := range v.URLs {
		s := harness.Start(t, harness.Options{Standalone: true,
			Env: append([]string{"AUREOLE_INDEX_STORE=" + url}, env...)})
		if first == nil {
			first, env = s, append(env, "AUREOLE_JOIN="+testutil.MustGet(s.Token())(t))
		}
		targets = append(targets,
			wire.Target{Endpoint: s.Endpoint, Access: first.AccessKey, Secret: first.SecretKey, Region: s.Region})
	}
	return first, targets
}

// checkDuring checks a history of new keys around a fault. progress waits for more responses from every target.
func checkDuring(t *testing.T, targets []wire.Target, fault func(progress func())) {
	r, seed := &recorder{start: time.Now()}, testutil.Seed(t, *seedArg)
	var keys []string
	for i := range 4 {
		keys = append(keys, fmt.Sprint(r.start.UnixNano(), "-", i))
	}
	responses := make([]atomic.Int64, len(targets))
	var stop atomic.Bool
	var wg sync.WaitGroup
	defer func() {
		stop.Store(true)
		wg.Wait()
		check(t, r.history)
	}()
	for i := range 5 * len(targets) {
		c, reader := newClient(r, targets[i%len(targets)], keys, seed), i < 2*len(targets)
		c.allow503 = true
		wg.Go(func() {
			defer c.http.Close()
			for err := error(nil); !stop.Load(); time.Sleep(50 * time.Millisecond) {
				// Each write without a response doubles the checker's work, so a client reads until service is back.
				c.readOnly = reader || err != nil
				if err = c.step(); err == nil {
					responses[i%len(targets)].Add(1)
				} else if !errors.Is(err, errLost) {
					t.Error(err)
					return
				}
			}
		})
	}
	progress := func() {
		for i := range responses {
			goal := responses[i].Load() + 150
			testutil.Must(t, testutil.Poll(4*time.Minute, func() error {
				if responses[i].Load() < goal {
					return fmt.Errorf("node %d does not serve", i+1)
				}
				return nil
			}))
		}
	}
	progress()
	fault(progress)
	progress()
}
