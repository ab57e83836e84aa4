package server_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
	"github.com/aureole-cloud/aureole/netfw"
)

// operator returns the root of the operator's account.
func (s *cloud) operator() *resident {
	r := &resident{Client: s.connect(""), t: s.t}
	r.Target.Access, r.Target.Secret = accessKey, secretKey
	r.Account = r.must(tenant.Query("sts", "GetCallerIdentity", "")).Text("Account")
	return r
}

// newUser returns a user of the account of root, without a policy.
func (s *cloud) newUser(root *resident, name string) *resident {
	root.must(tenant.Query("iam", "CreateUser", "UserName=%s", name))
	key := root.must(tenant.Query("iam", "CreateAccessKey", "UserName=%s", name))
	u := &resident{Client: s.connect(name), t: s.t}
	u.Target.Access, u.Target.Secret, u.Account = key.Text("AccessKeyId"), key.Text("SecretAccessKey"), root.Account
	return u
}

// setPolicy gives a user of r's account an inline policy with statements.
func (r *resident) setPolicy(user string, statements ...string) {
	r.must(tenant.Query("iam", "PutUserPolicy", "UserName=%s&PolicyName=p&PolicyDocument=%s", user,
		url.QueryEscape(`{"Version":"2012-10-17","Statement":[`+strings.Join(statements, ",")+`]}`)))
}

func allow(element, action string) string {
	return fmt.Sprintf(`{"Effect":"Allow",%q:%q,"Resource":"*"}`, element, action)
}

func adminCall(method, path, body string) tenant.Call {
	return tenant.REST("aureole", method, "/admin/v1/"+path, []byte(body))
}

func (r *resident) send(call tenant.Call) *wire.Reply {
	r.t.Helper()
	return testutil.MustGet(r.Send(call))(r.t)
}

// harmlessCall returns a call of a route that changes nothing even if it is allowed.
func harmlessCall(rt adminapi.Route) tenant.Call {
	body := ""
	if rt.Method == http.MethodPost || rt.Method == http.MethodPut {
		body = `{"unknown":1}`
	}
	return adminCall(rt.Method, regexp.MustCompile(`\{\w+\}`).ReplaceAllString(rt.Path, "none"), body)
}

func TestEveryAdminRouteIsDecidedByItsReachAndItsAction(t *testing.T) {
	c := settings(t.TempDir())
	c.RemoteJoinTokens = true
	s := startCloud(t, c)
	operator, other := s.operator(), s.newResident("tenant", 1)
	user, power, admin := s.newUser(operator, "user"), s.newUser(operator, "power"), s.newUser(other, "admin")
	operator.must(tenant.Query("iam", "AttachUserPolicy",
		"UserName=power&PolicyArn=arn:aws:iam::aws:policy/PowerUserAccess"))
	other.setPolicy("admin", allow("Action", "*"), allow("Action", "aureole:*"))
	forger, stranger := s.operator(), s.operator()
	forger.Target.Secret, stranger.Target.Access = "a-wrong-secret", "AKIDUNKNOWN"
	anonymous := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	docs := string(testutil.MustGet(os.ReadFile("../../../docs/reference/admin-api.md"))(t))

	for _, rt := range adminapi.Routes() {
		call, action := harmlessCall(rt), "aureole:"+rt.Action
		if row := fmt.Sprintf("| `%s` | `%s %s` | %s |", rt.Action, rt.Method, rt.Path, rt.Reach); !strings.Contains(
			docs, row) {
			t.Errorf("the reference lacks the row %s", row)
		}
		check := func(who string, r *resident, call tenant.Call, allowed bool) {
			t.Helper()
			reply := r.send(call)
			body := tenant.Body(reply.Body)
			code := body.Text("code")
			if (reply.Status != http.StatusForbidden) != allowed || reply.Status >= 500 ||
				code == "UnknownOperationException" {
				t.Errorf("%s by %s: got %d %s, want allowed=%v", action, who, reply.Status, body, allowed)
			}
			if reply.Header.Get("x-amzn-RequestId") == "" ||
				reply.Status >= 400 && (code == "" || body.Text("message") == "") {
				t.Errorf("%s by %s: the response lacks its id, code or message: %v %s", action, who, reply.Header, body)
			}
		}
		own, reachable := rt.Reach == adminapi.AnyAccount, rt.Reach != adminapi.SocketOnly
		rootOnly := rt.Action == "GetOwnRecoveryReview" || rt.Action == "ReleaseOwnWork"
		check("a tenant's root", other, call, own)
		own = own && !rootOnly
		check("a tenant's administrator", admin, call, own)
		check("a power user of the operator", power, call, own)
		check("the operator's root", operator, call, reachable)
		check("a wrong secret", forger, call, false)
		check("an unknown key", stranger, call, false)
		operator.setPolicy("user", allow("Action", "aureole:*"),
			fmt.Sprintf(`{"Effect":"Deny","Action":%q,"Resource":"*"}`, action))
		check("the operator's user with all other rights", user, call, false)
		operator.setPolicy("user", allow("Action", "s3:*"))
		check("the operator's user without a right", user, call,
			rt.Action == "GetOwnAccess" || rt.Action == "ListOwnBuckets")
		operator.setPolicy("user", allow("Action", "*"))
		check("the operator's administrator", user, call, own)
		operator.setPolicy("user", allow("Action", action))
		check("the operator's user with the right", user, call, reachable && !rootOnly)

		unsigned := testutil.MustGet(http.NewRequest(rt.Method, s.Info().Endpoint+call.Request.Path, nil))(t)
		resp := testutil.MustGet(anonymous.Do(unsigned))(t)
		resp.Body.Close()
		if resp.StatusCode < 400 || resp.Header.Get("x-amz-request-id") == "" {
			t.Errorf("%s without a signature: got %s %v, want an error of S3", action, resp.Status, resp.Header)
		}
	}
}

