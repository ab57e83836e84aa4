//go:build system

package ec2api

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// TestCLIManagesResources runs both major versions of the AWS CLI.
func TestCLIManagesResources(t *testing.T) {
	s := start(t)
	for _, name := range harness.AWSCLIs() {
		t.Run(name, func(t *testing.T) {
			tool := harness.Tool(t, name)
			aws := func(into any, args ...string) {
				t.Helper()
				out := harness.Run(t, harness.Command{Path: tool, Env: s.AWSEnv(),
					Args: append([]string{"--endpoint-url", s.Endpoint, "--output", "json"}, args...)})
				if into != nil {
					if err := json.Unmarshal([]byte(out), into); err != nil {
						t.Fatalf("decoding the output of aws %v failed: %v in %s", args, err, out)
					}
				}
			}
			var who struct{ Account, Arn string }
			aws(&who, "sts", "get-caller-identity")
			if !strings.HasSuffix(who.Arn, who.Account+":root") {
				t.Errorf("get-caller-identity returned %+v, want the root of the account", who)
			}
			var made struct{ KeyName, KeyMaterial string }
			aws(&made, "ec2", "create-key-pair", "--key-name", name, "--key-type", "ed25519", "--tag-specifications",
				"ResourceType=key-pair,Tags=[{Key=Name,Value=a b}]")
			if !strings.HasPrefix(made.KeyMaterial, "-----BEGIN OPENSSH PRIVATE KEY-----") {
				t.Errorf("create-key-pair returned %+v, want an OpenSSH private key", made)
			}
			var names []string
			aws(&names, "ec2", "describe-key-pairs", "--filters", "Name=tag:Name,Values=a*",
				"Name=key-name,Values="+name, "--query", "KeyPairs[].KeyName")
			if len(names) != 1 || names[0] != name {
				t.Errorf("describe-key-pairs with filters returned %v, want only the new key pair", names)
			}
			var n int
			aws(&n, "ec2", "describe-instance-types", "--page-size", "20", "--query", "length(InstanceTypes)")
			if n < 60 {
				t.Errorf("%d types", n)
			}
			var vpcs struct {
				Vpcs []struct {
					VpcID string `json:"VpcId"`
				}
			}
			aws(&vpcs, "ec2", "describe-vpcs", "--filters", "Name=is-default,Values=true")
			if len(vpcs.Vpcs) != 1 {
				t.Errorf("describe-vpcs returned %+v, want one default VPC", vpcs)
			}
		})
	}
}

// TestBotoManagesResources runs boto3, and boto with Signature Version 2 and its old API version.
func TestBotoManagesResources(t *testing.T) {
	s := start(t)
	for _, tc := range []struct{ name, python, script string }{
		{"boto3", harness.Tool(t, "python"), "python/boto3_ec2.py"},
		{"boto", "/usr/bin/python3", "python/boto_ec2.py"},
	}[:testutil.Size(1, 2)] { // only the long tier installs boto
		t.Run(tc.name, func(t *testing.T) {
			out := harness.Run(t, harness.Command{Path: tc.python, Args: []string{tc.script, s.Host}, Env: s.AWSEnv()})
			if strings.TrimSpace(out) != "ok" {
				t.Error(out)
			}
		})
	}
}
