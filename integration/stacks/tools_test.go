//go:build long

package stacks

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestExampleRollsWithoutAFailedRequest(t *testing.T) { runTool(t, "template.sh", "libvirt") }
func TestCDKAppRollsWithoutAFailedRequest(t *testing.T)  { runTool(t, "cdk.sh", "libvirt") }
func TestScriptsOfAWSWorkInAGuest(t *testing.T)          { runTool(t, "helpers.sh", "libvirt") }
func TestSceptre(t *testing.T)                           { runTool(t, "sceptre.sh", "test") }

// runTool runs a script of testdata/tools on a simulated host, from which no tool can reach Amazon.
func runTool(t *testing.T, script, hypervisor string) {
	const onHost = `
host=$1 dir=$2 script=$3
ip link add tools type bridge && ip address add 198.19.252.254/24 dev tools && ip link set tools up
trap 'sh "$host" off "$dir"' EXIT
sh "$host" on "$dir" tools tools1 198.19.252.1/24 198.19.252.254
sh "$host" run "$dir" timeout 30m bash -c '. "$TOOLS/common.sh"; . "$TOOLS/$0"' "$script" </dev/null`

	program, cache := testutil.MustGet(harness.Build())(t), testutil.MustGet(testutil.Cache())(t)
	if hypervisor == "libvirt" { // the host cannot download the packages of the image
		testutil.MustGet(harness.Start(t, options()).CLI("image", "tiny", "--force", "--dir", cache+"/tiny"))(t)
	}
	parent := testutil.MustGet(os.MkdirTemp("", "tools"))(t) // short enough for the paths of sockets
	t.Cleanup(func() { testutil.Must(t, os.RemoveAll(parent)) })
	dir, root := filepath.Join(parent, "host"), testutil.MustGet(filepath.Abs("../.."))(t)
	harness.CopyTree(t, dir+"/examples", root+"/examples")
	t.Log(harness.Run(t, harness.Command{
		Path: "unshare", Args: []string{"--net", "sh", "-ec", onHost, "sh", root + "/cmd/aureole/host.sh", dir, script},
		Dir: dir, Timeout: 32 * time.Minute,
		Env: []string{
			"AUREOLE=" + program, "CACHE=" + cache, "HYPERVISOR=" + hypervisor, "QUICK_BOOT=" + harness.QuickBoot,
			"TOOLS=" + root + "/integration/stacks/testdata/tools", "HOME=" + dir, "TMPDIR=" + dir,
		},
	}))
}

func TestRollingUpdateSurvivesKills(t *testing.T) {
	s := harness.Start(t, options())
	a := newAccount(t, s)
	groupRollsAndReturns(a, func() {
		s.Kill()
		testutil.Must(t, s.Start())
		a.reconnect()
	})
}

func TestRollingUpdateSurvivesADeathAtEveryCall(t *testing.T) {
	useFaults(t)
	a := newAccount(t, harness.Start(t, options()))
	a.fault = "die"
	groupRollsAndReturns(a, func() {})
	a.delete(a.create(cdkHelpers, "CREATE_COMPLETE"))
}

func TestRollingUpdateWithoutCapacityRollsBack(t *testing.T) {
	o := options()
	o.Args = append(o.Args, "--quota", "instances=2")
	a := newAccount(t, harness.Start(t, o))
	const policy = "UpdatePolicy: {AutoScalingRollingUpdate: {MinInstancesInService: 2}}"
	stack := a.create(groupTemplate(1, "none", policy), "CREATE_COMPLETE")
	before := a.serving()
	a.update(stack, groupTemplate(2, "none", policy), "UPDATE_ROLLBACK_COMPLETE")
	a.wantEvents(stack, "2 of 3 are in service")
	a.wantIn(string(a.groups()), append(before, "<DesiredCapacity>2<")...)
}
