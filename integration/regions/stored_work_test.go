package regions

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/cmd/cloudtest"
	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestRecoverySuspendsAnIntrudersStack(t *testing.T) {
	inVirtualTime(t, testRecoverySuspendsAnIntrudersStack)
}

func testRecoverySuspendsAnIntrudersStack(t *testing.T, p *virtualPair) {
	root := &tenant.Client{Target: p.b.Target()}
	root.Target.Access, root.Target.Secret = p.root.AccessKey, p.root.SecretKey
	defer root.Close()
	call := func(service, action, params string, args ...any) tenant.Body {
		return testutil.MustGet(root.Do(tenant.Query(service, action, params, args...)))(t)
	}
	create := func(name string, timeout int) {
		call("cloudformation", "CreateStack", "StackName=%s&Capabilities.member.1=CAPABILITY_IAM&TemplateBody=%s", name,
			url.QueryEscape(fmt.Sprintf(`Resources:
  H: {Type: "AWS::CloudFormation::WaitConditionHandle"}
  W: {Type: "AWS::CloudFormation::WaitCondition", Properties: {Handle: !Ref H, Timeout: %d}}
  Z: {Type: "AWS::IAM::User", DependsOn: W}`, timeout)))
	}
	create("planted", 3600)
	var handle string
	testutil.Eventually(t, "the handle", func() bool {
		handle = call("cloudformation", "ListStackResources", "StackName=planted").Text("PhysicalResourceId")
		return handle != ""
	})

	p.cli(p.b, "region", "cut")
	p.cli(p.b, "admin", "account", "close", p.account)
	report := tenant.Body(p.cli(p.b, "region", "recover", p.account))
	p.cli(p.b, "admin", "account", "reopen", p.account)
	var fresh accessKey
	testutil.Must(t, json.Unmarshal(report, &fresh))
	root = &tenant.Client{Target: root.Target}
	root.Target.Access, root.Target.Secret = fresh.AccessKey, fresh.SecretKey
	defer root.Close()

	path := testutil.MustGet(url.Parse(handle))(t).Path // its host is an address for guests
	signal := testutil.MustGet(http.NewRequest("PUT", p.b.Endpoint+path,
		strings.NewReader(`{"Status":"SUCCESS","UniqueId":"a"}`)))(t)
	response := testutil.MustGet(cloudtest.HTTPClient(root.Target).Do(signal))(t)
	response.Body.Close()
	if response.StatusCode != http.StatusOK {
		t.Fatalf("the signal to %s got %s, want success", path, response.Status)
	}
	await := func(name, status string) {
		testutil.Eventually(t, name+" is "+status, func() bool {
			return call("cloudformation", "DescribeStacks", "StackName=%s", name).Text("StackStatus") == status
		})
	}
	create("later", 1)
	await("later", "ROLLBACK_COMPLETE")
	if user := call("iam", "ListUsers", "").Text("UserName"); user != "" {
		t.Fatalf("the intruder's stack has created the user %s after the recovery", user)
	}
	if !strings.Contains(string(report), "cloudformation:stack/planted/") {
		t.Errorf("the recovery has printed %s, want the stack", report)
	}
	p.cli(p.b, "admin", "recovery", "release", "--account", p.account, "--all")
	await("planted", "CREATE_COMPLETE")
}
