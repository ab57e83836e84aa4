//go:build automation

package ec2api

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
)

// The modules of Ansible's collection amazon.aws create a VPC with an instance, change nothing when they run again,
// look up existing and missing resources, and delete everything.
func TestAnsibleManagesAVPCAndAnInstance(t *testing.T) {
	playTwiceAndDelete(t, "lab.yml", "make", "ask")
}

// The same with IPv6, a NAT gateway, a peering and an endpoint.
func TestAnsibleManagesAWholeNetwork(t *testing.T) { playTwiceAndDelete(t, "network.yml", "make") }

// playTwiceAndDelete runs the tasks tagged make, then those that must change nothing, then those with the tag end.
func playTwiceAndDelete(t *testing.T, playbook string, unchanging ...string) {
	s := startTest(t, "--host-prefix", ownPrefix("a"))
	importEmpty(t, s)
	c := root(s)
	f := &fixture{t: t, s: s}
	t.Cleanup(func() { f.terminateAll(c) })
	before := everything(t, c)
	play := func(tag, want string) {
		t.Helper()
		out := harness.Run(t, harness.Command{Path: harness.Tool(t, "ansible-playbook"),
			Args:    []string{"--tags", tag, "testdata/ansible/" + playbook},
			Env:     append(s.AWSEnv(), "ANSIBLE_LOCALHOST_WARNING=0", "ANSIBLE_INVENTORY_UNPARSED_WARNING=0"),
			Timeout: 10 * time.Minute})
		if !strings.Contains(out, want) {
			t.Errorf("%s: not %q:\n%s", tag, want, out)
		}
	}
	play("make", " failed=0")
	for _, tag := range unchanging {
		play(tag, " changed=0 ")
	}
	play("end", " failed=0")
	if after := everything(t, c); !slices.Equal(before, after) {
		t.Errorf("left: %q, before: %q", after, before)
	}
}

// ec2_vol, ec2_snapshot and ec2_ami create, find again, change and delete a volume, a snapshot and an image.
func TestAnsibleManagesVolumesAndImages(t *testing.T) {
	f := newFixture(t)
	harness.Run(t,
		harness.Command{Path: harness.Tool(t, "ansible-playbook"), Args: []string{"testdata/ansible/disks.yml"},
			Env: append(f.s.AWSEnv(), "INSTANCE="+f.names["running"]), Timeout: 10 * time.Minute})
	f.shows(f.owner, "DescribeVolumes&Filter.1.Name=encrypted&Filter.1.Value.1=true", "volumeId", "")
	f.shows(f.owner, "DescribeSnapshots&Filter.1.Name=tag-key&Filter.1.Value.1=Name", "snapshotId", "")
}
