package stack

import (
	"slices"
	"testing"

	"github.com/aureole-cloud/aureole/core/services/stack/template"
)

func TestDeletionsAndNestedStacksWaitForMemoryWithoutDeadlock(t *testing.T) {
	// Two of these resources fit in the budget, and three in that of nested stacks.
	large := Spec{Metadata: slices.Repeat([]any{template.Object{"a": "b"}}, 160_000)}
	runs := &runCache{byAccount: map[string]accountRuns{}}
	want := func(outcome, id, parent, status string) {
		t.Helper()
		r := &run{
			stack: &Stack{Status: status}, version: new(Version),
			order: []*task{{Resource: &Resource{Current: &Physical{Spec: large}}}},
		}
		if parent != "" {
			r.stack.Parent = "arn:aws:cloudformation:us-east-1:123456789012:stack/name/" + parent
		}
		got := "runs"
		if !runs.admit(key{"account", id}, r) {
			got = "waits"
		} else if r.failure != "" {
			got = "fails"
		}
		if got != outcome {
			t.Fatalf("the stack %s %s, want that it %s", id, got, outcome)
		}
	}
	want("runs", "parent", "", CreateInProgress)
	want("runs", "deleted", "", DeleteInProgress)
	want("waits", "also deleted", "", DeleteInProgress)
	want("waits", "child", "parent", CreateInProgress)
	runs.remove(key{"account", "deleted"})
	want("runs", "child", "parent", CreateInProgress)
	want("runs", "grandchild", "child", CreateInProgress)
	want("waits", "sibling", "child", CreateInProgress)
	want("fails", "too deep", "grandchild", CreateInProgress)
}
