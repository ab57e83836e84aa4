package iamapi

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/aws/smithy-go"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

// post sends JSON as a caller, and returns the members of the response with their first letter in upper case.
func (c *script) post(caller, service string, r *wire.Request, body map[string]any) (map[string]any, error) {
	to := wire.Target{
		Endpoint: c.server.Endpoint, Region: c.server.Region, Service: service,
		Access: c.vars[caller+"_key"], Secret: c.vars[caller+"_secret"], Token: c.vars[caller+"_token"],
	}
	r.Method, r.Body = http.MethodPost, testutil.MustGet(json.Marshal(body))(c.t)
	r.Set("Content-Type", "application/json")
	send := to.Do
	if caller == "anonymous" {
		send = to.Send
	}
	reply := testutil.MustGet(send(r))(c.t)
	var members map[string]any
	testutil.Must(c.t, json.Unmarshal(reply.Body, &members))
	if reply.Status != http.StatusOK {
		return members, &smithy.GenericAPIError{
			Code: fmt.Sprint(members["__type"]), Message: fmt.Sprint(members["message"]),
		}
	}
	out := map[string]any{}
	for name, value := range members {
		out[strings.ToUpper(name[:1])+name[1:]] = value
	}
	return out, nil
}

// callSignIn calls an endpoint below /_aureole/signin. The result of a link also has its Token.
func (c *script) callSignIn(caller, path string, members []string) ([]string, error) {
	body := map[string]any{}
	for _, m := range members {
		name, value, _ := strings.Cut(c.expand(m), "=")
		body[name] = value
	}
	out, err := c.post(caller, "signin", &wire.Request{Path: "/_aureole/signin/" + path}, body)
	if link, ok := out["SecretUrl"].(string); ok {
		_, out["Token"], _ = strings.Cut(link, "/signin/link#")
	}
	return flatten("", reflect.ValueOf(out)), err
}

// events returns the records of the audit that a caller finds for the sign-in endpoints, as JSON.
func (c *script) events(caller string) (records []string) {
	source := map[string]any{"AttributeKey": "EventSource", "AttributeValue": "signin.amazonaws.com"}
	body := map[string]any{"LookupAttributes": []any{source}}
	for more := true; more; {
		r := &wire.Request{Path: "/"}
		r.Set("X-Amz-Target", "CloudTrail_20131101.LookupEvents")
		out := testutil.MustGet(c.post(caller, "cloudtrail", r, body))(c.t)
		for _, e := range out["Events"].([]any) {
			records = append(records, e.(map[string]any)["CloudTrailEvent"].(string))
		}
		body["NextToken"], more = out["NextToken"]
	}
	return records
}

// wantEvents checks that for each list of texts the audit has a record with all of them, and that neither the audit nor
// the log has a secret.
func (c *script) wantEvents(secrets []string, wanted ...[]string) {
	c.t.Helper()
	records := c.events("root")
	for _, texts := range wanted {
		found := false
		for _, record := range records {
			all := true
			for _, text := range texts {
				all = all && strings.Contains(record, c.expand(text))
			}
			found = found || all
		}
		if !found {
			c.t.Errorf("no record has %q:\n%s", texts, strings.Join(records, "\n"))
		}
	}
	written := strings.Join(records, "\n") + string(testutil.MustGet(os.ReadFile(c.server.LogFile))(c.t))
	for _, secret := range secrets {
		if strings.Contains(written, c.expand(secret)) {
			c.t.Errorf("the audit or the log has the secret %s", secret)
		}
	}
}

func TestSignIn(t *testing.T) {
	c := newScript(t, "AUREOLE_LOG_LEVEL=debug")
	c.runFile("signin.txt")
	// Like the SDK for JavaScript, and unlike that for Go, post names the hash of the body in a header.
	if out, _ := c.post("linked", "signin", &wire.Request{Path: "/_aureole/signin/sign-out"}, nil); out["__type"] !=
		"UnrecognizedClientException" {
		t.Errorf("a session that has ended gets %v, want UnrecognizedClientException", out)
	}
	const login = `"eventName":"ConsoleLogin"`
	c.wantEvents([]string{"Canary", "$link", "$linked_secret", "$linked_token"},
		[]string{login, `"ConsoleLogin":"Success"`, `"userName":"ann"`, `"accessKeyId":"$linked_key"`},
		[]string{login, `"eventType":"AwsConsoleSignIn"`},
		[]string{login, `"ConsoleLogin":"Failure"`, `"arn":"$arn:user/ann"`, "AuthenticationFailed", "127.0.0.1"},
		[]string{login, `"ConsoleLogin":"Failure"`, `"userName":"HIDDEN_DUE_TO_SECURITY_REASONS"`},
		[]string{`"eventName":"SignOut"`})
}

