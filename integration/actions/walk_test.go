package actions

import (
	"encoding/json"
	"fmt"
	"math"
	"os"
	"path"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

// Each request is sent twice: plainly, and with everything that its handler ignores. The user's policy asks for the
// condition keys that come from requests, so the explanation of the denial shows what the policy has seen.
func TestIgnoredParametersChangeNeitherDecisionNorRecord(t *testing.T) {
	f := newFixture(t)
	deny, keys := statement("Deny", "*"), object{}
	for key := range strings.FieldsSeq(`aws:TagKeys aws:RequestTag/sample ec2:Attribute ec2:Attribute/InstanceType
		ec2:Attribute/DisableApiStop ec2:Attribute/Size ec2:Add/userId ec2:Remove/group ec2:VolumeSize ec2:VolumeType
		ec2:Encrypted ec2:InstanceType ec2:KeyPairType ec2:Vpc ec2:AvailabilityZone ec2:SnapshotLockDuration
		iam:PolicyARN iam:PermissionsBoundary sts:ExternalId sts:RoleSessionName kms:EncryptionContext:sample
		kms:GrantOperations kms:GranteePrincipal ebs:VolumeSize ebs:Description rbin:Request/ResourceType`) {
		keys[key] = "never"
	}
	deny["Condition"] = object{"StringNotEquals": keys}
	f.setPolicy(deny)

	type pair struct {
		action       action
		plain, noisy string // request IDs
		parameters   bool
	}
	var pairs []pair
	seen := map[string]bool{}
	for _, a := range f.actions {
		for _, in := range []object{f.request(a, false), f.request(a, true)} {
			plain := f.call(f.user, a, in)
			noisy := f.send(f.sign(f.user, a.service.name, a.encode(in, true)))
			want, got := f.decisionOf(plain), f.decisionOf(noisy)
			if noisy.code() != plain.code() || !reflect.DeepEqual(got, want) {
				t.Errorf("%s with ignored parameters: got %s %+v, want %s %+v", a, noisy.code(), got, plain.code(),
					want)
			}
			for key, values := range want.Context {
				seen[key] = seen[key] || values != nil
			}
			pairs = append(pairs, pair{a, plain.id(), noisy.id(), len(in) > 0})
		}
	}
	wanted := []string{"aws:tagkeys", "ebs:volumesize", "ec2:attribute", "iam:policyarn"}
	for _, key := range wanted[:testutil.Size(2, len(wanted))] {
		if !seen[key] {
			t.Errorf("no decision had the key %s, so the comparison shows too little", key)
		}
	}
	recordOf := f.records()
	for _, p := range pairs {
		want, got := recordOf(p.plain), recordOf(p.noisy)
		if !reflect.DeepEqual(got, want) || want.EventName != p.action.name ||
			p.parameters == (string(want.RequestParameters) == "null") {
			t.Errorf("%s with ignored parameters is recorded as %.600s, want %.600s with its parameters", p.action,
				fmt.Sprintf("%s", got), fmt.Sprintf("%s", want))
		}
	}
}

// rule is a row of the first table in docs/reference/permissions.md.
type rule struct {
	action, member string // a pattern; empty if the rights replace that of the action
	rights         []string
}

func readRules(t *testing.T) (rules []rule) {
	text := testutil.MustGet(os.ReadFile("../../docs/reference/permissions.md"))(t)
	page, _, _ := strings.Cut(string(text), "\n## Permissions that")
	for line := range strings.Lines(page) {
		if cells := strings.Split(line, "|"); len(cells) == 5 && strings.Contains(cells[1], "`") {
			rules = append(rules, rule{quoted(cells[1])[0], strings.Join(quoted(cells[2]), ""), quoted(cells[3])})
		}
	}
	return rules
}

// quoted returns the words in backticks.
func quoted(text string) (words []string) {
	for _, m := range regexp.MustCompile("`([^`]+)`").FindAllStringSubmatch(text, -1) {
		words = append(words, m[1])
	}
	return words
}

func TestDocumentedRightsAreEnoughAndEachIsNeeded(t *testing.T) {
	f, rules := newFixtureWith(t, 1), readRules(t)
	check := func(a action, in object, rights []string) {
		for _, right := range rights {
			f.setPolicy(statement("Allow", "*"), statement("Deny", right))
			r := f.call(f.user, a, in)
			if d := f.decisionOf(r); d.Decision != "explicitDeny" || d.Action != right {
				t.Errorf("%s %v while %s is denied: got %d %.300s, want that denial", a, in, right, r.Status, r.Body)
			}
		}
		f.setPolicy(statement("Allow", append([]string{"s3:GetObject"}, rights...)...))
		if r := f.call(f.user, a, in); f.decisionOf(r).Action != "" || r.Status == 500 {
			t.Errorf("%s %v with %v: got %d %.300s, want no denial", a, in, rights, r.Status, r.Body)
		}
	}
	for _, a := range f.actions {
		rights, members := []string{a.String()}, a.members(a.input())
		var further []rule
		for _, r := range rules {
			if ok, _ := path.Match(r.action, a.String()); ok && r.member == "" {
				rights = r.rights
			} else if ok && slices.Contains(members, r.member) {
				further = append(further, r)
			}
		}
		for _, r := range further {
			in := f.request(a, false)
			in[r.member] = f.value(a, r.member, a.Shapes[a.input()].Members[r.member].Shape, true)
			check(a, in, slices.Concat(rights, r.rights))
		}
		check(a, f.request(a, false), rights)
	}
}

// No request may be taken for the action of its signer, unless it is signed for the action's service and with its body.
func TestSignatureHoldsForOneServiceAndItsBody(t *testing.T) {
	f := newFixture(t)
	presign := func(service string, r *wire.Request) *wire.Request {
		who := f.user
		who.Service, r.Host = signingName(service), f.server.Host
		who.PresignV4(r, time.Now(), time.Minute)
		return r
	}
	type attempt struct {
		action   action
		what, id string
	}
	var attempts []attempt
	for i, a := range f.actions {
		if a.String() == "sts:AssumeRoleWithWebIdentity" { // needs no signature
			continue
		}
		in := f.request(a, false)
		requests := map[string]*wire.Request{"": f.sign(f.user, a.service.name, a.encode(in, false))}
		others := []string{"s3", "eks"}
		for n := range testutil.Size(1, len(f.services)) {
			others = append(others, f.services[(i+n)%len(f.services)].name)
		}
		for _, other := range slices.DeleteFunc(others, func(name string) bool { return name == a.service.name }) {
			requests["a signature for "+other] = f.sign(f.user, other, a.encode(in, false))
		}
		link := a.encode(in, false)
		if a.service.name == "ec2" {
			link.Path = "/services/compute/x"
		}
		link.Query = strings.Replace(presign("s3", link).Query, "X-Amz-Credential", "%58-Amz-Credential", 1)
		requests["a link for S3"] = link
		if r := a.encode(in, false); len(r.Body) > 0 && a.Shapes[a.input()].Payload == "" {
			r.NoHash, r.SHA256 = false, wire.UnsignedPayload
			requests["an unsigned body"] = f.sign(f.user, a.service.name, r)
			requests["a body beside a link"] = presign(a.service.name, a.encode(in, false))
		}
		for what, r := range requests {
			response := f.send(r)
			if what != "" && response.Status < 400 {
				t.Errorf("%s with %s returned %d, want an error", a, what, response.Status)
			}
			attempts = append(attempts, attempt{a, what, response.id()})
		}
	}
	recordOf := f.records()
	for _, at := range attempts {
		r := recordOf(at.id)
		taken := r.EventSource == signingName(at.action.service.name)+".amazonaws.com" &&
			r.UserIdentity.AccessKeyID != ""
		if taken != (at.what == "") {
			t.Errorf("%s with %q is recorded as %s; want the signer only for a proper signature", at.action, at.what, r)
		}
	}

	bucket := func(method string) *wire.Request { return &wire.Request{Method: method, Path: "/bucket"} }
	for _, s := range append(f.services, &service{name: "eks"}) {
		if r := f.send(f.sign(f.root, s.name, bucket("PUT"))); r.Status < 400 {
			t.Errorf("CreateBucket with a signature for %s returned %d, want an error", s.name, r.Status)
		}
	}
	if r := f.send(f.sign(f.root, "s3", bucket("GET"))); r.code() != "NoSuchBucket" {
		t.Errorf("after the refused calls, listing the bucket returned %d %s, want NoSuchBucket", r.Status, r.Body)
	}
}

func TestHeaderWithAParameterMustBeSigned(t *testing.T) {
	f := newFixture(t)
	for _, a := range f.actions {
		for name, m := range a.Shapes[a.input()].Members {
			if m.Location != "header" {
				continue
			}
			in := f.request(a, true)
			value := fmt.Sprint(in[name])
			delete(in, name)
			r := f.sign(f.user, a.service.name, a.encode(in, false))
			r.Set(m.LocationName, value)
			if got := f.send(r); !strings.Contains(string(got.Body), "signed header") {
				t.Errorf("%s with an unsigned %s returned %s, want a refusal of the header", a, m.LocationName,
					got.Body)
			}
		}
	}
}

// Bounds of the values for which a model has none, as docs/reference/permissions.md has them.
const (
	maxText = 8 << 10
	maxBlob = 64 << 10
	maxList = 1000
)

// outOfRange returns numbers or times that are beyond the range of their type, or beyond the bounds in the model.
func outOfRange(a action, s *shape) (values []any) {
	switch s.Type {
	case "integer":
		values = []any{math.MaxInt32 + 1, math.MinInt32 - 1}
	case "long":
		values = []any{json.Number("9223372036854775808"), json.Number("-9223372036854775809")}
	case "timestamp":
		if a.isQuery() {
			return []any{"10000-01-01T00:00:00Z"}
		}
		return []any{json.Number("1e12"), json.Number("-1e12")}
	default:
		values = []any{json.Number("1e999"), json.Number("-1e999"), "NaN", "Inf"}
	}
	if s.Max > 0 {
		values = append(values, int(s.Max)+1)
	}
	if s.Min > 0 {
		values = append(values, -1)
	}
	return values
}

// The user has no rights, so an error that names the member comes from the decoder.
func TestEveryValueHasABound(t *testing.T) {
	f := newFixture(t)
	checked := map[string]bool{}
	for _, a := range f.actions {
		// walk checks a value. with returns the request that has the value in its place.
		var walk func(name, shown, shapeName string, with func(any) object)
		refused := func(shown string, in object) bool {
			r := f.call(f.user, a, in)
			return r.Status == 413 ||
				r.Status == 400 && strings.Contains(strings.ToLower(string(r.Body)), strings.ToLower(shown))
		}
		walk = func(name, shown, shapeName string, with func(any) object) {
			s, ok := a.Shapes[shapeName], true
			size := int(min(s.Max, 1<<20)) + 1
			switch s.Type {
			case "structure":
				for _, m := range a.members(shapeName) {
					if key := a.service.name + a.version + shapeName + "." + m; !checked[key] {
						checked[key] = true
						shown = m
						if a.isQuery() {
							shown = a.queryName(shapeName, m)
						}
						walk(m, shown, s.Members[m].Shape, func(v any) object {
							o := f.structure(a, shapeName, false)
							if shapeName == a.input() {
								o = f.request(a, false)
							}
							o[m] = v
							return with(o)
						})
					}
				}
			case "list":
				item := f.value(a, name, s.Member.Shape, false)
				ok = s.Max > 0 && refused(shown, with(slices.Repeat([]any{item}, size))) ||
					refused(shown, with(slices.Repeat([]any{item}, max(size, maxList+1))))
				if !ok && a.Shapes[a.input()].Members[name].Location == "querystring" { // must fit into a URL
					ok = refused(shown, with(slices.Repeat([]any{item}, 101)))
				}
				if !ok && name == "logEvents" { // so long a list is refused before it is decoded
					ok = refused("10000 members", with(slices.Repeat([]any{item}, size)))
				}
				walk(name, shown, s.Member.Shape, func(v any) object { return with([]any{v}) })
			case "map":
				pairs := map[string]string{}
				for i := range 8 {
					pairs[fmt.Sprint(i)] = strings.Repeat("x", maxText/4)
				}
				ok = refused(shown, with(pairs)) &&
					refused(shown, with(map[string]string{"a": strings.Repeat("x", 900_000)}))
			case "string":
				text := func(n int) any { return strings.Repeat("x", max(size, n+1)) }
				if a.Shapes[a.input()].Members[name].Location == "uri" { // the path must keep its slashes
					sample := f.value(a, name, shapeName, false)
					text = func(n int) any { return fmt.Sprint(sample, strings.Repeat("x", n)) }
				}
				ok = refused(shown, with(text(maxText))) || refused(shown, with(text(maxBlob))) ||
					name == "DashboardBody" && refused(shown, with(text(256<<10)))
			case "blob":
				ok = refused(shown, with(make([]byte, max(size, maxBlob)))) ||
					name == a.Shapes[a.input()].Payload && refused(shown, with(make([]byte, 1<<19+1)))
			case "integer", "long", "float", "double", "timestamp":
				// Where the handler checks the model's bounds itself, it must tell the root that this value is wrong.
				byHandler := func(v any) bool {
					if !slices.ContainsFunc(a.ownConstraints, func(m string) bool { return path.Ext(m) == "."+name }) {
						return false
					}
					valid, r := f.call(f.root, a, with(f.value(a, name, shapeName, false))), f.call(f.root, a, with(v))
					return r.Status == 400 && string(r.Body) != string(valid.Body)
				}
				for _, v := range outOfRange(a, s) {
					if !refused(shown, with(v)) && !byHandler(v) {
						t.Errorf("%s takes %v for the %s %s, want an error that names the member", a, v, s.Type, name)
					}
				}
			case "boolean":
			default:
				t.Errorf("%s has the %s %s, whose bound this test cannot check", a, s.Type, name)
			}
			if !ok && (a.service.name == "sqs" || a.service.name == "sns") { // the queue or topic has the bound
				large := strings.Repeat("x", 1<<20+1)
				v := map[string]any{"string": large, "map": map[string]string{"Policy": large}}[s.Type]
				ok = v != nil && f.call(f.root, a, with(v)).Status == 400
			}
			if !ok {
				t.Errorf("%s takes a %s for %s that is too large, want an error that names the member", a, s.Type, name)
			}
		}
		walk("", "", a.input(), func(v any) object { return v.(object) })
	}
	if want := testutil.Size(200, 2000); len(checked) < want {
		t.Errorf("checked %d members, want at least %d", len(checked), want)
	}
}
