package actions

import (
	"strings"
	"testing"
)

// The creations of IAM and of the recycle bin are those of docs/reference/permissions.md that take tags.
func TestNewTagsCountAsTheResourcesOwn(t *testing.T) {
	f, checked := newFixture(t), 0
	for _, r := range readRules(t) {
		if r.member != "Tags" || !strings.HasPrefix(r.action, "iam:") && !strings.HasPrefix(r.action, "rbin:") {
			continue
		}
		allow := statement("Allow", append(r.rights, r.action)...)
		allow["Condition"] = object{"StringEquals": object{"aws:ResourceTag/team": "a"}}
		f.setPolicy(allow)
		a := f.action(r.action)
		for team, want := range map[string]string{"a": "", "b": r.action} {
			in := f.request(a, false)
			in["Tags"] = []any{object{"Key": "team", "Value": team}}
			if got := f.decisionOf(f.call(f.user, a, in)).Action; got != want {
				t.Errorf("%s with the tag team=%s: the denied action is %q, want %q", a, team, got, want)
			}
		}
		checked++
	}
	if checked < 7 {
		t.Errorf("checked %d actions, want at least 7", checked)
	}
}
