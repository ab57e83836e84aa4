package actions

import (
	"cmp"
	"crypto/md5"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

// requestSteps is the budget of a request.
const requestSteps = 8 << 20

// longAgent is a User-Agent with which a decision under costlyCondition takes a sixth of a request's budget.
var longAgent = strings.Repeat("a", 7000)

// costlyCondition is false, and counts as costly for longAgent. It takes little time, because the lengths differ.
func costlyCondition() object {
	return object{"StringEquals": object{"aws:UserAgent": slices.Repeat([]string{"b"}, 1400)}}
}

// largest returns a value in which each outermost list has as many items as its model allows, up to 100.
func (f *fixture) largest(a action, member, shapeName string, value any) any {
	s := a.Shapes[shapeName]
	switch v := value.(type) {
	case object:
		for name := range v {
			v[name] = f.largest(a, name, s.Members[name].Shape, v[name])
		}
	case []any:
		items := slices.Repeat(v[:1], min(cmp.Or(int(s.Max), 100), 100))
		if text, ok := v[0].(string); ok && a.Shapes[s.Member.Shape].Enum == nil { // equal names are decided once
			for i := range items {
				items[i] = fmt.Sprint(text, i)
			}
		}
		return items
	}
	return value
}

func (f *fixture) costlySteps() int {
	return int(testutil.MustGet(f.server.Metric("aureole_costly_policy_steps_total"))(f.t))
}

func TestNoActionEscapesTheBudgetOfItsRequest(t *testing.T) {
	f := newFixtureWith(t, testutil.Size(5, 1))
	deny := statement("Deny", "*")
	deny["Condition"] = costlyCondition()
	f.setPolicy(statement("Allow", "*"))
	document := testutil.MustGet(json.Marshal(object{"Version": "2012-10-17", "Statement": deny}))(t)
	f.must(f.root, "iam:CreatePolicy", object{"PolicyName": "costly", "PolicyDocument": string(document)})
	f.must(f.root, "iam:AttachUserPolicy",
		object{"UserName": "walker", "PolicyArn": "arn:aws:iam::" + f.account + ":policy/costly"})
	f.must(f.root, "iam:CreateUser", object{"UserName": "sample"})
	exhausted, before := 0, f.costlySteps()
	for _, a := range f.actions {
		for _, full := range []bool{false, true} {
			input := f.largest(a, "", a.input(), f.request(a, full)).(object)
			// Reading the metrics is slow. Lists are what multiplies decisions, so only the long tier sends the rest.
			lists := strings.Count(string(testutil.MustGet(json.Marshal(input))(t)), `":[`)
			if lists < testutil.Size(1, 0) {
				continue
			}
			r := f.sign(f.user, a.service.name, a.encode(input, false))
			r.Set("User-Agent", longAgent)
			f.send(r)
			after := f.costlySteps()
			if steps := after - before; steps > requestSteps+1 {
				t.Errorf("%s took %d steps, want at most %d", a, steps, requestSteps)
			} else if steps > requestSteps*9/10 {
				exhausted++
			}
			before = after
		}
	}
	if want := testutil.Size(5, 30); exhausted < want {
		t.Errorf("%d requests have spent their budgets, want at least %d, or the walk shows too little", exhausted, want)
	}
}

func TestKeysOfDeleteObjectsShareOneBudget(t *testing.T) {
	f := newFixtureWith(t, 100)
	s3 := func(method, query, body string) *wire.Request {
		r := &wire.Request{Method: method, Host: f.server.Host, Path: "/books", Query: query, Body: []byte(body)}
		sum := md5.Sum(r.Body)
		r.Set("Content-MD5", base64.StdEncoding.EncodeToString(sum[:]))
		return r
	}
	policy := `{"Statement":[{"Effect":"Deny","Principal":"*","Action":"s3:DeleteObject","Resource":"arn:aws:s3:::books/*",
		"Condition":{"StringLike":{"aws:UserAgent":[` + strings.Repeat(`"*aaaaaaaaaaaaaa?b*",`, 249) + `"b"]}}}]}`
	for _, r := range []*wire.Request{s3("PUT", "", ""), s3("PUT", "policy", policy)} {
		if got := f.send(f.sign(f.root, "s3", r)); got.Status >= 300 {
			t.Fatalf("PUT ?%s returned %d %s", r.Query, got.Status, got.Body)
		}
	}
	keys := "<Delete>" + strings.Repeat("<Object><Key>k</Key></Object>", 1000) + "</Delete>"
	honest := f.sign(f.root, "s3", s3("POST", "delete", keys))
	honest.Set("User-Agent", "aws-cli/2")
	if got := f.send(honest); strings.Count(string(got.Body), "<Deleted>") != 1000 || f.costlySteps() != 0 {
		t.Errorf("with a short User-Agent, DeleteObjects took %d steps and returned %.300s", f.costlySteps(), got.Body)
	}
	unsigned := s3("POST", "delete", keys)
	unsigned.Set("User-Agent", longAgent)
	if got, steps := f.send(unsigned), f.costlySteps(); got.Status != 403 || steps != requestSteps+1 {
		t.Errorf("an unsigned DeleteObjects took %d steps and returned %d, want one budget and 403", steps, got.Status)
	}

	// The owner's limits refuse a stranger's costly request, and no other.
	testutil.MustGet(f.server.CLI("admin", "quota", "set", "--account", f.account, "concurrent-calls=0"))(t)
	if got := f.send(unsigned); got.Status != 503 || !strings.Contains(string(got.Body), "SlowDown") {
		t.Errorf("beyond the limits of the bucket's owner, the request returned %d %.300s", got.Status, got.Body)
	}
	if got := f.send(s3("POST", "delete", keys)); got.Status != 403 {
		t.Errorf("a cheap unsigned request returned %d %.300s, want 403", got.Status, got.Body)
	}
}
