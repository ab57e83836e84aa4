package kms

import (
	"bytes"
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"crypto/subtle"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/aureole-cloud/aureole/core/identity/region"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const serviceName = "kms"

// SharedKey holds the shared properties of a multi-Region key, with its material in plaintext. It exists only in memory
// and on the link between the regions.
type SharedKey struct {
	ID           string
	Type         Type
	Materials    []SharedMaterial
	Changed      region.Stamp // of the fields below
	Replica      bool         // the sender has the replica key
	RotationDays int
	NextRotation int64
}

// SharedMaterial is one version of a SharedKey's material.
type SharedMaterial struct {
	Created   int64
	Automatic bool
	Secret    []byte
}

func (m SharedMaterial) same(other SharedMaterial) bool {
	return subtle.ConstantTimeCompare(m.Secret, other.Secret) == 1
}

func (s *Service) sharedKey(k *key) (SharedKey, error) {
	shared := SharedKey{k.id, k.keyType(), nil, region.Stamp(k.Changed), k.Replica, k.RotationDays, k.NextRotation}
	for i, m := range k.Materials {
		plain, err := s.sealer.Open(sealContext(k.id, i+1), m.Sealed)
		if err != nil {
			return SharedKey{}, err
		}
		shared.Materials = append(shared.Materials, SharedMaterial{m.Created, m.Automatic, []byte(plain.Reveal())})
	}
	return shared, nil
}

// check validates a key from the peer. A single malformed material would make the whole key unusable.
func (k *SharedKey) check() error {
	const maxRotationDays, minRotationDays, maxTime = 2560, 90, 1 << 35
	of, err := k.Type.check()
	switch {
	case err != nil, !isMultiRegion(k.ID), !keyName.MatchString(k.ID),
		len(k.Materials) == 0, len(k.Materials) > maxSharedMaterials,
		!k.Type.IsSymmetric() && (len(k.Materials) > 1 || k.RotationDays != 0),
		k.RotationDays != 0 && k.RotationDays < minRotationDays, k.RotationDays > maxRotationDays,
		(k.RotationDays == 0) != (k.NextRotation == 0), uint64(k.NextRotation) > maxTime:
		return region.Malformed("key")
	}
	for _, m := range k.Materials {
		if uint64(m.Created) > maxTime || !of.accepts(m.Secret) {
			return region.Malformed("key material")
		}
	}
	return region.CheckStamps(k.Changed)
}

// accepts reports whether generate could have returned the material.
func (of spec) accepts(material []byte) bool {
	const maxPrivateKey = 4 << 10
	if of.secretBytes > 0 || len(material) > maxPrivateKey {
		return len(material) == of.secretBytes
	}
	parsed, err := x509.ParsePKCS8PrivateKey(material)
	if err != nil {
		return false
	}
	switch private := parsed.(type) {
	case *rsa.PrivateKey:
		return private.N.BitLen() == of.rsaBits
	case *ecdsa.PrivateKey:
		return private.Curve == of.curve
	case ed25519.PrivateKey:
		return of.rsaBits == 0 && of.curve == nil
	}
	return false
}

func (k *keyRecord) takeSettings(theirs *SharedKey) {
	k.Changed, k.Replica = int64(theirs.Changed), !theirs.Replica
	k.RotationDays, k.NextRotation = theirs.RotationDays, theirs.NextRotation
}

// mergeMaterials appends the materials that k lacks. It never replaces, removes or renumbers one, so whatever the key
// has encrypted stays readable. If both regions have rotated the key, their versions have different numbers.
func (s *Service) mergeMaterials(k *key, own, theirs []SharedMaterial) error {
	for _, m := range theirs {
		if i := slices.IndexFunc(own, m.same); i >= 0 {
			k.Materials[i].Pending = false
			continue
		}
		if len(own) >= maxSharedMaterials {
			return tooManyRotations()
		}
		own = append(own, m)
		added := s.sealMaterial(k.id, len(own), m.Secret)
		added.Created, added.Automatic = m.Created, m.Automatic
		k.Materials = append(k.Materials, added)
	}
	return nil
}

// sharedVersion returns what the version of a region.Copy is derived from. The count of pending materials makes the
// regions differ until the rotating one has seen its material at the peer.
func (k *keyRecord) sharedVersion() string {
	var created, pending int64
	for _, m := range k.Materials {
		created += m.Created
		if m.Pending {
			pending++
		}
	}
	return fmt.Sprint(k.Changed, len(k.Materials), created, pending)
}

// replicas implements region.Resources for multi-Region keys.
type replicas struct{ *Service }

func (s replicas) Names(ctx context.Context, account string) ([]string, error) {
	ids, err := s.KeyIDs(ctx, account)
	return slices.DeleteFunc(ids, func(id string) bool { return !isMultiRegion(id) }), err
}

func (replicas) Changed(row, value []byte) (account, id string) {
	if !bytes.HasPrefix(row, []byte(rowKey+multiRegionPrefix)) {
		return "", ""
	}
	var k keyRecord
	_ = schema.Decode(value, &k) // a deleted row has no account; Maintain announces the deletion itself
	return k.Account, string(row[len(rowKey):])
}

// load reads a multi-Region key of an account. It returns nil if there is none.
func (s replicas) load(ctx context.Context, account, id string) (*key, error) {
	v, err := s.store.Get(ctx, kv.Control, keyRow(id))
	if errors.Is(err, kv.ErrNotFound) || !isMultiRegion(id) {
		return nil, nil
	} else if err != nil {
		return nil, controlstore.Failed("kms.load", err)
	}
	k, err := s.decode(id, v.Data, v.Revision)
	if err != nil || k.Account != account {
		return nil, err
	}
	return k, nil
}

func (s replicas) Export(ctx context.Context, account, id string) (region.Copy, error) {
	k, err := s.load(ctx, account, id)
	if k == nil || k.Link == "" {
		return region.Copy{}, err
	}
	shared, err := s.sharedKey(k)
	if err != nil {
		return region.Copy{}, err
	}
	return region.NewCopy(k.Link, shared, k.sharedVersion())
}

// Merge never creates a key, because the key's policy in this region is not known.
func (s replicas) Merge(ctx context.Context, account, id string, from region.Copy, create bool) error {
	var theirs SharedKey
	if json.Unmarshal(from.Document, &theirs) != nil {
		return region.Malformed("key")
	}
	if err := theirs.check(); err != nil {
		return err
	}
	return s.commit(ctx, func(b *kv.Batch) error {
		k, err := s.load(ctx, account, id)
		if k == nil {
			return cmp.Or(err, region.ErrGone)
		}
		own, err := s.sharedKey(k)
		if err != nil {
			return err
		}
		// Without this proof, the peer could link to a key that was never replicated, and be sent its material.
		if own.Type != theirs.Type || !own.Materials[0].same(theirs.Materials[0]) {
			return invalid("The key %s has different material in the two regions.", id)
		}
		before := k.Link + k.sharedVersion()
		if create {
			k.Link = max(k.Link, from.Link) // both regions make the same choice
		}
		if theirs.Changed > own.Changed {
			k.takeSettings(&theirs)
		}
		if err := s.mergeMaterials(k, own.Materials, theirs.Materials); err != nil {
			return err
		}
		if k.Link+k.sharedVersion() != before {
			k.put(b)
		}
		return nil
	})
}

// Unlink makes a key a primary key without a replica, which can be replicated again.
func (s replicas) Unlink(ctx context.Context, account, id, link string) error {
	return s.commit(ctx, func(b *kv.Batch) error {
		k, err := s.load(ctx, account, id)
		if k == nil || k.Link != link {
			return err
		}
		k.Link, k.Replica = "", false
		for i := range k.Materials {
			k.Materials[i].Pending = false
		}
		s.startWaitingPeriod(k)
		k.put(b)
		return nil
	})
}

func (replicas) Converged(context.Context, string, string) error { return nil }

func (s replicas) Losses(ctx context.Context, account string, found func(resource, reason string)) error {
	all, err := s.ListKeys(ctx, account)
	for _, k := range all {
		var reason string
		switch {
		case k.Managed, !k.Deletion.IsZero():
		case !isMultiRegion(k.ID):
			reason = "is a single-Region key"
		case k.key.Link == "":
			reason = "has no replica; call ReplicateKey"
		default:
			reason = s.regions.Lag(ctx, region.Resource{Account: account, Service: serviceName, Name: k.ID},
				region.VersionOf(k.key.Link, k.key.sharedVersion()))
		}
		if reason != "" {
			found("key "+k.ID, reason)
		}
	}
	return err
}
