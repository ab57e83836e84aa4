//go:build long

package autoscaling

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// scaleThroughKills takes a group through all stages of scaling, and kills a node shortly after the beginning of each.
// After each stage, the instances that were ever launched must be exactly those that the stages needed.
func (f *fixture) scaleThroughKills(random *rand.Rand, prepare func() (kill func())) {
	total := len(f.list(launched, "instanceId"))
	stage := func(launches int, calls ...string) {
		f.t.Helper()
		kill := prepare()
		f.do(calls...)
		time.Sleep(time.Duration(math.Pow(2, 9*random.Float64())) * 100 * time.Microsecond) // up to 50 ms
		kill()
		total += launches
	}
	check := func(n int) {
		f.t.Helper()
		f.await(targets, "Id", strings.Join(f.settles(n), " "))
		f.has("ec2:DescribeInstances", "name", fmt.Sprintf("(running ?){%d}(terminated ?){%d}", n, total-n))
		f.has(history, "StatusMessage", "")
		f.has(history, "StatusCode", "(Successful ?)*")
	}
	stage(1, create+" TargetGroupARNs#1={targets} HealthCheckType=ELB HealthCheckGracePeriod=600 DefaultInstanceWarmup=0",
		putHook+"LAUNCHING LifecycleHookName=h", update+" DesiredCapacity=1")
	f.await(group, "LifecycleState", "Pending:Wait")
	f.keep("i", group, "InstanceId")
	const complete = "CompleteLifecycleAction LifecycleHookName=h InstanceId={i} LifecycleActionResult=CONTINUE" + web
	stage(0, complete)
	check(1)
	stage(1, putHook+"TERMINATING LifecycleHookName=h", "ec2:TerminateInstances InstanceId={i}")
	f.await(group, "LifecycleState", "InService Terminating:Wait")
	stage(0, complete, "DeleteLifecycleHook LifecycleHookName=h"+web)
	check(1)
	f.keep("policy", "PutScalingPolicy PolicyName=p AdjustmentType=ChangeInCapacity ScalingAdjustment=3"+web, "PolicyARN")
	stage(3, putAlarm+"busy AlarmActions#1={policy}", raise+"busy")
	check(4)
	f.do("monitoring:DeleteAlarms AlarmNames#1=busy")
	stage(0, "SuspendProcesses ScalingProcesses#1=AZRebalance"+web,
		"EnterStandby InstanceIds#1={i} ShouldDecrementDesiredCapacity=true"+web)
	f.await(group, "LifecycleState", "(InService ){3}Standby")
	stage(0, "ExitStandby InstanceIds#1={i}"+web)
	check(4)
	stage(4, "StartInstanceRefresh Preferences.MinHealthyPercentage=100 Preferences.MaxHealthyPercentage=150"+web)
	f.await(refreshes, "PercentageComplete", "[1-9].*")
	stage(0)
	f.await(refreshes, "Status", "Successful")
	check(4)
	stage(0, resize+"2")
	check(2)
	stage(1, "ResumeProcesses"+web, update+" VPCZoneIdentifier={a}")
	f.await(group, "AvailabilityZone", "us-east-1a us-east-1a")
	check(2)
	stage(0, "DeleteAutoScalingGroup ForceDelete=true"+web)
	f.await(group, "AutoScalingGroupName", "")
	check(0)
}

func TestKillsOfTheServerLaunchNothingTwice(t *testing.T) {
	f, random := newProcessFixture(t), rand.New(rand.NewPCG(testutil.Seed(t, 0), 0))
	f.addBalancer("1")
	for range 8 {
		f.scaleThroughKills(random, func() func() {
			return func() {
				f.process.Kill()
				f.client.Close()
				testutil.Must(t, f.process.Start())
			}
		})
	}
}

// newCluster returns the fixture of a cluster of three, and the nodes by their names. The fixture calls the node n0.
func newCluster(t *testing.T, env ...string) (*fixture, map[string]*harness.Server) {
	env = append(env, "AUREOLE_CLUSTER_ADDRESS=127.0.0.1:0")
	f := newProcessFixture(t, append(slices.Clip(env), "AUREOLE_NODE_NAME=n0")...)
	nodes := map[string]*harness.Server{"n0": f.process}
	for _, name := range []string{"n1", "n2"} {
		token := testutil.MustGet(f.process.Token())(t)
		nodes[name] = startServer(t, append(slices.Clip(env), "AUREOLE_NODE_NAME="+name, "AUREOLE_JOIN="+token)...)
	}
	testutil.MustGet(f.process.ClusterWhen(testutil.Timeout, harness.Cluster.Settled))(t)
	return f, nodes
}

// coordinator waits until a node other than except leads the control shard, and returns its name.
func coordinator(t *testing.T, asked *harness.Server, except string) (name string) {
	testutil.EventuallySucceeds(t, "a coordinator", func() error {
		_, err := asked.ClusterWhen(time.Second, func(c harness.Cluster) bool {
			for _, n := range c.Nodes {
				if n.Coordinator && n.Name != except {
					name = n.Name
				}
			}
			return name != ""
		})
		return err
	})
	return name
}

func TestKillsOfTheLeaderLaunchNothingTwice(t *testing.T) {
	f, nodes := newCluster(t)
	f.addBalancer("1")
	random := rand.New(rand.NewPCG(testutil.Seed(t, 0), 0))
	for range 2 {
		f.scaleThroughKills(random, func() func() {
			leader := coordinator(t, f.process, "")
			return func() {
				nodes[leader].Kill()
				f.client.Close()
				coordinator(t, nodes[map[string]string{"n0": "n1", "n1": "n2", "n2": "n0"}[leader]], leader)
				testutil.Must(t, nodes[leader].Start())
				testutil.MustGet(f.process.ClusterWhen(testutil.Timeout, harness.Cluster.Settled))(t)
			}
		})
	}
}

func TestGroupReplacesTheMembersOfALostHost(t *testing.T) {
	f, nodes := newCluster(t)
	f.do(create + " DesiredCapacity=3")
	f.settles(3)
	lost := "n2"
	if coordinator(t, f.process, "") == lost { // a new coordinator would review all groups anyway
		lost = "n1"
	}
	nodes[lost].Kill()
	testutil.Must(t, testutil.Poll(5*time.Minute, func() error {
		return f.matches(group, "LifecycleState", "(InService ){3}Terminating")
	}))
	f.has(history, "Cause", ".*system status checks failure.*")
	testutil.Must(t, nodes[lost].Start())
	f.settles(3)
	f.has(launched, "name", "(running ){3}terminated")
}