func TestAdminAPILeavesTheBucketAdminAlone(t *testing.T) {
	operator := startCloud(t, settings(t.TempDir())).operator()
	operator.must(tenant.REST("s3", "PUT", "/admin", nil))
	operator.must(tenant.REST("s3", "PUT", "/admin/v1/status", []byte("an object")))
	if got := operator.must(tenant.REST("s3", "GET", "/admin/v1/status", nil)); string(got) != "an object" {
		t.Errorf("S3 returned %s, want the object", got)
	}
	if got := operator.must(adminCall("GET", "status", "")); got.Text("region") != "us-east-1" {
		t.Errorf("the admin API returned %s, want the status", got)
	}
}

func TestAdminAPIRefusesWhatItMustNotRead(t *testing.T) {
	operator := startCloud(t, settings(t.TempDir())).operator()
	unsignedBody := adminCall("POST", "accounts", `{"name":"x"}`)
	unsignedBody.Request.SHA256 = "UNSIGNED-PAYLOAD"
	for _, tc := range []struct {
		call   tenant.Call
		status int
		text   string
	}{
		{unsignedBody, 403, "must cover the body"},
		{adminCall("POST", "accounts", `{"name":"`+strings.Repeat("x", 70<<10)+`"}`), 400, "too large"},
		{adminCall("POST", "accounts?name=decoy", `{"name":"x"}`), 400, "no parameter"},
		{adminCall("POST", "ring/plan", `{"verb":"add","device":{"path":"/etc"}}`), 400, "only on the admin socket"},
		{adminCall("POST", "ring/devices/1/remove", ""), 404, "the device action must be"},
		{adminCall("GET", "nothing", ""), 404, "GET /admin/v1/nothing"},
	} {
		reply := operator.send(tc.call)
		if reply.Status != tc.status || !strings.Contains(string(reply.Body), tc.text) {
			t.Errorf("%s: got %d %.300s, want %d with %q", tc.call.Name, reply.Status, reply.Body, tc.status, tc.text)
		}
	}
}

func TestRemoteAdminCanBeTurnedOff(t *testing.T) {
	c := settings(t.TempDir())
	c.RemoteAdmin = false
	operator := startCloud(t, c).operator()
	for _, rt := range adminapi.Routes() {
		if reply := operator.send(harmlessCall(rt)); (reply.Status != 403) != (rt.Reach == adminapi.AnyAccount) {
			t.Errorf("%s, which is for %s: got %d %s", rt.Action, rt.Reach, reply.Status, reply.Body)
		}
	}
}

func TestTokensAndDelegationNeedTheirSettings(t *testing.T) {
	operator := startCloud(t, settings(t.TempDir())).operator()
	for setting, call := range map[string]tenant.Call{
		"--remote-join-tokens": adminCall("POST", "cluster/tokens", `{"valid":60000000000,"address":"127.0.0.1:0"}`),
		"--delegate-accounts":  tenant.Query("iam", "ListUsers", "DelegateAccount=%s", operator.Account),
	} {
		if reply := operator.send(call); reply.Status != 403 || !strings.Contains(string(reply.Body), setting) {
			t.Errorf("%s: got %d %s, want a refusal that names %s", call.Name, reply.Status, reply.Body, setting)
		}
	}
}

