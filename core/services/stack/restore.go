package stack

import (
	"context"
	"slices"

	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
	"github.com/aureole-cloud/aureole/core/services/stack/template"
)

// allowStoredPolicies lets a rollback put back the policies that the resource had, even if the services no longer
// accept them as new policies. Each such policy gets a warning event.
//
// Only properties that were applied successfully count. An import applies none, and the stored properties lack the
// values of secrets, which may have changed.
func (t *task) allowStoredPolicies(ctx context.Context, q *Request) context.Context {
	// Former is the state before the update. If its Previous is set, its own update never finished.
	old := t.Former
	if !q.RollingBack || old == nil || !old.Ready || old.Imported || old.Previous != nil ||
		!template.Equal(old.Spec.Properties, q.Properties) {
		return ctx
	}
	return policy.WithRestore(ctx, template.Text(old.Spec.Properties), func(unsupported string) {
		note := "Warning: the rollback restores a policy with a statement that cannot be enforced, because this " +
			"server does not support " + unsupported + ". Correct the policy in the template."
		if !slices.Contains(q.Notes, note) {
			q.Notes = append(q.Notes, note)
		}
	})
}
