package quick

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/cmd/cloudtest"
	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// client makes one principal's calls to one node, and ends the test at the first unexpected response.
type client struct {
	*tenant.Client
	t    *testing.T
	node *cloudtest.Node
}

// newClient returns a client for the root user of the operator's account.
func newClient(t *testing.T, node *cloudtest.Node) *client {
	return &client{&tenant.Client{Target: node.Target()}, t, node}
}

func (c *client) withKeys(access, secret, token string) *client {
	other := newClient(c.t, c.node)
	other.Target.Access, other.Target.Secret, other.Target.Token = access, secret, token
	return other
}

// as returns a client with the credentials in a response of IAM or STS.
func (c *client) as(keys tenant.Body) *client {
	return c.withKeys(keys.Text("AccessKeyId"), keys.Text("SecretAccessKey"), keys.Text("SessionToken"))
}

func (c *client) must(call tenant.Call) tenant.Body {
	c.t.Helper()
	return testutil.MustGet(c.Do(call))(c.t)
}

// compare returns an error unless a response's members with a name have exactly these values.
func (c *client) compare(call tenant.Call, name string, want []string) error {
	body, err := c.Do(call)
	if got := body.Texts(name); err == nil && !slices.Equal(got, want) {
		return fmt.Errorf("%s returned the %s %q, want %q: %s", call.Name, name, got, want, body)
	}
	return err
}

func (c *client) want(call tenant.Call, name string, values ...string) {
	c.t.Helper()
	if err := c.compare(call, name, values); err != nil {
		c.t.Fatal(err)
	}
}

// await is like want, but waits for background work.
func (c *client) await(call tenant.Call, name string, values ...string) {
	c.t.Helper()
	c.eventually(func() error { return c.compare(call, name, values) })
}

func (c *client) eventually(try func() error) {
	c.t.Helper()
	testutil.Must(c.t, testutil.Poll(5*time.Minute, func() error {
		time.Sleep(time.Second) // asking costs more than waiting
		return try()
	}))
}

func (c *client) wantBody(call tenant.Call, want string) {
	c.t.Helper()
	if got := string(c.must(call)); got != want {
		c.t.Fatalf("%s returned %.100q, want %.100q", call.Name, got, want)
	}
}

func (c *client) wantError(call tenant.Call, code string) {
	c.t.Helper()
	reply := testutil.MustGet(c.Send(call))(c.t)
	body := tenant.Body(reply.Body)
	if reply.Status < 400 || !strings.HasSuffix(body.Text("Code")+body.Text("__type"), code) {
		c.t.Fatalf("%s returned status %d, want the error %s: %s", call.Name, reply.Status, code, body)
	}
}

// api returns a call of a Query or JSON service. operation is "service:Action", and input is a format for its form or
// its JSON document.
func api(operation, input string, args ...any) tenant.Call {
	service, action, _ := strings.Cut(operation, ":")
	prefix, isJSON := map[string]string{
		"acm": "CertificateManager", "ce": "AWSInsightsIndexService", "cloudtrail": "CloudTrail_20131101",
		"ec2-instance-connect": "AWSEC2InstanceConnectService", "kms": "TrentService", "logs": "Logs_20140328",
		"monitoring": "GraniteServiceVersion20100801", "organizations": "AWSOrganizationsV20161128",
		"secretsmanager": "secretsmanager", "sqs": "AmazonSQS", "ssm": "AmazonSSM",
		"tagging": "ResourceGroupsTaggingAPI_20170126",
	}[service]
	if isJSON {
		return tenant.JSON(service, prefix+"."+action, input, args...)
	}
	return tenant.Query(service, action, input, args...)
}

func s3(method, path, body string) tenant.Call { return tenant.REST("s3", method, path, []byte(body)) }

func post(service, path, body string, args ...any) tenant.Call {
	return tenant.REST(service, "POST", path, fmt.Appendf(nil, body, args...))
}

func timestamp(fromNow time.Duration) string {
	return time.Now().Add(fromNow).UTC().Format(time.RFC3339)
}

func (c *client) accountID() string { return c.must(api("sts:GetCallerIdentity", "")).Text("Account") }

// allow returns an identity policy, escaped for a form.
func allow(action, condition string) string {
	return url.QueryEscape(fmt.Sprintf(`{"Statement":{"Effect":"Allow","Action":%q,"Resource":"*","Condition":{%s}}}`,
		action, condition))
}

// createUser returns a client for the new user alice.
func (c *client) createUser(policy string) *client {
	c.must(api("iam:CreateUser", "UserName=alice"))
	c.must(api("iam:PutUserPolicy", "UserName=alice&PolicyName=p&PolicyDocument=%s", policy))
	return c.as(c.must(api("iam:CreateAccessKey", "UserName=alice")))
}

// createRole returns the ARN of the new role "worker".
func (c *client) createRole(principalType, principal, action string) string {
	trust := fmt.Sprintf(`{"Statement":{"Effect":"Allow","Action":"sts:AssumeRole","Principal":{%q:%q}}}`,
		principalType, principal)
	role := c.must(api("iam:CreateRole", "RoleName=worker&AssumeRolePolicyDocument=%s", url.QueryEscape(trust)))
	c.must(api("iam:PutRolePolicy", "RoleName=worker&PolicyName=p&PolicyDocument=%s", allow(action, "")))
	return role.Text("Arn")
}