func TestGuestsGetNoActionOfTheOperator(t *testing.T) {
	first, second := nodeSettings(t, "first", "127.0.7.5"), nodeSettings(t, "second", "127.0.7.6")
	first.RemoteJoinTokens, first.DelegateAccounts = true, true
	s := startCloud(t, first)
	second.Join, second.ComputeOnly = token(t, first), true
	account := s.operator().Account
	for _, node := range []*cloud{s, startCloud(t, second)} {
		guest := &resident{Client: node.connect(""), t: t}
		guest.Target = fromGuest(t, node.running, s.operator().Target, netfw.Origin{})
		guest.must(adminCall("GET", "usage", ""))
		calls := []tenant.Call{
			tenant.Query("iam", "ListAccounts", ""), tenant.Query("iam", "ListUsers", "DelegateAccount=%s", account),
			tenant.Query("ec2", "CreateTags", "ResourceId.1=ami-12345678&Tag.1.Key=/aws/service/linux"),
		}
		for _, rt := range adminapi.Routes() {
			if rt.Reach == adminapi.Operator {
				calls = append(calls, harmlessCall(rt))
			}
		}
		for _, call := range calls {
			if reply := guest.send(call); reply.Status != 403 || !strings.Contains(string(reply.Body),
				"VPC endpoint") {
				t.Errorf("%s by a guest: got %d %.200s, want a refusal", call.Name, reply.Status, reply.Body)
			}
		}
	}
}

func TestAdminCallsOnTheEndpointAreAuditedAndThrottled(t *testing.T) {
	c := settings(t.TempDir())
	c.RemoteJoinTokens = true
	s := startCloud(t, c)
	operator := s.operator()
	user := s.newUser(operator, "olga")
	operator.setPolicy("olga", allow("Action", "aureole:Create*"), allow("Action", "aureole:PutTarget"),
		allow("Action", "aureole:GetRing"))
	made := user.must(adminCall("POST", "accounts", `{"name":"red"}`))
	token := user.must(adminCall("POST", "cluster/tokens", `{"valid":60000000000,"address":"127.0.0.1:0"}`))
	if reply := user.send(adminCall("PUT", "targets/hook",
		`{"kind":"webhook","url":"http://h/in-the-url","secret":"in-the-body"}`)); reply.Status != 204 {
		t.Errorf("PutTarget: got %d %s, want 204", reply.Status, reply.Body)
	}
	user.must(adminCall("GET", "ring", ""))
	user.must(adminCall("GET", "access?actions=iam%3ACreateAccessKey", ""))
	user.send(adminCall("PUT", "accounts/"+made.Text("account")+"/closed", "true"))
	records := strings.ReplaceAll(string(operator.must(tenant.JSON("cloudtrail", "CloudTrail_20131101.LookupEvents",
		`{"LookupAttributes":[{"AttributeKey":"EventSource","AttributeValue":"admin.aureole"}]}`))), `\`, "")
	for _, want := range []string{
		`"CreateAccount"`, `"CreateJoinToken"`, `"PutTarget"`, `"SetAccountClosed"`, `"AccessDeniedException"`,
		`"userName":"olga"`, `"name":"red"`, `"id":"` + made.Text("account"), `"sourceIPAddress":"127.0.0.1"`,
		`"GetOwnAccess"`,
	} {
		if !strings.Contains(records, want) {
			t.Errorf("the audit lacks %s: %s", want, records)
		}
	}
	for _, unwanted := range []string{made.Text("secretKey"), token.Text("token"), "in-the-", "GetRing"} {
		if strings.Contains(records, unwanted) {
			t.Errorf("the audit has %q: %s", unwanted, records)
		}
	}

	s.setQuota(operator, "concurrent-calls", 0)
	if reply := user.send(adminCall("GET", "ring", "")); reply.Status != http.StatusTooManyRequests {
		t.Errorf("a call beyond the account's limit: got %d %s, want 429", reply.Status, reply.Body)
	}
}

