package inventory

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Status describes how far the reports of a configuration have come since it was put.
type Status struct {
	ID       string    `json:"id,omitempty"`
	Last     time.Time `json:"last,omitzero"`      // when the last complete report began
	Manifest string    `json:"manifest,omitempty"` // the s3:// URL of its manifest.json
	Started  time.Time `json:"started,omitzero"`   // start time of the report that is being written
	Failure  string    `json:"failure,omitempty"`  // failure of the last attempt
}

// state is the row whose key is the StatePrefix of a configuration. The rows of the data files of the unfinished report
// have their number behind that prefix. All are JSON.
type state struct {
	Status
	Position object.InventoryPosition `json:"position,omitzero"`
	Files    uint32                   `json:"files,omitempty"`
	Scanned  bool                     `json:"scanned,omitempty"` // only the manifests are missing

	revision kv.Index
}

func (s *Service) readState(ctx context.Context, n object.InventoryName) (st state, _ error) {
	v, err := s.Store.Get(ctx, kv.Control, n.StatePrefix())
	if errors.Is(err, kv.ErrNotFound) {
		return st, nil
	} else if err != nil {
		return st, err
	}
	st.revision = v.Revision
	err = json.Unmarshal(v.Data, &st)
	return st, err
}

// commit stores the state with a batch, unless the state or the configuration has changed since it was read.
func (r *report) commit(ctx context.Context, batch *kv.Batch) error {
	data, err := json.Marshal(r.state)
	if err != nil {
		return err
	}
	batch.IfRevision(r.name.Row(), r.config.Revision)
	batch.IfRevision(r.name.StatePrefix(), r.revision)
	batch.Put(r.name.StatePrefix(), data)
	_, err = r.Store.Commit(ctx, kv.Control, batch)
	return err
}

func (r *report) fileRow(number uint32) []byte {
	return keys.AppendUint32(r.name.StatePrefix(), number)
}

func (s *Service) scan(ctx context.Context, lower, upper []byte, found func(key, value []byte) error) error {
	return kv.Read(ctx, s.Store, kv.Control, func(v kv.View) (err error) {
		it := v.Scan(kv.ScanOptions{Lower: lower, Upper: upper})
		for ok := it.First(); ok && err == nil; ok = it.Next() {
			err = found(it.Key(), it.Value())
		}
		return errors.Join(err, it.Close())
	})
}

// each finds the configurations among the rows with the given prefix.
func (s *Service) each(ctx context.Context, prefix []byte, found func(object.InventoryName)) error {
	return s.scan(ctx, prefix, keys.PrefixEnd(prefix), func(key, _ []byte) error {
		if n, ok := object.InventoryOfRow(key); ok {
			found(n)
		}
		return nil
	})
}

// Status returns the status of each configuration of a bucket. If account is not empty, it must own the bucket.
func (s *Service) Status(ctx context.Context, account, bucket string) ([]Status, error) {
	owner, err := s.Objects.Buckets.Owner(ctx, bucket)
	if errs.KindOf(err) == errs.NotFound || err == nil && account != "" && owner.AccountID != account {
		return nil, errs.New(errs.NotFound, "", "there is no bucket %q", errs.Clip(bucket))
	} else if err != nil {
		return nil, err
	}
	var names []object.InventoryName
	prefix := object.InventoryName{Bucket: bucket}.Row()
	if err := s.each(ctx, prefix, func(n object.InventoryName) { names = append(names, n) }); err != nil {
		return nil, err
	}
	all := []Status{}
	for _, n := range names {
		st, err := s.readState(ctx, n)
		if err != nil {
			return nil, err
		}
		st.ID = n.ID
		all = append(all, st.Status)
	}
	return all, nil
}
