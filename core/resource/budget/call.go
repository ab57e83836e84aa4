// Package budget limits the bytes of control records that each account holds, over all services. So it also limits the
// memory that an account can make a server use for its records, which AWS's count-based quotas do not.
//
// # Guarantees
//
//   - Every commit to the control shard passes [Ledger.Admit], so a new service is covered without any code of its own.
//   - A call with a context from [For] cannot take an account's records beyond the limit, except by [FollowUp] bytes.
//     Concurrent calls to different nodes may each use the same free bytes.
//   - Such a call cannot write a row whose owner is unknown. See controlstore.Family.
//   - A commit that does not add to an account's bytes is never refused, nor is a call that reads, stops, revokes or
//     deletes, nor the server's own work.
//   - The ledger is computed from the rows and watches the metadata store. It adds no rows, cannot drift, and covers
//     the rows that older releases have written or still write.
//   - Neither the memory of the ledger nor its startup time grows with the rows: it holds a sum for each account, and a
//     derived.Table.
//
// The package knows no record types. The packages that own the rows declare them as controlstore.Family values.
package budget

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

// Exceeded is the error reason for a change that does not fit in the budget. Its kind is errs.Limit. Front ends replace
// the reason by the code that their service has for a quota.
const Exceeded errs.Reason = "RecordQuotaExceeded"

// FollowUp is how many bytes a call may add beyond the limit once one of its commits has been admitted, so that the
// call can finish or undo what it has begun.
const FollowUp = 64 << 10

type callKey struct{}

// call is the state of a call that is subject to the budget.
type call struct {
	fitted atomic.Bool  // a commit that added bytes has been admitted
	beyond atomic.Int64 // bytes that the call has asked for beyond the limit since then
}

// exempt holds the name prefixes of the actions that an account needs to list its resources, free space and revoke
// permissions. They add at most a few bytes to a record, such as a state or a time.
var exempt = [...]string{
	"Describe", "Get", "List",
	"Cancel", "Complete", "Delete", "Deregister", "Detach", "Disable", "Disassociate", "Reboot", "Release", "Remove",
	"Retire", "Revoke", "ScheduleKeyDeletion", "StartInstances", "Stop", "Terminate", "Unassign", "Untag",
	"UpdateAccessKey",
	// Needed to delete resources in the console; core/identity/iam limits their rows.
	"CreateSignInLink", "SignIn", "SignOut",
}

// For returns the context for an account's call of an action, such as "CreateRole". It applies [WithReserve].
func For(ctx context.Context, action string) context.Context {
	ctx = WithReserve(ctx, action)
	if slices.ContainsFunc(exempt[:], func(verb string) bool { return strings.HasPrefix(action, verb) }) {
		return ctx
	}
	return context.WithValue(ctx, callKey{}, new(call))
}