func TestUsageIsThatOfTheCallersAccount(t *testing.T) {
	s := startCloud(t, settings(t.TempDir()))
	small, large := s.newResident("small", 1), s.newResident("large", 3)
	s.setQuota(large, "instances", 7)
	usage := func(r *resident) (u adminapi.Usage) {
		testutil.Must(t, json.Unmarshal(r.must(adminCall("GET", "usage", "")), &u))
		return u
	}
	before := usage(small)
	small.must(tenant.REST("s3", "PUT", "/counted", nil))
	small.must(tenant.REST("s3", "PUT", "/counted/key", make([]byte, 1000)))
	if u := usage(small); u.AccountID != small.Account || u.Operator || u.Objects != before.Objects+1 ||
		u.Bytes != before.Bytes+1000 || u.Buckets != before.Buckets+1 {
		t.Errorf("after an object of 1000 bytes the usage is %+v; before it was %+v", u, before)
	}
	want := adminapi.QuotaUsage{Name: "instances", Unit: "count", Used: 3, Limit: 7}
	if u := usage(large); !slices.Contains(u.Quotas, want) || u.Quotas[0].Limit != adminapi.Unlimited {
		t.Errorf("the quotas are %+v, want %+v and unlimited objects", u.Quotas, want)
	}
	if u := usage(s.operator()); !u.Operator || u.Objects != 0 {
		t.Errorf("the operator's usage is %+v, want an empty account of the operator", u)
	}

	call := adminCall("GET", "usage", "")
	few := small.allocations(call, 10)
	for i := range 200 {
		small.must(tenant.REST("s3", "PUT", fmt.Sprint("/counted/", i), nil))
	}
	if many := small.allocationsDownTo(call, few+50); many > few+50 {
		t.Errorf("200 more objects took the call from %d to %d allocations", few, many)
	}
}

// deniedID makes a call that must be denied, and returns the id of its request.
func (r *resident) deniedID(call tenant.Call) string {
	r.t.Helper()
	reply := r.send(call)
	if reply.Status != http.StatusForbidden {
		r.t.Fatalf("%s: got %d %s, want 403", call.Name, reply.Status, reply.Body)
	}
	return reply.Header.Get("x-amz-request-id") + reply.Header.Get("x-amzn-RequestId")
}

// why returns the explanation of a denial. S3 observes a request after its response.
func (r *resident) why(id string) (text string) {
	r.t.Helper()
	testutil.Eventually(r.t, "the denial is known", func() bool {
		reply := r.send(adminCall("GET", "denials/"+id, ""))
		text = string(reply.Body)
		return reply.Status == http.StatusOK
	})
	return text
}

func TestDenialIsExplainedOnlyToItsAccount(t *testing.T) {
	s := startCloud(t, settings(t.TempDir()))
	red, blue := s.newResident("red", 1), s.newResident("blue", 1)
	ann := s.newUser(red, "ann")
	red.setPolicy("ann", `{"Sid":"Mine","Effect":"Allow","Action":"s3:*","Resource":"*"}`,
		`{"Sid":"NoVpcs","Effect":"Deny","Action":"ec2:DescribeVpcs","Resource":"*",`+
			`"Condition":{"Bool":{"aws:SecureTransport":"false"}}}`)
	has := func(text string, parts ...string) {
		t.Helper()
		for _, part := range parts {
			if unwanted, not := strings.CutPrefix(part, "!"); strings.Contains(text, unwanted) == not {
				t.Errorf("the explanation does not match %s: %s", part, text)
			}
		}
	}
	id := ann.deniedID(tenant.Query("ec2", "DescribeVpcs", ""))
	has(red.why(id), `"decision":"explicitDeny"`, `"action":"ec2:DescribeVpcs"`, "user/ann", "!otherAccount",
		`"statement":{"Action":["ec2:DescribeVpcs"],"Condition":{"Bool":{"aws:SecureTransport":["false"]}},`+
			`"Effect":"Deny","Resource":["*"],"Sid":"NoVpcs"}`)
	has(red.why(ann.deniedID(tenant.Query("iam", "ListUsers", ""))), `"decision":"implicitDeny"`, "!Statements")
	for name, r := range map[string]*resident{"another tenant": blue, "the operator": s.operator()} {
		for _, id := range []string{id, "last"} {
			if reply := r.send(adminCall("GET", "denials/"+id, "")); reply.Status != http.StatusNotFound {
				t.Errorf("%s asked for the denial %s and got %d %s, want 404", name, id, reply.Status, reply.Body)
			}
		}
	}

	// With access control lists, the new object would be the caller's, but the policy is still the bucket owner's.
	for bucket, ownership := range map[string]string{"plain": "BucketOwnerEnforced", "lists": "ObjectWriter"} {
		create := tenant.REST("s3", "PUT", "/"+bucket, nil)
		create.Request.Set("x-amz-object-ownership", ownership)
		blue.must(create)
		blue.must(tenant.REST("s3", "PUT", "/"+bucket+"?policy", fmt.Appendf(nil, `{"Statement":{"Sid":"Theirs",
			"Effect":"Deny","Principal":"*","Action":"s3:PutObject*","Resource":"arn:aws:s3:::%s/*",
			"Condition":{"StringNotEquals":{"aws:Referer":"password"}}}}`, bucket)))
		id := ann.deniedID(tenant.REST("s3", "PUT", "/"+bucket+"/key", nil))
		has(red.why(id), `"otherAccount":true`, "!Mine", "!Theirs", "!password", "!eferer", `!"decision"`)
		has(string(testutil.MustGet(s.admin.Why(t.Context(), id))(t)), "Theirs", "password")
	}
}