func TestGuessingOldPasswordsIsThrottled(t *testing.T) {
	const change = "ann ChangePassword NewPassword=Other-password-2 OldPassword="
	newScript(t).run(`root CreateUser UserName=ann
root CreateLoginProfile UserName=ann Password=Right-password-1
root UpdateAccountPasswordPolicy AllowUsersToChangePassword=true
root CreateAccessKey UserName=ann => as ann
ann ChangePassword OldPassword=Right-password-1 NewPassword=x => !PasswordPolicyViolation
` + strings.Repeat(change+"x => !AccessDenied old password\n", 10) + change +
		`Right-password-1 => !LimitExceeded too many attempts
anonymous signin.password account=$account userName=ann password=Right-password-1 => !TooManyAttempts`)
}

func TestGuessingPasswordsIsThrottled(t *testing.T) {
	c := newScript(t)
	c.run(`root CreateUser UserName=ann
root CreateLoginProfile UserName=ann Password=Right-password-1
root CreateAccountAlias AccountAlias=acme
root CreateUser UserName=bob
root CreateLoginProfile UserName=bob Password=Right-password-1`)
	for _, user := range []string{"ann", "nobody"} {
		// No spelling of the account or the name gives more attempts.
		c.run(strings.Repeat(fmt.Sprintf(`anonymous signin.password account=acme userName=%s password=x => !AuthenticationFailed
anonymous signin.password account=$account userName=%s password=x => !AuthenticationFailed
`, user, strings.ToUpper(user)), 5))
		c.run("anonymous signin.password account=ACME password=Right-password-1 userName=" + user +
			" => !TooManyAttempts Try again in")
	}
	c.run("anonymous signin.password account=acme userName=bob password=Right-password-1")

	// A form on another site can send only other types.
	body := strings.NewReader(`{"account":"acme","userName":"bob","password":"Right-password-1"}`)
	response := testutil.MustGet(http.Post(c.server.Endpoint+"/_aureole/signin/password", "text/plain", body))(t)
	response.Body.Close()
	if response.StatusCode != http.StatusBadRequest {
		t.Errorf("a password as text/plain gets the status %d, want 400", response.StatusCode)
	}
}

func TestASignInHoldsOnAllNodesAndAfterARestart(t *testing.T) {
	env := []string{"AUREOLE_CLUSTER_ADDRESS=127.0.0.1:0", "AUREOLE_HYPERVISOR=off"}
	first := harness.Start(t, harness.Options{Standalone: true, Env: env})
	// With port 0, the restart would also give the node a new address.
	env = append(env[1:], "AUREOLE_JOIN="+testutil.MustGet(first.Token())(t),
		fmt.Sprint("AUREOLE_CLUSTER_ADDRESS=127.0.0.1:", testutil.MustGet(testutil.FreePort())(t)))
	second := harness.Start(t, harness.Options{Standalone: true, Env: env})
	vars := map[string]string{}
	a, b := &script{t: t, server: first, vars: vars}, &script{t: t, server: second, vars: vars}
	link := strings.TrimSpace(testutil.MustGet(first.CLI("sign-in"))(t))
	_, vars["link"], _ = strings.Cut(link, "/signin/link#")
	b.run("anonymous signin.link token=$link => as web & Arn=*:root")
	a.run("anonymous signin.link token=$link => !AuthenticationFailed\nweb ListUsers")
	testutil.Must(t, second.RestartAll(t.Context()))
	b.run("web ListUsers\nweb signin.sign-out")
	a.run("web ListUsers => !InvalidClientTokenId")
}

func TestTheHostOfABucketKeepsThePathsOfSignIn(t *testing.T) {
	c := newScript(t, "AUREOLE_DOMAIN=s3.test")
	c.run(`root s3.CreateBucket Bucket=site
root s3.DeletePublicAccessBlock Bucket=site
root s3.PutBucketPolicy Bucket=site Policy=Allow(s3:GetObject;arn:aws:s3:::site/*;;*)
root s3.PutObject Bucket=site Key=v1/authorize`)
	reply := testutil.MustGet(wire.Target{Endpoint: c.server.Endpoint}.Send(
		&wire.Request{Method: http.MethodGet, Host: "site.s3.test", Path: "/v1/authorize", NoHash: true}))(t)
	if reply.Status != http.StatusOK {
		t.Errorf("a public object v1/authorize: got %d %s, want the object", reply.Status, reply.Body)
	}
}
