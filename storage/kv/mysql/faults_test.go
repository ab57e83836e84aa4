//go:build vitess

package mysql_test

import (
	"flag"
	"math/rand/v2"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/mysqltest"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/mysql"
)

var (
	faultRounds = flag.Int("faults.rounds", 2, "how often TestVitessFaults causes each fault but the reshard")
	faultsOnly  = flag.String("faults.only", "", "regular expression for the names of the faults")
	faultPause  = flag.Duration("faults.pause", 100*time.Millisecond, "mean pause of a client between operations")
)

const recoveryTimeout = 4 * time.Minute

// faultRun is a Vitess cluster under load.
type faultRun struct {
	*mysqltest.Vitess
	t      *testing.T
	stores []*mysql.Store // stores[0] and stores[1] use only the vtgates 2 and 3; stores[2] uses both
	load   *workload
	ranges []string // the shards of Vitess

	// The targets of the current fault.
	shard         string
	primary, gate int

	replaced int // tablets
}

type fault struct {
	name  string
	cause func(*faultRun)
}

func faults() []fault {
	return []fault{
		{"primary killed", func(r *faultRun) { r.failOver("off", "on", r.primary) }},
		{"primary frozen", func(r *faultRun) { r.failOver("freeze", "thaw", r.primary) }},
		{"primary cut off", func(r *faultRun) { r.failOver("cut", "join", r.primary) }},
		{"primary and vtgate frozen", func(r *faultRun) { r.failOver("freeze", "thaw", r.primary, r.gate) }},
		{"primary and vtgate cut off", func(r *faultRun) { r.failOver("cut", "join", r.primary, r.gate) }},
		{"vtgate killed", func(r *faultRun) {
			r.Run(r.t, "off", r.gate)
			r.progress(r.otherStore(), r.stores[2])
			r.Run(r.t, "on", r.gate)
		}},
		{"planned failover", func(r *faultRun) { r.Run(r.t, "ctl", "PlannedReparentShard", "aureole/"+r.shard) }},
		{"all tablets killed", (*faultRun).killShard},
		{"primary killed and replicas restarted", (*faultRun).crashReplicas},
	}
}

func TestVitessFaults(t *testing.T) {
	random := rand.New(rand.NewPCG(testutil.Seed(t, uint64(flags.Seed)), 0))
	r := &faultRun{Vitess: mysqltest.StartVitess(t), t: t, ranges: []string{"-80", "80-"}}
	fallback := regexp.MustCompile("fallback=[^&]*&")
	for _, url := range []string{
		fallback.ReplaceAllString(r.URLs[0], ""), fallback.ReplaceAllString(r.URLs[1], ""), r.URLs[0],
	} {
		r.stores = append(r.stores, open(t, mysql.Config{URL: url, Cluster: "test"}))
	}
	testutil.Must(t, r.stores[0].Create(t.Context()))
	shards := []kv.Shard{r.shardIn("-80"), r.shardIn("80-")}
	r.load = startWorkload(t, r.stores, shards, *faultPause)
	caused := 0
	defer func() { // also if the cluster has not recovered
		r.load.stop()
		var v verdict
		for _, shard := range shards {
			r.load.judge(t, open(t, mysql.Config{URL: r.URLs[0], Cluster: "test"}), shard, &v)
		}
		t.Logf("%d faults, %d tablets replaced, operations: %+v", caused, r.replaced, v)
	}()
	var plan []fault
	for range *faultRounds {
		plan = append(plan, faults()...)
	}
	random.Shuffle(len(plan), func(i, j int) { plan[i], plan[j] = plan[j], plan[i] })
	r.progress(r.stores...)
	for _, f := range append(plan, fault{"reshard", (*faultRun).reshard}) {
		if !regexp.MustCompile(*faultsOnly).MatchString(f.name) {
			continue
		}
		r.shard, r.gate = r.ranges[random.IntN(len(r.ranges))], 2+random.IntN(2)
		r.primary = r.Primary(t, r.shard)
		t.Logf("%s %s (primary %d, vtgate %d)", time.Now().Format(time.TimeOnly), f.name, r.primary, r.gate)
		caused++
		f.cause(r)
		r.progress(r.stores...)
		r.load.slow.Store(true)
		for _, shard := range r.ranges {
			r.replaced += r.RestoreReplicas(t, shard)
		}
		r.load.slow.Store(false)
		r.progress(r.stores...)
	}
	testutil.Must(t, r.stores[0].Health(t.Context()))
}

// shardIn returns a shard of the store whose rows are in a shard of Vitess.
func (r *faultRun) shardIn(shard string) kv.Shard {
	number := r.Run(r.t, "sql", r.Primary(r.t, shard), "SELECT MAX(shard) FROM vt_aureole.kv")
	return kv.Shard(testutil.MustGet(strconv.Atoi(number))(r.t))
}

// otherStore returns the store that does not use r.gate.
func (r *faultRun) otherStore() *mysql.Store { return r.stores[3-r.gate] }

func (r *faultRun) progress(stores ...*mysql.Store) {
	r.t.Helper()
	if err := r.load.progress(stores...); err != nil {
		r.t.Fatalf("%v; health: %v", err, stores[0].Health(r.t.Context()))
	}
}

// failOver keeps a fault until a new primary has served reads and writes.
func (r *faultRun) failOver(cause, undo string, machines ...any) {
	r.Run(r.t, append([]any{cause}, machines...)...)
	start := time.Now()
	r.progress(r.otherStore())
	r.t.Logf("  served again after %.0f s", time.Since(start).Seconds())
	r.AwaitFailover(r.t, r.shard, r.primary)
	r.progress(r.otherStore(), r.stores[2])
	r.Run(r.t, append([]any{undo}, machines...)...)
}

// stallReplicas lets the replicas acknowledge commits without applying them, until their mysqld is killed.
func (r *faultRun) stallReplicas() [2]int {
	replicas := mysqltest.ReplicasOf(r.primary)
	for _, machine := range replicas {
		r.load.running.Go(func() { _, _ = r.Try("sql", machine, "LOCK TABLES vt_aureole.kv READ; DO SLEEP(60)") })
	}
	r.progress(r.stores...)
	r.progress(r.stores...)
	return replicas
}

func (r *faultRun) killShard() {
	replicas := r.stallReplicas()
	r.Run(r.t, "off", r.primary, replicas[0], replicas[1])
	r.Run(r.t, "on", replicas[0], replicas[1])
	r.Run(r.t, "on", r.primary)
}

// crashReplicas leaves the last commits only in the relay logs of replicas that have restarted. vtorc waits until the
// operator has told the replicas to apply those logs.
func (r *faultRun) crashReplicas() {
	replicas := r.stallReplicas()
	r.Run(r.t, "off", r.primary)
	r.Run(r.t, "crash", replicas[0], replicas[1])
	for _, machine := range replicas {
		testutil.Must(r.t, testutil.Poll(recoveryTimeout, func() error {
			if r.Primary(r.t, r.shard) != r.primary {
				return nil
			}
			time.Sleep(time.Second)
			return errorOf(r.Try("sql", machine, "START REPLICA SQL_THREAD"))
		}))
	}
	r.AwaitFailover(r.t, r.shard, r.primary)
	r.progress(r.stores...)
	r.Run(r.t, "on", r.primary)
}

func (r *faultRun) reshard() { r.ranges = r.Reshard(r.t, r.shard, func() { r.progress(r.stores...) }) }
