package actions

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// resourceRule is an action in a row of the second table in docs/reference/permissions.md.
type resourceRule struct {
	action, when string
	rights       []string
}

func readResourceRules(t *testing.T) (rules []resourceRule) {
	text := testutil.MustGet(os.ReadFile("../../docs/reference/permissions.md"))(t)
	_, page, _ := strings.Cut(string(text), "\n## Permissions that")
	page, _, _ = strings.Cut(page, "\n## ")
	for line := range strings.Lines(page) {
		if cells := strings.Split(line, "|"); len(cells) == 5 {
			for _, action := range quoted(cells[1]) {
				rules = append(rules, resourceRule{action, strings.TrimSpace(cells[2]), quoted(cells[3])})
			}
		}
	}
	if len(rules) < 30 {
		t.Fatalf("found %d rules in docs/reference/permissions.md, want at least 30", len(rules))
	}
	return rules
}

// succeeds reports whether the user's call does all that it asks for.
func (c *cloud) succeeds(action string, in object) (bool, reply) {
	r := c.call(c.user, c.action(action), in)
	if r.Status < 300 && action == "ec2:CreateStoreImageTask" {
		return c.stored(in["ImageId"]), r
	}
	return r.Status < 300 && !strings.Contains(string(r.Body), "missing-permissions") && r.field("errorCode") == "", r
}

func TestCopiedTagsAreDecidedAsIfNamed(t *testing.T) {
	c := newCloud(t)
	for _, rule := range readResourceRules(t) {
		if !slices.Contains(rule.rights, "ec2:CreateTags") {
			continue
		}
		in := c.input(rule.action, rule.when)
		deny := func(action, key, value string) {
			s := statement("Deny", action)
			s["Condition"] = object{"ForAnyValue:StringEquals": object{key: value}}
			c.setPolicy(statement("Allow", "*"), s)
		}
		for _, action := range []string{rule.action, "ec2:CreateTags"} {
			for key, value := range map[string]string{"aws:TagKeys": "team", "aws:RequestTag/team": "finance"} {
				deny(action, key, value)
				if _, r := c.succeeds(rule.action, in); r.code() != "UnauthorizedOperation" ||
					!strings.Contains(string(r.Body), "perform: "+action) {
					t.Fatalf("%s while %s is denied for %s: got %d %.300s, want that denial", rule.action, action, key,
						r.Status, r.Body)
				}
			}
		}
		deny("ec2:*", "aws:RequestTag/team", "other")
		if ok, r := c.succeeds(rule.action, in); !ok {
			t.Errorf("%s while another tag is denied: got %d %.300s, want success", rule.action, r.Status, r.Body)
		}
	}
}

// An action that takes a role or copies tags is found by the names of its members, and must have its row.
func TestActionsThatPassRolesOrCopyTagsAreDocumented(t *testing.T) {
	rights := map[string]*regexp.Regexp{
		"iam:PassRole":   regexp.MustCompile(`Role(Name|Arn|ARN)?$|InstanceProfile`),
		"ec2:CreateTags": regexp.MustCompile(`Copy.*Tags`),
	}
	exempt := regexp.MustCompile(`^(iam:|sts:` + // they manage and assume roles
		`|ec2:CreateLaunchTemplate(Version)?$` + // the launch passes the role
		`|organizations:CreateAccount$)`) // it creates the role
	rules := readResourceRules(t)
	for _, s := range readServices(t) {
		for _, name := range s.built {
			a, seen := action{s, name}, map[string]bool{}
			var visit func(shapeName string)
			visit = func(shapeName string) {
				if s.Shapes[shapeName] == nil || seen[shapeName] {
					return
				}
				seen[shapeName] = true
				visit(s.Shapes[shapeName].Member.Shape)
				for _, m := range s.members(shapeName) {
					visit(s.Shapes[shapeName].Members[m].Shape)
					for right, pattern := range rights {
						if s.name == "dlm" && right == "ec2:CreateTags" { // the policy's role copies the tags
							continue
						}
						if pattern.MatchString(m) && !slices.ContainsFunc(rules, func(r resourceRule) bool {
							return r.action == a.String() && slices.Contains(r.rights, right)
						}) {
							t.Errorf("%s has the member %s, but no row with %s in permissions.md", a, m, right)
						}
					}
				}
			}
			if !exempt.MatchString(a.String()) {
				visit(a.input())
			}
		}
	}
}
