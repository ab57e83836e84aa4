package provider

import (
	"flag"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/awsapi"
	"github.com/aureole-cloud/aureole/core/services/stack"
	"github.com/aureole-cloud/aureole/core/services/stack/template"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

var rewrite = flag.Bool("rewrite", false, "write the list of types in the reference")

func TestCallsFitTheModels(t *testing.T) {
	p := New(awsapi.Environment{}, nil)
	for name, r := range p.declarations() {
		for _, line := range slices.Concat(r.create, r.update, r.remove, r.read, r.details,
			calls{r.find, r.readPrevious}) {
			c := parseCall(r.service, line)
			m := p.models()[c.service]
			for _, member := range c.members {
				if !strings.ContainsAny(member[0][:1], "*-") && m.typeAt(m.request(c.action), member[0]) == nil {
					t.Errorf("%s: %s has no member %s", name, c.action, member[0])
				}
			}
			for option := range c.options {
				if !among(option, "if unless each added removed key have uses as ignore retry") {
					t.Errorf("%s: %s has the unknown word %s", name, c.action, option)
				}
			}
		}
	}
}

func TestReplacementFollowsTheSchemas(t *testing.T) {
	for name, r := range New(awsapi.Environment{}, nil).declarations() {
		for _, path := range r.schema["conditional"] {
			if _, decided := r.replaceIf[path]; r.supported[path] && !decided {
				t.Errorf("%s: %s is conditionally create-only, and has no condition", name, path)
			}
		}
		others := except(template.Names(r.replaceIf), slices.Concat(r.schema["conditional"], r.schema["create-only"]))
		if len(others) > 0 {
			t.Errorf("%s has conditions for %v, which never need a replacement at AWS", name, others)
		}
		for path := range r.defaultValues {
			member := after(path, ".")
			if !slices.Contains(r.schema.members(strings.TrimSuffix(strings.TrimSuffix(path, member), ".")), member) {
				t.Errorf("%s has a default for the unknown property %s", name, path)
			}
		}
	}
}

func TestEveryTypeThatIsFoundByItsPropertiesClaimsThem(t *testing.T) {
	for name, r := range New(awsapi.Environment{}, nil).declarations() {
		settableName := r.name == "" || r.supported[r.name]
		if (r.find != "" || r.locate != nil) && !r.unchecked && settableName && r.unique == "" {
			t.Errorf("%s does not say what makes a resource unique", name)
		}
	}
}

// refusedPaths tries all properties below a path.
func refusedPaths(t *testing.T, r *resource, parent string) (refused []string) {
	for _, name := range r.schema.members(parent) {
		path, properties := join(parent, name), object{}
		set(properties, path, template.Hidden)
		isRefused := slices.ContainsFunc(r.check(nil, "", &stack.Spec{Properties: properties}),
			func(p template.Problem) bool { return strings.Contains(p.Message, "not supported") })
		switch {
		case isRefused == r.supported[path]:
			t.Errorf("%s: refused is %t, and so is handled", path, isRefused)
		case isRefused && len(r.harmless[path]) > 0:
			refused = append(refused, path+" ≠ "+strings.Join(r.harmless[path], ", "))
		case isRefused:
			refused = append(refused, path)
		default:
			refused = append(refused, refusedPaths(t, r, path)...)
		}
	}
	return refused
}

func TestEachPropertyIsHandledOrRefusedAsDocumented(t *testing.T) {
	const file, heading = "../../../docs/reference/cloudformation-types.md", "\n## The types\n"
	page, p := string(testutil.MustGet(os.ReadFile(file))(t)), New(awsapi.Environment{}, nil)
	want, _, _ := strings.Cut(page, heading)
	want += heading
	line := func(title string, names []string) {
		if len(names) > 0 {
			want += "* " + title + ": `" + strings.Join(names, "`, `") + "`\n"
		}
	}
	all := p.declarations()
	for _, name := range template.Names(readSchemas()) {
		r := all[name]
		want += "\n### " + name + "\n\n"
		line("Attributes", r.attributeNames)
		line("Updated in place", slices.DeleteFunc(slices.Clone(r.schema.members("")), func(name string) bool {
			return !r.supported[name] || slices.Contains(slices.Concat(r.replacing, r.fixed, words(r.hints)), name)
		}))
		always := except(r.replacing, template.Names(r.replaceIf))
		line("Updated by replacement", always)
		line("Updated in place or by replacement", except(r.replacing, always))
		line("Cannot be updated", r.fixed)
		line("Without effect", words(r.hints))
		line("Refused", refusedPaths(t, r, ""))
		line("Imported by", p.Type(name).Identifier)
	}
	if *rewrite {
		testutil.Must(t, os.WriteFile(file, []byte(want), 0o644))
	} else if page != want {
		t.Errorf("%s is out of date; run this test with -rewrite", file)
	}
}
