package stacks

import (
	"bytes"
	"cmp"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"maps"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// observer reads the state of resources from their own services. Drift detection would be no judge, because it shares
// the provider's code.
type observer struct {
	calls      map[string][]string // by type
	exceptions map[string][]*regexp.Regexp
	masked     sync.Map // the results of mask, which are expensive and mostly the same
}

// readTable returns the rest of a file's lines by their first words.
func readTable(t testing.TB, file string) map[string][]string {
	table := map[string][]string{}
	for line := range strings.Lines(string(testutil.MustGet(os.ReadFile(file))(t))) {
		if key, rest, ok := strings.Cut(strings.TrimSpace(line), " "); ok && key != "#" {
			table[key] = append(table[key], rest)
		}
	}
	return table
}

func newObserver(t testing.TB) *observer {
	o := &observer{calls: readTable(t, "testdata/random/calls.txt"), exceptions: map[string][]*regexp.Regexp{}}
	for scope, patterns := range readTable(t, "testdata/random/exceptions.txt") {
		for _, pattern := range patterns {
			o.exceptions[scope] = append(o.exceptions[scope], regexp.MustCompile(pattern))
		}
	}
	o.exceptions["fresh"] = append(o.exceptions["fresh"], o.exceptions["any"]...)
	for kind := range documented(t) {
		if o.calls[strings.TrimPrefix(kind, "AWS::")] == nil {
			t.Errorf("calls.txt lacks %s", kind)
		}
	}
	return o
}

// structure is an object in a response. Its members are those with scalar values, as "NAME=VALUE".
type structure struct {
	path    string
	members []string
}

// state is what the services say about the resources of a stack, by logical ID.
type state struct {
	ids        map[string]string
	structures map[string][]structure
}

var placeholder = regexp.MustCompile(`\{\w+\}`)

// elements returns the texts of all XML elements with a name.
func elements(body []byte, name string) (texts []string) {
	for _, rest := range strings.Split(string(body), "<"+name+">")[1:] {
		text, _, _ := strings.Cut(rest, "<")
		texts = append(texts, text)
	}
	return texts
}

func describeCall(service, action, input, id string) tenant.Call {
	target := map[string]string{
		"sqs": "AmazonSQS", "ssm": "AmazonSSM", "secretsmanager": "secretsmanager", "kms": "TrentService",
		"logs": "Logs_20140328", "monitoring": "GraniteServiceVersion20100801",
	}[service]
	switch {
	case action == "GET":
		return tenant.REST(service, action, strings.ReplaceAll(input, "{id}", id), nil)
	case target != "":
		return tenant.JSON(service, target+"."+action, "%s", strings.ReplaceAll(input, "{id}", id))
	}
	return tenant.Query(service, action, "%s", strings.ReplaceAll(input, "{id}", url.QueryEscape(id)))
}

func (o *observer) describe(a *account, kind, id string) (found []structure) {
	var previous []byte
	for n, line := range o.calls[strings.TrimPrefix(kind, "AWS::")] {
		f := strings.Fields(strings.ReplaceAll(line, "{account}", a.id))
		if f[0] == "in" {
			continue
		}
		name, values := "{id}", []string{"{id}"}
		if other := placeholder.FindString(strings.ReplaceAll(f[2], "{id}", "")); other != "" {
			name, values = other, elements(previous, strings.Trim(other, "{}"))
		}
		for _, value := range values {
			call := describeCall(f[0], f[1], strings.ReplaceAll(f[2], name, value), id)
			reply := testutil.MustGet(a.Send(call))(a.t)
			if reply.Status == 404 && n > 0 { // an absent setting
				continue
			}
			if reply.Status != 200 {
				a.t.Fatalf("%s of %s: %d %s", call.Name, id, reply.Status, reply.Body)
			}
			previous = reply.Body
			found = flatten(found, f[1], parseResponse(a.t, reply.Body))
		}
	}
	return found
}

// parseResponse gives XML the form of JSON, in which each member is a list.
func parseResponse(t testing.TB, body []byte) (v any) {
	if !bytes.HasPrefix(body, []byte("<")) {
		testutil.Must(t, json.Unmarshal(body, &v))
		return v
	}
	d := xml.NewDecoder(bytes.NewReader(body))
	var content func() any
	content = func() any {
		text, members := "", map[string]any{}
		for {
			token, _ := d.RawToken()
			switch token := token.(type) {
			case xml.CharData:
				text += string(token)
			case xml.StartElement:
				items, _ := members[token.Name.Local].([]any)
				members[token.Name.Local] = append(items, content())
			case xml.EndElement, nil:
				if len(members) == 0 {
					return text
				}
				return members
			}
		}
	}
	return content()
}

func flatten(all []structure, path string, v any) []structure {
	s := structure{path: path}
	for name, member := range v.(map[string]any) {
		items, isList := member.([]any)
		if !isList {
			items = []any{member}
		}
		for _, item := range items {
			switch _, isObject := item.(map[string]any); {
			case isObject && (name == path+"Response" || name == path+"Result" || name == "item" || name == "member"):
				all = flatten(all, path, item)
			case isObject:
				all = flatten(all, path+"/"+name, item)
			case item != "" && !strings.HasPrefix(name, "aws:cloudformation:"):
				s.members = append(s.members, fmt.Sprint(name, "=", item))
			}
		}
	}
	slices.Sort(s.members)
	if len(s.members) == 2 { // a tag or an attribute
		name, key, _ := strings.Cut(s.members[0], "=")
		_, value, _ := strings.Cut(s.members[1], "=")
		if strings.EqualFold(name, "key") {
			s.members = []string{key + "=" + value}
		}
	}
	return append(all, s)
}

// mask applies the exceptions of a scope to a member. It returns "" for a member that is ignored.
func (o *observer) mask(scope, path, member string) string {
	key := [3]string{scope, path, member}
	if known, ok := o.masked.Load(key); ok {
		return known.(string)
	}
	text := path + "/" + member
	for _, pattern := range o.exceptions[scope] {
		for _, at := range slices.Backward(pattern.FindAllStringSubmatchIndex(text, -1)) {
			if len(at) == 2 {
				o.masked.Store(key, "")
				return ""
			}
			text = text[:at[2]] + "*" + text[at[3]:]
		}
	}
	text = strings.TrimPrefix(text, path+"/")
	o.masked.Store(key, text)
	return text
}

// lines returns a line for each structure of a state. Logical IDs replace the physical IDs that are generated.
func (o *observer) lines(s state, scope string) (lines []string) {
	var pairs []string
	for _, name := range slices.SortedFunc(maps.Keys(s.structures), func(a, b string) int {
		return cmp.Or(len(s.ids[b])-len(s.ids[a]), cmp.Compare(a, b))
	}) {
		if len(s.ids[name]) > 10 && s.structures[name] != nil {
			pairs = append(pairs, s.ids[name], "$"+name)
		}
	}
	logical := strings.NewReplacer(pairs...)
	for name, structures := range s.structures {
		for _, st := range structures {
			var members []string
			for _, member := range st.members {
				if text := o.mask(scope, st.path, logical.Replace(member)); text != "" {
					members = append(members, text)
				}
			}
			if members != nil && !strings.Contains(strings.Join(members, " "), "aws:cloudformation:") {
				slices.Sort(members)
				lines = append(lines, name+" "+st.path+" "+strings.Join(members, " "))
			}
		}
	}
	slices.Sort(lines)
	return lines
}

// surplus returns the lines that a sorted list has more often than another.
func surplus(lines, others []string) (extra []string) {
	others = slices.Clone(others)
	for _, line := range lines {
		if i, found := slices.BinarySearch(others, line); found {
			others = slices.Delete(others, i, i+1)
		} else {
			extra = append(extra, line)
		}
	}
	return extra
}

func difference(got, want []string) (text string) {
	for _, line := range surplus(got, want) {
		text += "\n got: " + line
	}
	for _, line := range surplus(want, got) {
		text += "\nwant: " + line
	}
	return text
}

// values returns the sorted values of a member in the structures of a resource whose paths have an ending.
func (s state) values(name, ending, member string) (values []string) {
	for _, st := range s.structures[name] {
		for _, m := range st.members {
			if value, ok := strings.CutPrefix(m, member+"="); ok && strings.HasSuffix(st.path, ending) {
				values = append(values, value)
			}
		}
	}
	slices.Sort(values)
	return values
}
