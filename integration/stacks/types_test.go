package stacks

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// documented returns the attributes of each type on the reference page.
func documented(t testing.TB) map[string][]string {
	page := testutil.MustGet(os.ReadFile("../../docs/reference/cloudformation-types.md"))(t)
	types := map[string][]string{}
	section := regexp.MustCompile(`### (\S+)\n\n(?:\* Attributes: (.*))?`)
	for _, m := range section.FindAllStringSubmatch(string(page), -1) {
		types[m[1]] = regexp.MustCompile(`[\w.]+`).FindAllString(m[2], -1)
	}
	return types
}

func TestEveryTypeHasACase(t *testing.T) {
	types := documented(t)
	delete(types, "AWS::KMS::ReplicaKey") // needs a paired region; see integration/quick
	for _, all := range readCases(t) {
		for _, r := range all {
			delete(types, r.kind)
		}
	}
	if len(types) > 0 {
		t.Errorf("no file in testdata has %v", types)
	}
}

func TestTypesAreCreatedUpdatedReplacedAndDeleted(t *testing.T) {
	t.Parallel()
	eachCase(t, wholeLife)
}

func wholeLife(a *account, all resources) {
	readers, attributes := "", documented(a.t)
	for _, r := range all {
		for _, name := range attributes[r.kind] {
			readers += fmt.Sprintf(`{"Fn::GetAtt": [%s, %s]}, `, r.name, name)
		}
	}
	readers = "  Reader: {Type: AWS::CDK::Metadata, Properties: {Analytics: [" + readers + "]}}\n"
	stack := a.create(all.template(1)+readers, "CREATE_COMPLETE", "DisableRollback", "true",
		"Tags.member.1.Key", "team", "Tags.member.1.Value", "blue")
	a.wantInSync(stack)
	for version := 2; version <= 3; version++ {
		before := a.ids(stack)
		a.update(stack, all.failing().template(version), "UPDATE_ROLLBACK_COMPLETE")
		a.wantInSync(stack)
		a.update(stack, all.template(version), "UPDATE_COMPLETE")
		a.wantInSync(stack)
		after := a.ids(stack)
		for _, r := range all {
			replaced := before[r.name] != after[r.name]
			if version == 2 && replaced || version == 3 && !replaced && r.version(2) != r.version(3) {
				a.t.Errorf("version %d has made %s of %s %s", version, after[r.name], r.name, before[r.name])
			}
		}
	}
	a.delete(stack)
}

// The resources go to version 2 and back, and are imported as version 2. So each that differs must have drift.
func TestImportedResourcesShowTheirDrift(t *testing.T) {
	t.Parallel()
	eachCase(t, func(a *account, all resources) {
		identifiers := map[string][]string{}
		for _, s := range a.list("GetTemplateSummary", "TemplateBody", a.values.Replace(all.template(1))) {
			identifiers[s.ResourceType] = strings.FieldsFunc(strings.Join(s.Identifiers, ","),
				func(r rune) bool { return r == ',' })
		}
		all = slices.DeleteFunc(all, func(r resource) bool { return len(identifiers[r.kind]) == 0 })
		kept := slices.Clone(all)
		for i := range kept {
			kept[i].options += " Retain"
		}
		stack := a.create(kept.template(2), "CREATE_COMPLETE", "DisableRollback", "true")
		a.update(stack, kept.template(1), "UPDATE_COMPLETE")
		ids, params := a.ids(stack), []string{"ChangeSetName", "c", "ChangeSetType", "IMPORT"}
		a.delete(stack)
		for n, r := range all {
			at := fmt.Sprint("ResourcesToImport.member.", n+1)
			params = append(params, at+".LogicalResourceId", r.name, at+".ResourceType", r.kind)
			parts := strings.SplitN(ids[r.name], "|", len(identifiers[r.kind]))
			for i, name := range identifiers[r.kind] {
				entry := fmt.Sprint(at, ".ResourceIdentifier.entry.", i+1)
				params = append(params, entry+".key", name, entry+".value", parts[i%len(parts)])
			}
		}
		stack = a.must(a.operation("CreateChangeSet", "imported", all.template(2), params...)).Text("StackId")
		a.must(a.operation("ExecuteChangeSet", stack, "", "ChangeSetName", "c"))
		a.await(stack, "IMPORT_COMPLETE")
		if got := a.ids(stack); !maps.Equal(got, ids) {
			a.t.Errorf("the imported resources have the IDs %v, want %v", got, ids)
		}
		drifts := a.drifts(stack)
		for _, r := range all {
			d := drifts[slices.IndexFunc(drifts, func(d item) bool { return d.LogicalID == r.name })]
			differs := r.version(1) != r.version(2) && !strings.Contains(r.options, "unobserved")
			if differs && d.StackResourceDriftStatus != "MODIFIED" {
				a.t.Errorf("got the drift %v, want MODIFIED", d)
			}
			for _, m := range regexp.MustCompile(`(\w+): <\|`).FindAllStringSubmatch(r.properties, -1) {
				if differs && !strings.Contains(fmt.Sprint(d.Differences), m[1]) {
					a.t.Errorf("%s of %s has not returned to its default", m[1], r.name)
				}
			}
		}
		a.delete(stack)
	})
}
