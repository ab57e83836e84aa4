package balancer

import (
	"bytes"
	"context"
	"encoding/json"
	"time"

	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Tx is a transaction on the resources of one account. The caller changes the load balancers and groups that Tx returns
// in place, and [Service.Update] checks and stores them. Tx is not safe for concurrent use.
type Tx struct {
	cfg     *Config
	view    kv.View
	batch   *kv.Batch
	account string
	nets    *network.Account
	now     time.Time

	balancers   map[string]*Balancer    // keyed by rowName; nil for an absent or deleted one
	groups      map[string]*TargetGroup // likewise
	trustStores map[string]*TrustStore  // likewise, by name

	serverCertificates []iam.StoredCertificate // nil until they are needed
	addedTargets       int64                   // net change in targets, charged to TargetQuota; may be negative
}

func (s *Service) begin(v kv.View, b *kv.Batch, account string, nets *network.Account) *Tx {
	return &Tx{
		cfg: &s.cfg, view: v, batch: b, account: account, nets: nets,
		now:       time.Now().UTC().Truncate(time.Millisecond),
		balancers: map[string]*Balancer{}, groups: map[string]*TargetGroup{}, trustStores: map[string]*TrustStore{},
	}
}

func (tx *Tx) tables() table.Tx {
	return table.Tx{View: tx.view, Batch: tx.batch, Account: tx.account, Quotas: tx.cfg.Quotas}
}

// load is like [table.Table.Load], but caches records in loaded, so that one name always yields the same pointer.
func load[T any](tx *Tx, t *table.Table[T], loaded map[string]*T, name string) (record *T, err error) {
	record, ok := loaded[name]
	if !ok {
		if record, err = t.Load(tx.tables(), name); err == nil {
			loaded[name] = record
		}
	}
	return record, err
}

// maxPageBytes ends a page of large records early.
const maxPageBytes = 4 << 20

// list returns at most limit records whose names have a prefix, beginning after prefix+after. next is the value of
// after for the next page, or "".
func list[T any](tx *Tx, t *table.Table[T], prefix, after string, limit int) (page []*T, next string, _ error) {
	size := 0
	for row, err := range t.List(tx.view, tx.account, table.Range{Prefix: prefix, After: prefix + after}) {
		if err != nil {
			return nil, "", err
		}
		if len(page) == limit || size > maxPageBytes {
			return page, after, nil
		}
		page, after, size = append(page, row.Record), row.Name[len(prefix):], size+row.Size
	}
	return page, "", nil
}

func toJSON(v any) []byte {
	text, _ := json.Marshal(v) // the records have no type that can fail
	return text
}

func equal(a, b any) bool { return bytes.Equal(toJSON(a), toJSON(b)) }

// flush validates the records that the transaction has changed and writes them to the batch.
func (tx *Tx) flush(ctx context.Context) error {
	// Load balancers go first, because planning them modifies their target groups and trust stores.
	planBalancer := func(old, b *Balancer) error { return tx.planBalancer(ctx, old, b) }
	if err := flushAll(tx, &balancerTable, tx.balancers, planBalancer); err != nil {
		return err
	}
	if err := tx.disableClientIPPreservation(); err != nil {
		return err
	}
	if err := tx.checkWeightedGroups(); err != nil {
		return err
	}
	if err := flushAll(tx, &groupTable, tx.groups, tx.planGroup); err != nil {
		return err
	}
	if err := flushAll(tx, &trustTable, tx.trustStores, func(_, _ *TrustStore) error { return nil }); err != nil {
		return err
	}
	return tx.tables().Charge(TargetQuota, tx.addedTargets)
}

// flushAll writes the records that have changed, if plan accepts them. plan gets a nil old for a creation and a nil
// record for a deletion.
func flushAll[T any](tx *Tx, t *table.Table[T], loaded map[string]*T, plan func(old, record *T) error) error {
	for name, record := range loaded {
		old, err := t.Get(tx.view, tx.account, name)
		if err != nil {
			return err
		}
		if equal(old, record) {
			continue
		}
		if err := plan(old, record); err != nil {
			return err
		}
		size := len(toJSON(record))
		if err := checkCount(InvalidConfiguration, "bytes of settings and tags", size, maxRecordBytes); err != nil {
			return err
		}
		if record == nil {
			err = t.Delete(tx.tables(), name)
		} else {
			err = t.Put(tx.tables(), name, record)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Limit returns a quota of the account.
func (tx *Tx) Limit(name quota.Name) int64 { return tx.cfg.Quotas.Limit(tx.account, name) }
