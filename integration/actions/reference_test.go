package actions

import (
	"encoding/json"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// none stands for the resource type of a request's own keys, and for the key in a fact about a resource type.
const none = "-"

// referenceRow is what AWS's Service Authorization Reference says about one resource type of an action.
type referenceRow struct {
	resourceType, arn string
	keys              []string
}

// dataLines returns the lines of a file in testdata, without comments. An indented line continues the previous one.
func dataLines(t *testing.T, name string) []string {
	text := strings.ReplaceAll(string(testutil.MustGet(os.ReadFile("testdata/"+name))(t)), "\n  ", " ")
	return slices.DeleteFunc(strings.Split(text, "\n"), func(line string) bool { return line == "" || line[0] == '#' })
}

// readReference returns the rows by action. See package gen.
func readReference(t *testing.T) map[string][]referenceRow {
	all := map[string][]referenceRow{}
	for _, line := range dataLines(t, "reference.tsv") {
		cells := strings.Split(line, "\t")
		prefix := cells[0] + ":"
		row := referenceRow{cells[1], cells[2], strings.Fields(strings.ReplaceAll(" "+cells[3], " :", " "+prefix))}
		for name := range strings.FieldsSeq(cells[4]) {
			all[prefix+name] = append(all[prefix+name], row)
		}
	}
	return all
}

// matches reports whether a text matches a pattern in which * stands for any text.
func matches(pattern, text string) bool {
	ok, _ := path.Match(strings.ReplaceAll(pattern, "/", " "), strings.ReplaceAll(text, "/", " "))
	return ok
}

// fact is an action, one of its resource types, and a condition key of that type.
type fact [3]string

// exception is a line of testdata/absent.txt or testdata/unobserved.txt.
type exception struct {
	patterns [len(fact{})][]string
	used     bool
}

type exceptions []exception

func readExceptions(t *testing.T, name string) (all exceptions) {
	for _, line := range dataLines(t, name) {
		var e exception
		for i, cell := range strings.Split(line, "|") {
			e.patterns[i] = strings.Fields(cell)
		}
		all = append(all, e)
	}
	return all
}

func (all exceptions) have(f fact) bool {
	i := slices.IndexFunc(all, func(e exception) bool {
		for i, patterns := range e.patterns {
			if !slices.ContainsFunc(patterns, func(p string) bool { return matches(p, f[i]) }) {
				return false
			}
		}
		return true
	})
	if i >= 0 {
		all[i].used = true
	}
	return i >= 0
}

// A Deny for a resource type or a condition key that requests lack denies nothing. So this test sends each action for
// real resources, has it denied, and reads from the explanation of the denial what the policy has seen.
func TestResourceTypesAndKeysOfAWSAreSuppliedOrListedAsAbsent(t *testing.T) {
	o, reference := newObserver(t), readReference(t)
	absent, unobserved := readExceptions(t, "absent.txt"), readExceptions(t, "unobserved.txt")
	supplied, observed := map[string]bool{}, 0
	check := func(f fact, seen bool) {
		switch isAbsent := absent.have(f); {
		case seen && isAbsent:
			t.Errorf("%s is supplied, but testdata/absent.txt lists it", f)
		case seen:
			supplied[f[2]] = true
			observed++
		case isAbsent:
			if _, ok := supplied[f[2]]; !ok {
				supplied[f[2]] = false
			}
		case unobserved.have(f):
			supplied[f[2]] = true
		default:
			t.Errorf("%s is not supplied. Supply it, add a request to testdata/requests.txt, or list it in "+
				"testdata/absent.txt. The last response without a denial: %.300q", f, o.lastFailure)
		}
	}
	for _, name := range o.actionNames() {
		rows := reference[name]
		if rows == nil {
			check(fact{name, none, none}, false)
		}
		rows = slices.DeleteFunc(rows, func(r referenceRow) bool {
			return absent.have(fact{name, r.resourceType, none})
		})
		seen := o.observe(name, rows, func(f fact) bool { return absent.have(f) || unobserved.have(f) })
		for _, r := range rows {
			f := (fact{name, r.resourceType, none})
			if r.resourceType != none {
				check(f, seen[f])
				if !seen[f] {
					continue
				}
			}
			for _, key := range r.keys {
				check(fact{name, r.resourceType, key}, seen[fact{name, r.resourceType, key}])
			}
		}
	}
	for _, e := range slices.Concat(absent, unobserved) {
		if !e.used {
			t.Errorf("the exception %v is not needed", e.patterns)
		}
	}
	delete(supplied, none)
	o.wantCheckToName(supplied)
	t.Logf("observed %d resource types and keys of %d actions", observed, len(o.actionNames()))
}

// wantCheckToName stores policies with all keys, and checks that the operator is told of just those that are not
// supplied.
func (o *observer) wantCheckToName(supplied map[string]bool) {
	for some := range slices.Chunk(slices.Sorted(maps.Keys(supplied)), 50) {
		allow, keys := statement("Allow", "*"), object{}
		for _, key := range some {
			keys[key] = "x"
		}
		allow["Condition"] = object{"StringEquals": keys}
		text := testutil.MustGet(json.Marshal(object{"Version": "2012-10-17", "Statement": allow}))(o.t)
		o.must(o.root, "iam:CreatePolicy", object{"PolicyName": o.name(), "PolicyDocument": string(text)})
	}
	out := testutil.MustGet(o.server.CLI("admin", "policy", "check"))(o.t)
	for key, is := range supplied {
		if strings.Contains(out, " "+key+",") == is {
			o.t.Errorf("requests have the key %s: %t; but policycheck/supplied_keys.txt says the opposite", key, is)
		}
	}
}
