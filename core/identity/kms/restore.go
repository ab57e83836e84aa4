package kms

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/closure"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// ParseKeyID returns the ID in a key's ID or ARN. It refuses aliases, which may have named several keys over time.
func ParseKeyID(name string) (string, error) {
	r, err := parseRef("", name)
	if err != nil || r.id == "" {
		return "", errs.New(errs.Invalid, "", "%q is neither the ID nor the ARN of a KMS key", errs.Clip(name))
	}
	return r.id, nil
}

// ReadSaved reads a key from saved, a backup of this server's metadata store, and returns it as [Service.Restore] would
// create it. The error is kv.ErrNotFound if the backup does not have the key.
//
// The key is disabled, as after CancelKeyDeletion. It has no aliases, because they may name other keys by now, and no
// related key. With resetAccess it has the default policy and no grants, and is not shared.
func (s *Service) ReadSaved(ctx context.Context, saved kv.Store, id string, resetAccess bool) (Key, error) {
	row, err := saved.Get(ctx, kv.Control, keyRow(id))
	if err != nil {
		return Key{}, err
	}
	k, err := s.decode(id, row.Data, 0)
	if err != nil {
		return Key{}, err
	}
	if k.Managed { // its policy is derived from its alias
		k.Policy, k.Managed = k.policyText(s.region), false
	}
	if resetAccess {
		k.Policy, k.Named, k.Grants, k.Shared = "", nil, nil, false
	}
	k.Disabled, k.Deletion, k.WaitingDays, k.LastUsed = true, 0, 0, time.Now().Unix()
	k.Aliases, k.AliasTimes, k.Link, k.Replica = nil, nil, "", false
	for i := range k.Materials {
		k.Materials[i].Pending = false
		// The master key may have been rotated since the backup.
		if _, err := s.sealer.Reseal(sealContext(id, i+1), &k.Materials[i].Sealed); err != nil {
			return Key{}, err
		}
	}
	return s.describe(k), nil
}

// Restore creates a key that [Service.ReadSaved] has returned, even if its account was deleted: other accounts may have
// data that the key encrypts. If the key exists, Restore only adds the versions of the material that it lacks, so a
// restore from too old a backup can be corrected. It is for the operator, and does not authorize.
func (s *Service) Restore(ctx context.Context, saved Key) (_ Key, created bool, _ error) {
	account, err := closure.Read(ctx, s.store, saved.Account)
	if err != nil {
		return Key{}, false, controlstore.Failed("kms.Restore", err)
	}
	if account.State == closure.Deleting || account.State == closure.Retained {
		return Key{}, false, errs.New(errs.Conflict, "", "the deletion of the account %s would delete the key again; "+
			"reopen the account, or wait until it is deleted", saved.Account)
	}
	k, err := s.create(ctx, saved.ID, saved.key.keyRecord, "", nil)
	if errors.Is(err, kv.ErrConditionFailed) {
		merged, err := s.change(ctx, saved.Account, saved.ID, func(k *key) error { return s.addSaved(k, saved.key) })
		return merged, false, err
	} else if err != nil {
		return Key{}, false, err
	}
	return s.describe(k), true, nil
}

// addSaved appends the newer materials of saved to k. Data keys name their material by its position, so the histories
// must agree.
func (s *Service) addSaved(k, saved *key) error {
	have, err := s.sharedKey(k)
	if err != nil {
		return err
	}
	want, err := s.sharedKey(saved)
	if err != nil {
		return err
	}
	common := min(len(have.Materials), len(want.Materials))
	if !slices.EqualFunc(have.Materials[:common], want.Materials[:common], SharedMaterial.same) {
		return errs.New(errs.Conflict, "", "the key %s exists, and has other material than in the backup", k.id)
	}
	k.Materials = append(k.Materials, saved.Materials[common:]...)
	return nil
}

// ErrKeyLost means that the key which has sealed a data key, or that version of its material, no longer exists.
var ErrKeyLost = errors.New("the KMS key no longer exists, or lacks the version that encrypts this data")

// CheckDataKey returns ErrKeyLost if the key with the given ARN could not open a data key even if it were enabled. The
// check does not count as a use of the key.
func (s *Service) CheckDataKey(ctx context.Context, arn string, sealed, context []byte) error {
	k, err := s.resolve(ctx, "", arn)
	if errs.ReasonOf(err) == NotFound {
		return ErrKeyLost
	} else if err != nil {
		return err
	}
	if _, err := k.open(sealed, context); err != nil {
		return ErrKeyLost
	}
	return nil
}
