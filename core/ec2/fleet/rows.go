package fleet

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	schema    controlstore.Schema = 1
	rowPrefix                     = "fleet.f"
	// maxConfiguration limits the configurations that one request stores, in bytes of JSON: those of one fleet, and
	// maxCreated those of all its fleets.
	maxConfiguration = 256 << 10
	maxCreated       = 4 << 20
)

func row(account, id string) []byte { return []byte(rowPrefix + account + id) }

func counterRow(account string, name quota.Name) string { return "fleet.c" + account + name.String() }

func (f *Fleet) quota() quota.Name {
	if f.kind() == ids.SpotRequest {
		return quota.SpotRequests
	}
	return quota.Fleets
}

// stored is the row of a fleet.
type stored struct {
	*Fleet
	Sealed []byte // the configuration; its context is the key of the row
}

func (r *stored) encode() ([]byte, error) {
	text, err := json.Marshal(r)
	return append([]byte{byte(schema)}, text...), err
}

func (r *stored) decode(value []byte) error {
	text, err := schema.Open(value)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, r)
}

// get returns a fleet with its tags, or an error of the kind errs.NotFound.
func (s *Service) get(v kv.View, account, id string) (*Fleet, error) {
	value, err := v.Get(row(account, id))
	if errors.Is(err, kv.ErrNotFound) {
		kind, _ := ids.KindOf(id)
		return nil, ids.NotFound(kind, id)
	} else if err != nil {
		return nil, err
	}
	r := stored{Fleet: &Fleet{revision: value.Revision}}
	if err := r.decode(value.Data); err != nil {
		return nil, fmt.Errorf("fleet %s: %w", id, err)
	}
	text, err := s.cfg.IAM.Sealer().Open(string(row(account, id)), r.Sealed)
	if err != nil {
		return nil, fmt.Errorf("fleet %s: %w", id, err)
	}
	r.Tags, err = tags.Of(v, account, id)
	return r.Fleet, errors.Join(err, json.Unmarshal([]byte(text.Reveal()), &r.configuration))
}

// put writes a fleet, on condition that its row is unchanged since the fleet was read. The configuration may have at
// most limit bytes.
func (s *Service) put(tx *records.Tx, f *Fleet, limit int) error {
	text, err := json.Marshal(f.configuration)
	if err != nil {
		return err
	}
	if len(text) > limit {
		return records.InvalidValuef("The configuration of the request takes %d bytes; at most %d are allowed.",
			len(text), limit)
	}
	key := row(f.Account, f.ID)
	f.Changed = tx.Now
	value, err := (&stored{f, s.cfg.IAM.Sealer().Seal(string(key), iam.NewSecret(string(text)))}).encode()
	tx.Batch.IfRevision(key, f.revision)
	tx.Batch.Put(key, value)
	return err
}

// insert writes one or more new fleets of one kind, and charges them to the account's quota.
func (s *Service) insert(tx *records.Tx, all []*Fleet) error {
	name, quotas := all[0].quota(), s.cfg.Records.Quotas()
	counter, limit := counterRow(tx.Account, name), quotas.Limit(tx.Account, name)
	if used, err := controlstore.Counter(tx.View, []byte(counter)); err != nil {
		return err
	} else if used+int64(len(all)) > limit {
		return quotas.Exceeded(tx.Account, name)
	}
	tx.AddToCounter(counter, int64(len(all)), limit)
	for _, f := range all {
		f.Account, f.Created = tx.Account, tx.Now.UTC().Truncate(time.Second)
		tags.Put(tx.Batch, f.Account, f.ID, f.Tags)
		if err := s.put(tx, f, min(maxConfiguration, maxCreated/len(all))); err != nil {
			return err
		}
	}
	return nil
}

func remove(tx *records.Tx, f *Fleet) {
	tx.Batch.IfRevision(row(f.Account, f.ID), f.revision)
	tx.Batch.Delete(row(f.Account, f.ID))
	tags.Delete(tx.Batch, f.Account, f.ID)
	tx.AddToCounter(counterRow(f.Account, f.quota()), -1, 0)
}

// TagOwner lets package tags find fleets.
type TagOwner struct{}

// TagRow implements tags.Owner. It leaves the IDs of EC2 Fleets that it does not have to the owner of instant fleets.
func (TagOwner) TagRow(v kv.View, account, id string) (key []byte, mine bool, err error) {
	kind, _ := ids.KindOf(id)
	if kind != ids.Fleet && kind != ids.SpotFleet && kind != ids.SpotRequest {
		return nil, false, nil
	}
	if _, err = v.Get(row(account, id)); errors.Is(err, kv.ErrNotFound) {
		if kind == ids.Fleet {
			return nil, false, nil
		}
		err = ids.NotFound(kind, id)
	}
	return row(account, id), true, err
}

// Sealed describes the rows of this package that contain sealed secrets.
func Sealed() []iam.SealedRows {
	return []iam.SealedRows{{
		Prefix: rowPrefix,
		Rewrite: func(key, value []byte, visit func(string, *[]byte)) ([]byte, error) {
			var r stored
			if err := r.decode(value); err != nil {
				return nil, err
			}
			visit(string(key), &r.Sealed)
			return r.encode()
		},
	}}
}
