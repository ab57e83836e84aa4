package balancer

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Tx is a transaction on the resources of one account. The caller changes the balancers and groups that Tx returns in
// place, and [Service.Update] checks and stores them. Tx is not safe for concurrent use.
type Tx struct {
	cfg     *Config
	view    kv.View
	batch   *kv.Batch
	account string
	now     time.Time

	balancers map[string]*Balancer    // by row; nil for an absent or deleted one
	groups    map[string]*TargetGroup // likewise

	serverCertificates []iam.StoredCertificate // nil until they are needed
	addedTargets       int64                   // for their quota; may be negative
}

func (s *Service) begin(v kv.View, b *kv.Batch, account string) *Tx {
	return &Tx{
		cfg: &s.cfg, view: v, batch: b, account: account, now: time.Now().UTC().Truncate(time.Millisecond),
		balancers: map[string]*Balancer{}, groups: map[string]*TargetGroup{},
	}
}

// get returns the record in a row, or nil. The commit depends on the row being unchanged.
func get[T any](tx *Tx, key []byte) (*T, error) {
	record := new(T)
	revision, err := read(tx.view, key, record)
	if tx.batch.IfRevision(key, revision); revision == 0 {
		return nil, err
	}
	return record, nil
}

// load is like get, and returns the same record for the same row.
func load[T any](tx *Tx, loaded map[string]*T, key []byte) (record *T, err error) {
	record, ok := loaded[string(key)]
	if !ok {
		if record, err = get[T](tx, key); err == nil {
			loaded[string(key)] = record
		}
	}
	return record, err
}

// maxPageBytes ends a page of large records early.
const maxPageBytes = 4 << 20

// list returns at most limit records whose keys have a prefix, beginning after prefix+after. next is the value of after
// for the next page, or "".
func list[T any](tx *Tx, prefix, after string, limit int) (page []*T, next string, err error) {
	it := tx.view.Scan(kv.ScanOptions{Lower: []byte(prefix + after + "\x00"), Upper: keys.PrefixEnd([]byte(prefix))})
	size := 0
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		if len(page) == limit || size > maxPageBytes {
			next = after
			break
		}
		record := new(T)
		err = decode(it.Value(), record)
		page, after, size = append(page, record), string(it.Key()[len(prefix):]), size+len(it.Value())
	}
	return page, next, errors.Join(err, it.Close())
}

func encode(record any) []byte {
	text, _ := json.Marshal(record) // the records have no type that can fail
	return append([]byte{byte(schema)}, text...)
}

func equal(a, b any) bool { return bytes.Equal(encode(a), encode(b)) }

func (tx *Tx) flush(ctx context.Context) error {
	err := flushAll(tx, tx.balancers, quota.LoadBalancers, func(old, b *Balancer) error {
		return tx.planBalancer(ctx, old, b)
	})
	if err == nil {
		err = tx.hideClients()
	}
	if err != nil {
		return err
	}
	return cmp.Or(flushAll(tx, tx.groups, quota.TargetGroups, tx.planGroup), tx.chargeTargets())
}

// flushAll writes the records that have changed, if plan accepts them. One of the arguments of plan may be nil.
func flushAll[T any](tx *Tx, loaded map[string]*T, name quota.Name, plan func(old, record *T) error) error {
	for key, record := range loaded {
		old, err := get[T](tx, []byte(key))
		if err != nil {
			return err
		}
		if equal(old, record) {
			continue
		}
		if err := plan(old, record); err != nil {
			return err
		}
		if record == nil {
			tx.remove([]byte(key), name)
			continue
		}
		if old == nil {
			err = tx.admit(name)
		}
		value := encode(record)
		tx.batch.Put([]byte(key), value)
		err = cmp.Or(err, checkCount(InvalidConfiguration, "bytes of settings and tags", len(value), maxRecordBytes))
		if err != nil {
			return err
		}
	}
	return nil
}

func (tx *Tx) counterRow(name quota.Name) []byte { return []byte("elb.n" + tx.account + name.String()) }

// Limit returns a quota of the account.
func (tx *Tx) Limit(name quota.Name) int64 { return tx.cfg.Quotas.Limit(tx.account, name) }

// admit counts a new record for a quota. A transaction may create only one record of each kind.
func (tx *Tx) admit(name quota.Name) error {
	key := tx.counterRow(name)
	used, err := controlstore.Counter(tx.view, key)
	if used >= tx.Limit(name) {
		return tx.cfg.Quotas.Exceeded(tx.account, name)
	}
	tx.batch.IfCounterAtMost(key, tx.Limit(name))
	tx.batch.Add(key, 1)
	return err
}

func (tx *Tx) remove(key []byte, name quota.Name) {
	tx.batch.Delete(key)
	tx.batch.Add(tx.counterRow(name), -1)
}
