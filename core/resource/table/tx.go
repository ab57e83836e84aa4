package table

import (
	"context"

	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Tx is one attempt at an optimistic transaction for an account. Reads see View, and not the pending writes in Batch.
// Other packages may add their own changes to the batch, so that one commit spans services.
type Tx struct {
	View    kv.View
	Batch   *kv.Batch
	Account string
	Quotas  *quota.Service
}

// Charge adds delta to the account's quota usage. It does nothing for the zero name.
func (tx Tx) Charge(name quota.Name, delta int64) error {
	if name.IsZero() {
		return nil
	}
	return tx.Quotas.Charge(tx.View, tx.Batch, tx.Account, name, delta)
}

// Store runs transactions on tables. If Quotas is nil, the default quotas apply.
type Store struct {
	KV     kv.Store
	Quotas *quota.Service
}

// Update calls plan, and commits what plan has changed unless plan fails. After a conflict, plan is called again; see
// controlstore.Update. A plan that only reads makes no commit. Errors have a kind of package errs.
func (s Store) Update(ctx context.Context, account string, plan func(Tx) error) error {
	return controlstore.UpdateView(ctx, s.KV, "table.Update", func(v kv.View, b *kv.Batch) error {
		return plan(Tx{View: v, Batch: b, Account: account, Quotas: s.Quotas})
	})
}

// View calls read with a snapshot. Errors have a kind of package errs.
func (s Store) View(ctx context.Context, read func(kv.View) error) error {
	return controlstore.View(ctx, s.KV, "table.View", read)
}
