//go:build terraform

package iamapi

import (
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/harness"
)

// TestTerraform applies a configuration of users, a group and a role with their keys, policies and members, an instance
// profile, a service-linked role, an identity provider and a KMS key. It then changes, imports and destroys the
// resources. Every plan in between must be empty.
func TestTerraform(t *testing.T) {
	s := harness.Start(t, harness.Options{Args: []string{"--hypervisor", "off"}})
	tf := harness.NewTerraform(t, s, "testdata/iam.tf")
	tf.Apply("Apply complete! Resources: 20 added, 0 changed, 0 destroyed.")
	if out, err := s.IAM("GetAccessKeyLastUsed", "AccessKeyId", tf.Output("key")); err != nil {
		t.Errorf("IAM does not know the access key that Terraform created: %v %s", err, out)
	}
	tf.Vars["actions"], tf.Vars["members"], tf.Vars["team"] =
		[]string{"s3:GetObject", "s3:PutObject"}, []string{"alice", "bob"}, "red"
	tf.Apply("Apply complete! Resources: 0 added, 12 changed, 0 destroyed.")
	// The provider cannot import memberships, nor read force_destroy.
	tf.Import("0 added, 1 changed, 0 destroyed", "aws_iam_group_membership")
	tf.Destroy()
	if out, err := s.IAM("ListUsers"); err != nil || strings.Contains(out, "alice") || strings.Contains(out, "bob") {
		t.Errorf("%v: left after destroy: %s", err, out)
	}
}
