package stack

import (
	"context"

	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/services/stack/template"
)

// These limits fail an operation. They never hold up a rollback or a deletion, which make room.
const (
	// maxAttributeBytes limits the attribute data that one operation may add. The outputs of nested stacks are
	// attributes too.
	maxAttributeBytes = 2 << 20
	// Updates that fail without a rollback pile up former states. These must still fit in a row and in a commit.
	maxStoredResource, maxStoredStack = 3 << 20, 8 << 20

	msgResourcesTooLarge = "The current and previous properties of the resources are too large. Roll the stack back first."
)

// watchQuota fails the operation once the account's records exceed their quota. The controller's own commits are not
// subject to that quota, because they record what has happened already.
func (r *run) watchQuota(ctx context.Context) error {
	quotas, account := r.Tables.Quotas, r.stack.Account
	if quotas == nil {
		return nil
	}
	used, err := quotas.Used(ctx, account, quota.RecordBytes)
	if err == nil && used > quotas.Limit(account, quota.RecordBytes) {
		r.failure = Message(quotas.Exceeded(account, quota.RecordBytes))
	}
	return err
}

// admitAttributes reports whether the stack has room for the attributes that a step has set.
func (r *run) admitAttributes(p *Physical, q *Request) bool {
	more := template.Size(q.Attributes) - template.Size(p.Attributes)
	r.attributeBytes += more
	// advancing is false during rollbacks, cleanups and deletions.
	return more <= 0 || r.attributeBytes <= maxAttributeBytes || !r.stack.advancing()
}
