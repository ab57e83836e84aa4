package actions

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// service is an API model.
type service struct {
	Metadata   struct{ Protocol, SigningName, EndpointPrefix, TargetPrefix string }
	Operations map[string]struct {
		Input   member
		Filters []string
		HTTP    struct{ Method, RequestURI string }
	}
	Shapes map[string]*shape

	name               string   // in signatures and policies
	version            string   // of the API, if two services have the name
	built, unsupported []string // actions; members, as Structure.Member
	ownConstraints     []string // members whose constraints are not those of the model
}

type shape struct {
	Type, Payload  string
	Required, Enum []string
	Members        map[string]member
	Member         member // of a list
	Key, Value     member // of a map
	Min, Max       float64
}

type member struct{ Shape, Location, LocationName, QueryName string }

// action is an action of a service.
type action struct {
	*service
	name string
}

func (a action) String() string { return a.service.name + ":" + a.name }

func (a action) input() string { return a.Operations[a.name].Input.Shape }

func (s *service) isQuery() bool {
	return s.Metadata.Protocol == "query" || s.Metadata.Protocol == "ec2"
}

func readServices(t *testing.T) (all []*service) {
	files := testutil.MustGet(filepath.Glob("../../awsapi/*/model/*.json"))(t)
	for _, file := range append(files, "../../ec2api/model/ec2.json") {
		s := new(service)
		testutil.Must(t, json.Unmarshal(testutil.MustGet(os.ReadFile(file))(t), s))
		s.name = cmp.Or(s.Metadata.SigningName, strings.TrimSuffix(filepath.Base(file), ".json"))
		if version, ok := map[string]string{"elb": "2012-06-01", "elbv2": "2015-12-01"}[s.name]; ok {
			s.name, s.version = "elasticloadbalancing", version
		}
		if s.name == "resourcegroupstaggingapi" || s.name == "tagging" {
			s.name = "tag"
		}
		s.built = firstWords(filepath.Join(filepath.Dir(file), "actions.txt"))
		s.unsupported = firstWords(filepath.Join(filepath.Dir(file), "unsupported.txt"))
		s.ownConstraints = firstWords(filepath.Join(filepath.Dir(file), "constraints.txt"))
		all = append(all, s)
	}
	return all
}

// firstWords returns the first word of each line of a file that is no comment. A missing file has none.
func firstWords(file string) (words []string) {
	text, _ := os.ReadFile(file)
	for line := range strings.Lines(string(text)) {
		if fields := strings.Fields(line); len(fields) > 0 && fields[0][0] != '#' {
			words = append(words, fields[0])
		}
	}
	return words
}

// members returns the names of the supported members of a structure, but for those that nest it in itself.
func (s *service) members(structure string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.Shapes[structure].Members)), func(name string) bool {
		shape := s.Shapes[structure].Members[name].Shape
		if list := s.Shapes[shape]; list != nil && list.Type == "list" {
			shape = list.Member.Shape
		}
		return shape == structure || slices.Contains(s.unsupported, structure+"."+name)
	})
}

// object is a structure in a request, by the names of its members in the model. A value is an object, an []any, a
// map[string]string, a []byte, a string, an int, a json.Number or a bool.
type object map[string]any

// entries is a map in a request that is more than texts by texts in JSON.
type entries map[string]any

// request returns the input of an action with its required members, or with all members.
func (f *fixture) request(a action, full bool) object {
	in := f.structure(a, a.input(), full)
	for _, name := range needed[a.String()] {
		in[name] = f.value(a, name, a.Shapes[a.input()].Members[name].Shape, false)
	}
	return in
}

// needed lists members without which a request is refused before its authorization, although the model does not
// require them.
var needed = map[string][]string{
	"ebs:ListChangedBlocks": {"FirstSnapshotId"}, "kms:CreateGrant": {"GranteePrincipal"},
	"kms:Decrypt": {"CiphertextBlob"}, "kms:ReEncrypt": {"CiphertextBlob"}, "kms:GenerateRandom": {"NumberOfBytes"},
	"kms:GenerateDataKey": {"KeySpec"}, "kms:GenerateDataKeyWithoutPlaintext": {"KeySpec"},
	"kms:ListRetirableGrants": {"RetiringPrincipal"}, "kms:RetireGrant": {"KeyId", "GrantId"},
	"sns:Publish": {"TopicArn"},
}

func (f *fixture) structure(a action, name string, full bool) object {
	o, s := object{}, a.Shapes[name]
	for _, m := range a.members(name) {
		if full || slices.Contains(s.Required, m) {
			o[m] = f.value(a, m, s.Members[m].Shape, full)
		}
	}
	return o
}

// value returns a value of a shape that the model allows for a member.
func (f *fixture) value(a action, member, shapeName string, full bool) any {
	s := a.Shapes[shapeName]
	for _, key := range []string{a.String() + "." + member, a.service.name + "." + member, member} {
		if v, ok := f.samples[key]; ok && s.Type != "list" && s.Type != "structure" &&
			(s.Enum == nil || slices.Contains(s.Enum, fmt.Sprint(v))) {
			return v
		}
	}
	switch s.Type {
	case "structure":
		o := f.structure(a, shapeName, full || slices.Contains([]string{"Filter", "VPC"}, shapeName))
		if names := a.Operations[a.name].Filters; shapeName == "Filter" && names != nil {
			o["Name"] = names[len(names)-1]
		}
		if names := a.members(shapeName); len(o) == 0 && len(names) > 0 { // a form cannot have an empty structure
			o[names[0]] = f.value(a, names[0], s.Members[names[0]].Shape, full)
		}
		return o
	case "list":
		return slices.Repeat([]any{f.value(a, member, s.Member.Shape, full)}, max(int(s.Min), 1))
	case "map":
		if v := a.Shapes[s.Value.Shape]; v != nil && v.Type == "structure" {
			return entries{"sample": f.value(a, "", s.Value.Shape, full)}
		}
		if a.isQuery() {
			return entries{"sample": "sample"}
		}
		return map[string]string{"sample": "sample"}
	case "boolean":
		return true
	case "integer", "long", "float", "double":
		return max(int(s.Min), 1)
	case "timestamp":
		if a.isQuery() {
			return "2030-01-02T03:04:05Z"
		}
		return 1893553445
	case "blob":
		return []byte("sample")
	}
	if s.Enum != nil {
		return s.Enum[0]
	}
	text := "sample" + strings.Repeat("x", max(0, int(s.Min)-len("sample")))
	return text[:min(len(text), cmp.Or(int(s.Max), len(text)))]
}
