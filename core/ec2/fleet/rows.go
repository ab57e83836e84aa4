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
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	rowPrefix = "fleet.f"
	// maxConfiguration limits the JSON size of one fleet's configurations. maxCreated limits the total for all fleets
	// of one request.
	maxConfiguration = 256 << 10
	maxCreated       = 4 << 20
)

var (
	// A fleet's ID prefix determines which quota it counts toward.
	fleets = table.Table[stored]{
		Prefix: rowPrefix, EC2Tags: func(r *stored) *tags.Set { return &r.Tags },
		Secrets:   func(r *stored) []*[]byte { return []*[]byte{&r.Sealed} },
		Authority: fleetAuthority,
	}
	fleetQuota = quota.Define(quota.Spec{ // fleet quota of the types request and maintain
		Name: "fleets", Default: 1000, Reason: "MaxSpotFleetRequestCountExceeded", Counter: "fleet.c*fleets",
	})
	spotQuota = quota.Define(quota.Spec{
		Name: "spot-requests", Default: 20_000, Reason: "MaxSpotInstanceCountExceeded",
		Counter: "fleet.c*spot-requests",
	})
)

// Declaration declares the rows of this package.
func Declaration() table.Declaration {
	return table.Join(instantFleets.Declaration(), fleets.Declaration(), table.Quotas(fleetQuota, spotQuota))
}

func (f *Fleet) quota() quota.Name {
	if f.kind() == ids.SpotRequest {
		return spotQuota
	}
	return fleetQuota
}

// stored is the row of a fleet.
type stored struct {
	*Fleet
	Sealed []byte // the configuration; its context is the row key
}

// get returns a fleet with its tags, or an error of kind errs.NotFound.
func (s *Service) get(v kv.View, account, id string) (*Fleet, error) {
	r, revision, err := fleets.Read(v, account, id)
	if err != nil {
		return nil, fmt.Errorf("fleet %s: %w", id, err)
	}
	if r == nil {
		kind, _ := ids.KindOf(id)
		return nil, ids.NotFound(kind, id)
	}
	return s.open(r, revision)
}

// open returns the fleet in a row, with its configuration.
func (s *Service) open(r *stored, revision kv.Index) (*Fleet, error) {
	text, err := s.cfg.IAM.Sealer().Open(string(fleets.Key(r.Account, r.ID)), r.Sealed)
	if err != nil {
		return nil, fmt.Errorf("fleet %s: %w", r.ID, err)
	}
	r.revision = revision
	return r.Fleet, json.Unmarshal([]byte(text.Reveal()), &r.configuration)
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
	key := fleets.Key(f.Account, f.ID)
	f.Changed = tx.Now
	tx.Batch.IfRevision(key, f.revision)
	return fleets.Put(tx.Tables(), f.ID, &stored{f, s.cfg.IAM.Sealer().Seal(string(key), iam.NewSecret(string(text)))})
}

// insert writes one or more new fleets of one kind, and charges them to the account's quota.
func (s *Service) insert(tx *records.Tx, all []*Fleet) error {
	if err := tx.Tables().Charge(all[0].quota(), int64(len(all))); err != nil {
		return err
	}
	for _, f := range all {
		f.Account, f.Created = tx.Account, tx.Now.UTC().Truncate(time.Second)
		if err := s.put(tx, f, min(maxConfiguration, maxCreated/len(all))); err != nil {
			return err
		}
	}
	return nil
}

func remove(tx *records.Tx, f *Fleet) error {
	tx.Batch.IfRevision(fleets.Key(f.Account, f.ID), f.revision)
	if err := fleets.Delete(tx.Tables(), f.ID); err != nil {
		return err
	}
	return tx.Tables().Charge(f.quota(), -1)
}

// TagOwner lets package tags find fleets.
type TagOwner struct{}

// TagRow implements tags.Owner.
func (TagOwner) TagRow(v kv.View, account, id string) (key []byte, mine bool, err error) {
	kind, _ := ids.KindOf(id)
	if kind != ids.Fleet && kind != ids.SpotFleet && kind != ids.SpotRequest {
		return nil, false, nil
	}
	if _, err = v.Get(fleets.Key(account, id)); errors.Is(err, kv.ErrNotFound) {
		if kind == ids.Fleet {
			_, err = findInstant(v, account, id)
			return instantFleets.Key(account, id), true, controlstore.Failed("fleet.TagRow", err)
		}
		err = ids.NotFound(kind, id)
	}
	return fleets.Key(account, id), true, err
}