func TestRefusalRevealsNothingAboutTheResourceOfAnotherAccount(t *testing.T) {
	s := startCloud(t, settings(t.TempDir()))
	red, blue := s.newResident("red", 1), s.newResident("blue", 1)
	ann := s.newUser(red, "ann")
	blue.must(tenant.REST("s3", "PUT", "/private", nil))
	put := tenant.REST("s3", "PUT", "/private/key", nil)
	put.Request.Set("x-amz-tagging", "patient=alice")
	blue.must(put)
	role := blue.must(tenant.Query("iam", "CreateRole",
		"RoleName=r&Tags.member.1.Key=patient&Tags.member.1.Value=alice&AssumeRolePolicyDocument=%s",
		url.QueryEscape(`{"Statement":{"Effect":"Deny","Principal":{"AWS":"*"},"Action":"sts:AssumeRole"}}`))).Text("Arn")
	assume := func(arn string) tenant.Call {
		return tenant.Query("sts", "AssumeRole", "RoleSessionName=ann&RoleArn=%s", arn)
	}
	varying := regexp.MustCompile(`"(requestId|time)":"[^"]*"|role/\w|private/\w+`)
	// The second call of each pair is for a resource that does not exist.
	for _, calls := range [][]tenant.Call{
		{tenant.REST("s3", "GET", "/private/key", nil), tenant.REST("s3", "GET", "/private/none", nil)},
		{assume(role), assume(strings.TrimSuffix(role, "r") + "x")},
	} {
		seen := map[string]bool{} // an explanation has the message of the response too
		for _, effect := range []string{"Allow", "Deny"} {
			for _, guess := range []string{"a*", "b*"} {
				const statement = `{"Effect":%q,"Action":"*","Resource":"*","Condition":{"StringLike":{%q:%q}}}`
				red.setPolicy("ann", fmt.Sprintf(statement, effect, "s3:ExistingObjectTag/patient", guess),
					fmt.Sprintf(statement, effect, "aws:ResourceTag/patient", guess))
				for _, call := range calls {
					seen[varying.ReplaceAllString(red.why(ann.deniedID(call)), "")] = true
				}
			}
		}
		if len(seen) != 1 {
			t.Errorf("%s: the refusals differ: %v", calls[0].Name, seen)
		}
	}
}

func TestDenialIsFoundThroughAnotherNode(t *testing.T) {
	first, second := nodeSettings(t, "first", "127.0.7.3"), nodeSettings(t, "second", "127.0.7.4")
	a := startCloud(t, first)
	second.Join = token(t, first)
	b := startCloud(t, second)
	id := a.newUser(a.operator(), "ann").deniedID(tenant.Query("iam", "ListUsers", ""))
	if text := b.operator().why(id); !strings.Contains(text, "iam:ListUsers") {
		t.Errorf("the other node explains %s", text)
	}
}

func TestTaskGoesOnAfterItsRequest(t *testing.T) {
	s := startCloud(t, settings(t.TempDir()))
	operator := s.operator()
	operator.must(tenant.REST("s3", "PUT", "/bucket", nil))
	operator.must(tenant.REST("s3", "PUT", "/bucket/key", randomBytes(1<<20)))
	if reply := operator.send(adminCall("POST", "tasks/scrub?wait=false", "")); reply.Status != http.StatusNoContent {
		t.Fatalf("starting a scrub: got %d %s, want 204", reply.Status, reply.Body)
	}
	var scrub adminapi.TaskState
	testutil.Eventually(t, "the scrub has ended", func() bool {
		scrub = testutil.MustGet(s.admin.ListTasks(t.Context()))(t)[0]
		return !scrub.Running
	})
	if scrub.Result == nil || scrub.Result.Counts["bytes"] < 1<<20 || scrub.Error != "" {
		t.Errorf("the scrub has ended as %+v, want a result with the object's bytes", scrub)
	}
}
