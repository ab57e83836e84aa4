package iamapi

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestServiceLinkedRolesBelongToTheirService(t *testing.T) { newScript(t).runFile("linked.txt") }

func TestResponsesAreThoseRecordedAtAWS(t *testing.T) {
	c := newScript(t)
	c.runFile("recorded.txt")
	c.run("root CreatePolicy PolicyName=bare PolicyDocument=Allow(*;*)\nroot CreateInstanceProfile InstanceProfileName=bare")
	for _, call := range [][]string{
		{"GetPolicy", "PolicyArn", c.expand("$arn:policy/bare")},
		{"GetInstanceProfile", "InstanceProfileName", "bare"},
	} {
		if got := testutil.MustGet(c.server.IAM(call[0], call[1:]...))(t); !strings.Contains(got, "<Tags") {
			t.Errorf("%s returned %s, want an empty list of tags", call[0], got)
		}
	}
}

// writePolicy puts a policy in the short form into a file, whose name becomes a variable.
func (c *script) writePolicy(variable, policy string) {
	c.vars[variable] = filepath.Join(c.t.TempDir(), "policy.json")
	testutil.Must(c.t, os.WriteFile(c.vars[variable], []byte(document(policy)), 0o600))
}

func TestEveryAccountHasAWSPoliciesAndThoseOfTheOperator(t *testing.T) {
	c := newScript(t)
	c.writePolicy("allow", "Allow(s3:*;*)")
	c.writePolicy("deny", "Deny(s3:*;*)")
	c.writePolicy("bad", "Allow(s3:*)")
	c.runFile("awspolicies.txt")
	for command, want := range map[string]string{
		"delete service-role/Added": "The account 222222222222 still uses",
		"delete SecurityAudit":      "has not added",
		"put Added $allow":          "already exists",
		"put securityaudit $allow":  "already exists",
		"put a:b $allow":            "name must have",
		"put Bad $bad":              "must contain resources",
	} {
		if _, err := c.server.CLI(strings.Fields(c.expand("admin policy " + command))...); err == nil ||
			!strings.Contains(err.Error(), want) {
			t.Errorf("admin policy %s: got %v, want %q", command, err, want)
		}
	}
	c.run(`other DetachUserPolicy UserName=bob PolicyArn=$aws/service-role/Added
admin policy delete service-role/Added
other GetPolicy PolicyArn=$aws/service-role/Added => !NoSuchEntity`)
}
