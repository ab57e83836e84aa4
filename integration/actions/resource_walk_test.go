//go:build long

package actions

import "testing"

// Storing an image needs qemu-img.
func TestRightsThatDependOnResourcesAreEnoughAndEachIsNeeded(t *testing.T) {
	c := newCloud(t)
	for _, rule := range readResourceRules(t) {
		in := c.input(rule.action, rule.when)
		for _, right := range rule.rights {
			c.setPolicy(statement("Allow", "*"), statement("Deny", right))
			ok, r := c.succeeds(rule.action, in)
			if ok || r.Status >= 500 {
				t.Errorf("%s %s while %s is denied: got %d %.300s, want a refusal", rule.action, rule.when, right,
					r.Status, r.Body)
			}
			if r.Status < 300 { // the call may have used its resources up
				in = c.input(rule.action, rule.when)
			}
		}
		rights := []string{rule.action}
		if rule.when != "only a Deny counts" {
			rights = append(rights, rule.rights...)
		}
		c.setPolicy(statement("Allow", rights...))
		if ok, r := c.succeeds(rule.action, in); !ok {
			t.Errorf("%s %s with %v: got %d %.500s, want success", rule.action, rule.when, rights, r.Status, r.Body)
		}
	}
}
