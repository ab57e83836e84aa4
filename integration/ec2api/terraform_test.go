//go:build terraform

package ec2api

import (
	"slices"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/aureole-cloud/aureole/integration/harness"
)

// TestTerraformManagesAnInstance applies a configuration of an instance with its key pair, group and rules, makes each
// kind of change to it, imports the resources into a new state, and destroys them. Every plan in between is empty. The
// provider is very large; hence the build tag, and "make test-long WHAT=terraform".
func TestTerraformManagesAnInstance(t *testing.T) {
	s := startTest(t, "--host-prefix", ownPrefix("f"))
	image := importEmpty(t, s)
	c := root(s)
	f := &fixture{t: t, s: s}
	t.Cleanup(func() {
		if s.Running() {
			f.terminateAll(c)
		}
	})
	before := everything(t, c)
	tf := harness.NewTerraform(t, s, "testdata/terraform/instance.tf")
	tf.Vars["image_name"] = "noth*"

	tf.Apply("Apply complete! Resources: 6 added, 0 changed, 0 destroyed.")
	if got := tf.Output("image"); got != image {
		t.Errorf("the image is %s, not %s", got, image)
	}
	first := tf.Output("instance")

	tf.Vars["ports"], tf.Vars["colour"] = []string{"22", "80"}, "blue" // one rule more, and other tags
	tf.Apply("Apply complete! Resources: 1 added, 3 changed, 0 destroyed.")
	tf.Vars["type"] = "t3.micro" // the instance is stopped and started
	tf.Apply("Apply complete! Resources: 0 added, 1 changed, 0 destroyed.")
	if got := tf.Output("instance"); got != first {
		t.Errorf("the instance is %s, not %s", got, first)
	}
	// replaces the instance and removes a rule
	tf.Vars["user_data"], tf.Vars["ports"] = "#!/bin/sh\necho two\n", []string{"80"}
	tf.Apply("Apply complete! Resources: 1 added, 0 changed, 2 destroyed.")

	tf.Import("0 added, 0 changed, 0 destroyed")

	tf.Destroy()
	if after := everything(t, c); !slices.Equal(before, after) {
		t.Errorf("left after destroy: %q, before: %q", after, before)
	}
}

// TestTerraformManagesAVPC applies the resources that the VPC module of Terraform's registry creates by default.
func TestTerraformManagesAVPC(t *testing.T) {
	s := start(t)
	c := root(s)
	before := everything(t, c)
	tf := harness.NewTerraform(t, s, "testdata/terraform/vpc.tf")
	tf.Apply("Apply complete! Resources: 17 added, 0 changed, 0 destroyed.")
	tf.Destroy()
	if after := everything(t, c); !slices.Equal(before, after) {
		t.Errorf("left after destroy: %q, before: %q", after, before)
	}
}

// TestTerraformManagesALaunchTemplate replaces an instance by a new version of its launch template.
func TestTerraformManagesALaunchTemplate(t *testing.T) {
	s := startTest(t, "--host-prefix", ownPrefix("l"))
	ok[ec2.CreateTagsOutput](t)(root(s).CreateTags(t.Context(), &ec2.CreateTagsInput{
		Resources: []string{importEmpty(t, s, "--public")},
		Tags:      []types.Tag{tag("/aws/service/debian/release/12/latest/amd64", "")},
	}))
	t.Cleanup(func() { (&fixture{t: t, s: s}).terminateAll(root(s)) })
	tf := harness.NewTerraform(t, s, "testdata/terraform/template.tf")
	tf.Apply("Apply complete! Resources: 4 added, 0 changed, 0 destroyed.")
	tf.Vars["type"] = "t3.micro"
	tf.Apply("Apply complete! Resources: 1 added, 1 changed, 1 destroyed.")
	same(t, "t3.micro", tf.Output("type"))
	tf.Destroy()
}

// TestTerraformChangesOptions changes the options of an instance and the account's defaults. The provider has no
// resource for deregistration protection.
func TestTerraformChangesOptions(t *testing.T) {
	s := startTest(t, "--host-prefix", ownPrefix("p"))
	tf := harness.NewTerraform(t, s, "testdata/terraform/options.tf")
	tf.Vars["image"] = importEmpty(t, s)
	tf.Apply("Apply complete! Resources: 2 added, 0 changed, 0 destroyed.")
	same(t, "3", tf.Output("hops"))
	tf.Vars["changed"] = true
	tf.Apply("Apply complete! Resources: 0 added, 2 changed, 0 destroyed.")
	tf.Vars["threads"] = 2 // version 6 of the provider calls ModifyInstanceCpuOptions; version 5 replaces the instance
	tf.Apply("Apply complete!")
	tf.Destroy()
}

// TestTerraformManagesAWholeNetwork applies, changes and destroys NAT gateways, IPv6, a peering, an endpoint, a prefix
// list and flow logs.
func TestTerraformManagesAWholeNetwork(t *testing.T) {
	s := startTest(t, "--host-prefix", ownPrefix("n"))
	before := everything(t, root(s))
	tf := harness.NewTerraform(t, s, "testdata/terraform/network.tf")
	tf.Vars["image"] = importEmpty(t, s)
	tf.Apply("Apply complete! Resources: 26 added, 0 changed, 0 destroyed.")
	tf.Vars["changed"] = true
	tf.Apply("Apply complete! Resources: 0 added, 22 changed, 0 destroyed.")
	tf.Destroy()
	if after := everything(t, root(s)); !slices.Equal(before, after) {
		t.Errorf("left after destroy: %q, before: %q", after, before)
	}
}
