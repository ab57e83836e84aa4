package mysqltest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// await is like testutil.EventuallySucceeds for checks that start processes.
func await(t testing.TB, try func() error) {
	t.Helper()
	testutil.Must(t, testutil.Poll(4*time.Minute, func() error {
		err := try()
		if err != nil {
			time.Sleep(time.Second)
		}
		return err
	}))
}

// ReplicasOf returns the other two machines of a primary's shard.
func ReplicasOf(primary int) [2]int {
	// The tablets of shard N run on machines N1, N2 and N3.
	first := primary/10*10 + 1
	return [2]int{first + (primary-first+1)%3, first + (primary-first+2)%3}
}

// AwaitFailover waits until a shard has another primary than the machine old.
func (v *Vitess) AwaitFailover(t testing.TB, shard string, old int) {
	t.Helper()
	await(t, func() error {
		if v.Primary(t, shard) == old {
			return fmt.Errorf("machine %d is still the primary", old)
		}
		return nil
	})
}

// RestoreReplicas waits until a shard has two current replicas, and returns how many tablets it had to replace. Vitess
// leaves a former primary to the operator if that primary has commits that no replica has acknowledged: either the
// commits still wait, which blocks the demotion, or they have become errant GTIDs.
func (v *Vitess) RestoreReplicas(t testing.TB, shard string) (replaced int) {
	t.Helper()
	status := func(machine int, name string) string {
		_, value, _ := strings.Cut(v.Run(t, "sql", machine, "SHOW STATUS LIKE 'Rpl_semi_sync_"+name+"'"), "\t")
		return value
	}
	await(t, func() error {
		primary := v.Primary(t, shard)
		for _, machine := range ReplicasOf(primary) {
			// Replace a tablet that has commits which await an acknowledgment, or which the primary lacks.
			if status(machine, "source_wait_sessions") != "0" || !v.includes(t, primary, machine) {
				if v.Primary(t, shard) != primary || status(primary, "source_clients") == "0" {
					return fmt.Errorf("machine %d is not an established primary", primary)
				}
				replaced++
				v.Run(t, "replace", machine)
			}
			if status(machine, "replica_status") != "ON" || !v.includes(t, machine, primary) {
				return fmt.Errorf("machine %d does not follow machine %d", machine, primary)
			}
		}
		return nil
	})
	return replaced
}

// includes reports whether a machine gets all present commits of another machine within two seconds.
func (v *Vitess) includes(t testing.TB, machine, other int) bool {
	commits := v.Run(t, "sql", other, "SELECT @@gtid_executed")
	return v.Run(t, "sql", machine, "SELECT WAIT_FOR_EXECUTED_GTID_SET('"+commits+"', 2)") == "0"
}

// Reshard splits the shard "-80" or "80-" and returns the new shards. It moves the traffic to the new shards, back, and
// to the new shards again, calls switched after each move, and turns the old tablets off. A cluster can be resharded
// once.
func (v *Vitess) Reshard(t testing.TB, shard string, switched func()) []string {
	t.Helper()
	halves := map[string][]string{"-80": {"-40", "40-80"}, "80-": {"80-c0", "c0-"}}[shard]
	for i, half := range halves {
		v.Run(t, "add-shard", 3+i, half)
	}
	workflow := func(args ...any) error {
		_, err := v.Try(append([]any{"ctl", "Reshard", "--workflow=split", "--target-keyspace=aureole"}, args...)...)
		return err
	}
	old := v.Primary(t, shard)
	testutil.Must(t, workflow("create", "--source-shards="+shard, "--target-shards="+strings.Join(halves, ",")))
	for _, step := range []string{"SwitchTraffic", "ReverseTraffic", "SwitchTraffic"} {
		await(t, func() error { return workflow(step, "--dry-run") }) // refused until the copy has caught up
		testutil.Must(t, workflow(step))
		switched()
	}
	testutil.Must(t, workflow("complete"))
	// The tens digit of a machine is the number of its shard.
	v.Run(t, "remove-shard", old/10)
	return halves
}
