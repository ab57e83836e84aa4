package stacks

import (
	"fmt"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/cmd/cloudtest"
	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestTemplateEvadesNeitherChecksNorAuditNorQuota(t *testing.T) {
	inVirtualTime(t, testTemplateEvadesNeitherChecksNorAuditNorQuota)
}

func testTemplateEvadesNeitherChecksNorAuditNorQuota(t *testing.T, s *cloudtest.Node) {
	a := newAccount(t, s)
	const parameter = "Parameters: {P: {Type: String, NoEcho: true, Default: backdoor}}"
	a.wantRefused(a.operation("CreateStack", "s", short("W CloudFormation::WaitCondition: Count: $P")+parameter),
		"ValidationError")

	a.create(short("U IAM::User: UserName: $P")+parameter, "CREATE_COMPLETE")
	testutil.Eventually(t, "the user's name in the audit", func() bool {
		audit := a.must(tenant.JSON("cloudtrail", "CloudTrail_20131101.LookupEvents", "{}"))
		return strings.Contains(string(audit), `userName\":\"backdoor`)
	})

	child := short("M CDK::Metadata:") + "Outputs: {O: {Value: " + strings.Repeat("x", 450_000) + "}}"
	a.must(tenant.REST("s3", "PUT", "/files"+a.id+"/t", []byte(child)))
	nested := ""
	for n := range 5 {
		nested += fmt.Sprintf("N%d CloudFormation::Stack: TemplateURL: 's3://files%s/t'\n", n, a.id)
	}
	a.wantEvents(a.create(short(nested), "ROLLBACK_COMPLETE"), "too large")

	a = newAccount(t, s)
	testutil.MustGet(s.CLI("admin", "quota", "set", "--account", a.id, "record-bytes=300000"))(t)
	stack := a.create(short(fmt.Sprintf("M CDK::Metadata: Analytics: [&a %s%s]", strings.Repeat("x", 10_000),
		strings.Repeat(", *a", 40))), "ROLLBACK_COMPLETE")
	a.wantEvents(stack, "record-bytes")
	a.delete(stack)
}
