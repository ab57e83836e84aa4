//go:build long

package stacks

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// useFaults makes the test's servers obey account.fault. AUREOLE_TEST_FAULTS may name a directory in which
// testdata/faults.sh has built such a server.
func useFaults(t *testing.T) {
	dir := os.Getenv("AUREOLE_TEST_FAULTS")
	if dir == "" {
		dir = t.TempDir()
		cmd := exec.Command("sh", "integration/stacks/testdata/faults.sh", dir)
		cmd.Dir = testutil.MustGet(harness.Root())(t)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("build a server with faults: %v: %s", err, out)
		}
	}
	t.Setenv("AUREOLE_TEST_BINARY", dir+"/aureole")
}

// eachCaseWithFaults is like eachCase for the binary of useFaults. The cases run at once, because they mostly wait.
func eachCaseWithFaults(t *testing.T, test func(*account, resources)) {
	s := harness.Start(t, options())
	var running sync.WaitGroup
	for name, all := range readCases(t) {
		running.Go(func() {
			t.Run(name, func(t *testing.T) { newAccount(t, s).runCase(test, all) })
		})
	}
	running.Wait()
}

func TestControllerDiesBetweenEveryCallAndItsCommit(t *testing.T) {
	useFaults(t)
	eachCaseWithFaults(t, func(a *account, all resources) {
		a.fault = "die"
		wholeLife(a, all)
	})
}

func TestFailureOfAnyCallIsRolledBack(t *testing.T) {
	useFaults(t)
	for _, fault := range []string{"fail", "crash"} {
		t.Run(fault, func(t *testing.T) {
			eachCaseWithFaults(t, func(a *account, all resources) {
				var stack string
				for n := 1; ; n++ {
					a.fault = fmt.Sprint(fault, "-", n)
					stack = a.must(a.operation("CreateStack", a.fault, all.template(1))).Text("StackId")
					if a.await(stack, "CREATE_COMPLETE", "ROLLBACK_COMPLETE") == "CREATE_COMPLETE" {
						break
					}
					a.wantOnlyInjected(stack)
				}
				for n, version := 1, 2; version <= 3; n++ {
					a.fault = fmt.Sprint(fault, "-", n)
					status := a.update(stack, all.template(version), "UPDATE_COMPLETE", "UPDATE_ROLLBACK_COMPLETE")
					if status == "UPDATE_COMPLETE" {
						n, version = 0, version+1
					}
					a.wantOnlyInjected(stack)
					a.wantInSync(stack)
				}
				a.delete(stack)
			})
		})
	}
}

func TestRandomSequencesWithFailingCalls(t *testing.T) {
	useFaults(t)
	t.Run("faults reach nested stacks", func(t *testing.T) {
		a := newAccount(t, harness.Start(t, options()))
		a.fault = "fail-2"
		stack := a.create(short(a.nested("Child", short("Q SQS::Queue:"))), "ROLLBACK_COMPLETE")
		a.wantEvents(stack, "injected failure of CreateQueue")
	})
	runSequences(t, true)
}

func (a *account) wantOnlyInjected(stack string) {
	a.t.Helper()
	for line := range strings.Lines(strings.TrimSpace(a.failures(stack, "FAILED"))) {
		if !strings.Contains(line, "injected") {
			a.t.Fatalf("with the fault %s: %s", a.fault, line)
		}
	}
}

// killDuring calls kill four times while a large stack is created, and once while it is deleted.
func killDuring(a *account, kill func()) {
	var text string
	for n := range 60 {
		text += strings.ReplaceAll(`G# EC2::SecurityGroup: GroupDescription: d
V# EC2::Volume after=G#: Size: 1, AvailabilityZone: us-east-1a
K# KMS::Key after=V#:
U# IAM::User after=K#:
B# S3::Bucket after=U#:
`, "#", fmt.Sprint(n))
	}
	before := a.inventory()
	stack := a.must(a.operation("CreateStack", "large", short(text))).Text("StackId")
	for n := range 4 {
		testutil.Eventually(a.t, "more resources", func() bool { return len(a.ids(stack)) > n*60 })
		kill()
	}
	a.await(stack, "CREATE_COMPLETE")
	a.wantInSync(stack)
	a.must(a.operation("DeleteStack", stack, ""))
	kill()
	a.await(stack, "DELETE_COMPLETE")
	a.wantInventory(before)
}

func (a *account) reconnect() {
	testutil.EventuallySucceeds(a.t, "a response", func() error {
		a.Close()
		_, err := a.Do(request("cloudformation", "ListStacks"))
		return err
	})
}

func TestLargeStackSurvivesKillsOfTheServer(t *testing.T) {
	s := harness.Start(t, options())
	a := newAccount(t, s)
	killDuring(a, func() {
		s.Kill()
		testutil.Must(t, s.Start())
		a.reconnect()
	})
}

func TestLargeStackSurvivesKillsOfTheLeader(t *testing.T) {
	nodes := map[string]*harness.Server{}
	for _, name := range []string{"a", "b", "c"} {
		o := options()
		o.Standalone, o.Env = true, []string{"AUREOLE_NODE_NAME=" + name, "AUREOLE_ELECTION_TIMEOUT=2s",
			fmt.Sprint("AUREOLE_CLUSTER_ADDRESS=127.0.0.1:", testutil.MustGet(testutil.FreePort())(t))}
		if name != "a" {
			o.Env = slices.Concat(o.Env, []string{"AUREOLE_JOIN=" + testutil.MustGet(nodes["a"].Token())(t)})
		}
		nodes[name] = harness.Start(t, o)
	}
	testutil.MustGet(nodes["a"].ClusterWhen(3*testutil.Timeout, harness.Cluster.Settled))(t)
	a := newAccount(t, nodes["a"])
	killDuring(a, func() {
		var leader *harness.Server
		testutil.MustGet(nodes["a"].ClusterWhen(testutil.Timeout, func(c harness.Cluster) bool {
			for _, n := range c.Nodes {
				if n.Coordinator {
					leader = nodes[n.Name]
				}
			}
			return leader != nil
		}))(t)
		leader.Kill()
		testutil.Must(t, leader.Start())
		a.reconnect()
	})
}
