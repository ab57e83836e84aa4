package quick

import (
	"fmt"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/cmd/cloudtest"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func (c *client) awaitCLI(want string, args ...string) {
	c.t.Helper()
	c.eventually(func() error {
		if out, err := c.node.CLI(args...); !strings.Contains(fmt.Sprint(out, err), want) {
			return fmt.Errorf("aureole %v printed %s (error: %v), want %q", args, out, err, want)
		}
		return nil
	})
}

func (c *client) awaitRedundancy(id, want string) {
	c.t.Helper()
	c.await(api("ec2:DescribeVolumeStatus",
		"VolumeId.1=%s&Filter.1.Name=volume-status.details-status&Filter.1.Value=%s", id, want), "volumeId", id)
}

func TestVolumesAreRedundantOnceAMirrorCanTakeOver(t *testing.T) {
	t.Parallel()
	cloudtest.Run(t, func(t *testing.T, cloud *cloudtest.Cloud) {
		nodes := cloud.StartCluster(2)
		c := newClient(t, nodes[0])
		create := func(input, want string) string {
			id := c.must(api("ec2:CreateVolume", "AvailabilityZone=us-east-1a&Size=4&%s", input)).Text("volumeId")
			c.await(api("ec2:DescribeVolumes", "VolumeId.1=%s", id), "status", "available")
			c.awaitRedundancy(id, want)
			return id
		}
		early := create("VolumeType=gp2", "single-copy") // two nodes have no majority after a failure
		change := func(action, input, want string) {
			c.must(api("ec2:"+action, input, early))
			c.await(api("ec2:DescribeVolumesModifications", ""), "modificationState", "completed")
			c.awaitRedundancy(early, want)
		}
		nodes = append(nodes, testutil.MustGet(nodes[0].AddNode())(t))
		c.awaitCLI("1 volumes have a single copy", "cluster", "status")
		c.awaitCLI(early, "admin", "volume", "unprotected")
		change("ModifyVolume", "VolumeId=%s&Size=5", "single-copy")
		change("ModifyVolume", "VolumeId=%s&VolumeType=gp2", "mirrored")

		i := c.runInstance()
		c.changeState(i.id, "StopInstances", "stopped")
		for _, n := range nodes {
			if out := c.node.MustCLI("cluster", "migrate", i.id, n.Name); !strings.Contains(out, "stopped on "+n.Name) {
				t.Fatalf("the migration to %s printed %s", n.Name, out)
			}
		}
		c.changeState(i.id, "StartInstances", "running")
		// A simulated instance cannot migrate live.
		c.awaitCLI("did not migrate, and is running on "+nodes[2].Name, "cluster", "migrate", i.id, nodes[0].Name)
		c.awaitCLI("Any one node may fail.", "cluster", "status")
		c.node.MustCLI("cluster", "cordon", nodes[0].Name)
		c.awaitCLI("the target does not fit: cordoned", "cluster", "migrate", i.id, nodes[0].Name)

		create("VolumeType=io2&Iops=100&MultiAttachEnabled=true", "single-copy")
		c.awaitCLI("is not a backend", "admin", "volume", "map", "gp3", "nfs")
		c.node.MustCLI("admin", "volume", "map", "gp3", "local")
		create("VolumeType=gp3", "single-copy")
		change("ModifyVolume", "VolumeId=%s&VolumeType=gp3", "single-copy")
		change("CreateTags", "ResourceId.1=%s&Tag.1.Key=aureole:mirror&Tag.1.Value=true", "mirrored")
		const unmirror = "ResourceId.1=%s&Tag.1.Key=aureole:mirror&Tag.1.Value=false"
		tagger := c.createUser(allow("ec2:CreateTags", ""))
		tagger.wantError(api("ec2:CreateTags", unmirror, early), "UnauthorizedOperation")
		change("CreateTags", unmirror, "single-copy")

		for _, n := range nodes[:2] {
			c.node.MustCLI("cluster", "drain", "--instances-only", n.Name)
		}
		c.awaitCLI("Do not stop any host yet: 1 mirrored volumes", "cluster", "status")
		const gauge = `aureole_health_unprotected_volumes{redundancy="degraded"}`
		if n := testutil.MustGet(c.node.Metrics())(t)[gauge]; n != 1 {
			t.Errorf("%s is %v, want 1", gauge, n)
		}
	})
}
