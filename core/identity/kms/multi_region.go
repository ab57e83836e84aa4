package kms

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/region"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// A multi-Region key has the same ID and material in the paired region. As in AWS, only the material, the rotation
// schedule and the choice of the primary key are shared. Policy, grants, aliases, tags, description, state and deletion
// belong to each region, so the peer has no way to disable or delete a key.

const (
	multiRegionPrefix = "mrk-"
	// maxSharedMaterials bounds the row that the peer can make grow, and the attempts of Decrypt.
	maxSharedMaterials = 256
)

// MultiRegionID returns the ID of a multi-Region key for a UUID, or for such an ID.
func MultiRegionID(id string) string {
	return multiRegionPrefix + strings.ReplaceAll(strings.TrimPrefix(id, multiRegionPrefix), "-", "")
}

func isMultiRegion(id string) bool { return strings.HasPrefix(id, multiRegionPrefix) }

// relatedRegion returns the region of the related key, or "". A key whose account is no longer shared acts as a primary
// key without a replica, so that it can be rotated after the other region was lost or compromised.
func (s *Service) relatedRegion(k *key) string {
	if k.Link == "" {
		return ""
	}
	name, _ := s.regions.PeerOf(context.Background(), k.Account) // reads memory, and never fails
	return name
}

func (s *Service) isReplica(k *key) bool  { return k.Replica && s.relatedRegion(k) != "" }
func (s *Service) hasReplica(k *key) bool { return !k.Replica && s.relatedRegion(k) != "" }

func (s *Service) checkNotReplica(k *key) error {
	if s.isReplica(k) {
		return unsupported("%s is a replica key. Use its primary key in %s.",
			s.ARN(k.Account, k.id), s.relatedRegion(k))
	}
	return nil
}

// MultiRegionType returns PRIMARY or REPLICA, or "" for a single-Region key.
func (k *Key) MultiRegionType() string {
	switch {
	case !isMultiRegion(k.ID):
		return ""
	case k.Replica:
		return "REPLICA"
	}
	return "PRIMARY"
}

// current returns the version of the material that encrypts. As in AWS, new material is not used until the related key
// has it, so that the other region can decrypt everything even if this region is lost.
func (k *keyRecord) current() int {
	version := len(k.Materials)
	for version > 1 && k.Materials[version-1].Pending {
		version--
	}
	return version
}

func (k *key) changeShared() {
	if isMultiRegion(k.id) {
		k.Changed = int64(region.Stamp(k.Changed).Next())
	}
}

// startWaitingPeriod lets the deletion of a primary key proceed, once its replica is gone.
func (s *Service) startWaitingPeriod(k *key) {
	if k.WaitingDays != 0 {
		k.Deletion, k.WaitingDays = kv.TimeOf(s.store).Latest.Unix()+int64(k.WaitingDays)*day, 0
	}
}

func (s *Service) syncNow(ctx context.Context, k *key) {
	if isMultiRegion(k.id) {
		s.regions.SyncNow(ctx, region.Resource{Account: k.Account, Service: serviceName, Name: k.id})
	}
}

// CheckPrimary returns an error unless a key is an enabled primary key, and other is the paired region of its account.
func (s *Service) CheckPrimary(ctx context.Context, k Key, other string) error {
	if !isMultiRegion(k.ID) {
		return unsupported("%s is not a multi-Region key.", k.ARN)
	}
	peer, err := s.regions.PeerOf(ctx, k.Account)
	if err == nil && other != peer {
		err = invalid("%s is not a paired region that shares this account.", errs.Clip(other))
	}
	return cmp.Or(s.checkNotReplica(k.key), s.checkEnabled(k.key), err)
}

// Replicate calls create, which must pass its argument to [Service.CreateReplica] in the paired region. The primary key
// learns of its replica through the usual exchange, so a lost response leaves nothing half done.
func (s *Service) Replicate(ctx context.Context, k Key, create func(SharedKey) error) error {
	shared, err := s.sharedKey(k.key)
	if err != nil {
		return err
	}
	s.syncNow(ctx, k.key) // ends the link to a replica that the other region has lost
	if err := create(shared); err != nil {
		return err
	}
	s.syncNow(ctx, k.key)
	return nil
}

// CreateReplica creates the replica of a key of the paired region. It uses the account, the description, the policy and
// the tags of n.
func (s *Service) CreateReplica(ctx context.Context, n NewKey, shared SharedKey) (Key, error) {
	if err := cmp.Or(shared.check(), checkTags(n.Tags), checkDescription(n.Description)); err != nil {
		return Key{}, err
	}
	k := &key{id: shared.ID, keyRecord: n.record(shared.Type)}
	k.Link, shared.Replica = rand.Text(), false
	k.takeSettings(&shared)
	if err := s.mergeMaterials(k, nil, shared.Materials); err != nil {
		return Key{}, err
	}
	k, err := s.create(ctx, k.id, k.keyRecord, "", nil)
	if errors.Is(err, kv.ErrConditionFailed) {
		return Key{}, errs.New(errs.Exists, AlreadyExists, "The key %s already exists in %s.", shared.ID, s.region)
	} else if err != nil {
		return Key{}, err
	}
	return s.describe(k), nil
}

// MakePrimary swaps the roles of a replica key and its primary key.
func (s *Service) MakePrimary(ctx context.Context, of Key) error {
	return s.update(ctx, of, func(k *key) error {
		if k.Link == "" {
			return invalid("%s is not a replica key.", of.ARN)
		}
		k.Replica = false
		k.changeShared()
		return s.checkEnabled(k)
	})
}
