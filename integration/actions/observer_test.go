package actions

import (
	"crypto/md5"
	"encoding/base64"
	"encoding/json"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

// observer finds out which resources and condition keys policies see. testdata/requests.txt sets it up.
type observer struct {
	*cloud
	vars        map[string]string
	requests    map[string][]string // by the action in policies: what follows the action in testdata/requests.txt
	lastFailure []byte
}

func newObserver(t *testing.T) *observer {
	c := newCloud(t)
	o := &observer{cloud: c, requests: map[string][]string{}, vars: map[string]string{
		"account": c.account, "key": c.key, "zone": c.zone, "region": c.server.Region, "image": c.image(),
		"snapshot": c.snapshot(false),
	}}
	certificate, key, ca := harness.Certificates(t)
	authority := &wire.Request{Method: "PUT", Path: "/disks/ca", Body: testutil.MustGet(os.ReadFile(ca))(t)}
	c.send(c.sign(c.root, "s3", authority))
	for name, file := range map[string]string{"certificate": certificate, "privateKey": key} {
		pem := testutil.MustGet(os.ReadFile(file))(t)
		o.vars[name] = strings.ReplaceAll(string(pem), "\n", `\n`)
		o.vars[name+"64"] = base64.StdEncoding.EncodeToString(pem)
	}
	c.samples = map[string]any{}
	for _, line := range dataLines(t, "requests.txt") {
		head, rest, _ := strings.Cut(o.expand(line), " = ")
		words := strings.Fields(head)
		for _, name := range words[1:] {
			switch words[0] {
			case "let":
				o.vars[name] = rest
			case "sample":
				c.samples[name] = o.parse(rest)
			case "request":
				o.requests[name] = append(o.requests[name], rest)
			case "create":
				o.create(name, rest)
			case "running":
				o.awaitInstance(name, "running")
			default:
				t.Fatalf("unknown command in %q", line)
			}
		}
	}
	return o
}

// parse converts a value in YAML's flow style to the types of object.
func (o *observer) parse(text string) any {
	var wrapped object // the decoder gives nested maps the type of the outermost one
	if err := yaml.Unmarshal([]byte("value: "+text), &wrapped); err != nil {
		o.t.Fatalf("%s: %v", text, err)
	}
	return wrapped["value"]
}

func (o *observer) create(name, text string) {
	text, results, _ := strings.Cut(text, " => ")
	r := o.send(o.written(o.root, name, text)[0])
	if r.Status >= 300 {
		o.t.Fatalf("%s %.200s returned %d %s, want success", name, text, r.Status, r.Body)
	}
	for result := range strings.FieldsSeq(results) {
		variable, field, _ := strings.Cut(result, "=")
		o.vars[variable] = r.field(field) + r.Header.Get(field)
	}
}

// actionNames returns the implemented actions. Those of S3, which has no model here, come from its generated page.
func (o *observer) actionNames() []string {
	all := slices.Collect(maps.Keys(o.requests))
	for _, s := range o.services {
		for _, name := range s.built {
			all = append(all, action{s, name}.String())
		}
	}
	page := testutil.MustGet(os.ReadFile("../../docs/reference/s3-rights.md"))(o.t)
	_, table, _ := strings.Cut(string(page), "---|\n")
	for line := range strings.Lines(table) {
		if cells := strings.Split(line, "|"); len(cells) > 4 {
			for name := range strings.FieldsSeq(cells[2] + cells[3]) {
				all = append(all, "s3:"+name)
			}
		}
	}
	// These are permissions without an operation of their own, and without a request in testdata.
	all = append(all, "signin:AuthorizeOAuth2Access", "signin:CreateOAuth2Token", "s3:ReplicateObject",
		"s3:ReplicateDelete", "s3:ReplicateTags", "s3:GetObjectVersionForReplication")
	slices.Sort(all)
	return slices.Compact(all)
}

// operations returns the operations with a name. Elastic Load Balancing has two APIs.
func (o *observer) operations(name string) (all []action) {
	prefix, name, _ := strings.Cut(name, ":")
	for _, s := range o.services {
		if s.name == prefix && slices.Contains(s.built, name) {
			all = append(all, action{s, name})
		}
	}
	return all
}

// written returns the signed forms of a request in testdata/requests.txt.
func (o *observer) written(who wire.Signer, name, text string) (all []*wire.Request) {
	if strings.HasPrefix(name, "s3:") {
		link, signer := o.s3Request(text), who
		signer.Service, link.Host = "s3", o.server.Host
		signer.PresignV4(link, time.Now(), time.Hour)
		return []*wire.Request{o.sign(who, "s3", o.s3Request(text)), link}
	}
	if text[0] != '{' {
		name, text, _ = strings.Cut(text, " ")
	}
	given := o.parse(text).(object)
	for _, a := range o.operations(name) {
		in := o.request(a, false)
		maps.Copy(in, given)
		unknown := func(member string) bool { return a.Shapes[a.input()].Members[member].Shape == "" }
		if !slices.ContainsFunc(slices.Collect(maps.Keys(in)), unknown) {
			all = append(all, o.signed(who, a, in))
		}
	}
	if all == nil {
		o.t.Fatalf("no operation %s takes %s", name, text)
	}
	return all
}

// signed makes the user's requests to EC2 dry runs, so that a missed denial leaves the resources as they are.
func (o *observer) signed(who wire.Signer, a action, in object) *wire.Request {
	if who.Access == o.user.Access && a.service.name == "ec2" && a.Shapes[a.input()].Members["DryRun"].Shape != "" &&
		in["DryRun"] != false {
		in["DryRun"] = true
	}
	return o.sign(who, a.service.name, a.encode(in, false))
}

// s3Request parses "METHOD /path?query header:value... <body>".
func (o *observer) s3Request(text string) *wire.Request {
	r := new(wire.Request)
	if i := strings.IndexAny(text, "<{"); i >= 0 {
		text, r.Body = text[:i], []byte(text[i:])
		sum := md5.Sum(r.Body)
		r.Set("Content-MD5", base64.StdEncoding.EncodeToString(sum[:]))
	}
	words := strings.Fields(text)
	r.Method = words[0]
	r.Path, r.Query, _ = strings.Cut(words[1], "?")
	for _, header := range words[2:] {
		name, value, _ := strings.Cut(header, ":")
		r.Set(name, value)
	}
	return r
}

// candidates returns the requests for an action: those in testdata, and from the model one with the required members,
// one with all, one for each optional member, and one for each resource type that can be tagged on creation.
func (o *observer) candidates(name string, rows []referenceRow) (all []*wire.Request) {
	for _, text := range o.requests[name] {
		all = append(all, o.written(o.user, name, text)...)
	}
	for _, a := range o.operations(name) {
		required, full := o.request(a, false), o.request(a, true)
		for _, r := range rows {
			if full["TagSpecifications"] != nil && slices.Contains(r.keys, "aws:TagKeys") {
				in, tag := maps.Clone(full), object{"Key": "sample", "Value": "sample"}
				in["TagSpecifications"] = []any{object{"ResourceType": r.resourceType, "Tags": []any{tag}}}
				all = append(all, o.signed(o.user, a, in))
			}
		}
		all = append(all, o.signed(o.user, a, required), o.signed(o.user, a, full))
		for _, member := range a.members(a.input()) {
			if required[member] == nil && !strings.HasPrefix(name, "ec2:Describe") {
				in := maps.Clone(required)
				in[member] = full[member]
				all = append(all, o.signed(o.user, a, in))
			}
		}
	}
	return all
}

// probes maps the keys that a policy must ask for to the keys of the reference, which have placeholders.
func (o *observer) probes(name string, rows []referenceRow) map[string]string {
	all := map[string]string{}
	for _, r := range rows {
		for _, key := range r.keys {
			if strings.Contains(key, ".") { // the claims of identity providers would not fit into a policy
				continue
			}
			fillers := []string{"sample"}
			if key == "ec2:Attribute/*" {
				a := o.operations(name)[0]
				for _, member := range a.members(a.input()) {
					fillers = append(fillers, a.queryName(a.input(), member))
				}
			}
			for _, filler := range fillers {
				all[strings.ToLower(strings.ReplaceAll(key, "*", filler))] = key
			}
		}
	}
	return all
}

// denyOnly allows the user everything but an action on some resources. A further statement asks for the probes.
func (o *observer) denyOnly(name, arn string, probes map[string]string) {
	deny, ask, variables := statement("Deny", name), statement("Allow", name), ""
	for key := range probes {
		variables += "${" + key + ",''}"
	}
	deny["Resource"], ask["Condition"] = arn, object{"StringEquals": object{"aws:username": variables}}
	text := testutil.MustGet(json.Marshal(object{
		"Version": "2012-10-17", "Statement": []any{statement("Allow", "*"), deny, ask},
	}))(o.t)
	o.must(o.root, "iam:PutGroupPolicy",
		object{"GroupName": "observed", "PolicyName": "p", "PolicyDocument": string(text)})
}

// observe returns the facts of the rows that some denial of an action has shown. It does not insist on excused facts.
func (o *observer) observe(name string, rows []referenceRow, excused func(fact) bool) map[fact]bool {
	seen, probes, requests := map[fact]bool{}, o.probes(name, rows), o.candidates(name, rows)
	o.lastFailure = nil
	incomplete := func(r referenceRow) bool {
		return r.resourceType != none && !seen[fact{name, r.resourceType, none}] ||
			slices.ContainsFunc(r.keys, func(key string) bool {
				f := fact{name, r.resourceType, key}
				return !seen[f] && !excused(f)
			})
	}
	note := func(r referenceRow, d decision) {
		seen[fact{name, r.resourceType, none}] = true
		for key, values := range d.Context {
			if len(values) > 0 {
				seen[fact{name, r.resourceType, probes[key]}] = true
			}
		}
	}
	try := func(arn string, wanted ...referenceRow) {
		for i := 0; i < len(requests) && slices.ContainsFunc(wanted, incomplete); i++ {
			if i == 0 {
				o.denyOnly(name, arn, probes)
			}
			response := o.send(requests[i])
			d := o.decisionOf(response)
			if d.Action != name {
				o.lastFailure = response.Body
			}
			for _, r := range rows {
				if d.Action == name && matches(r.arn, d.Resource) {
					note(r, d)
				}
			}
		}
	}
	// Denying everything comes first, because then no request takes effect. But a denial shows only one resource.
	try("*", rows...)
	for _, r := range rows {
		try(r.arn, r)
		if strings.HasPrefix(name, "ec2:") && r.resourceType != none {
			try(r.arn+"-*", r) // an existing resource, which comes after a new one of its type
		}
	}
	return seen
}
