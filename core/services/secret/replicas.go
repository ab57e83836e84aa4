package secret

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/region"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// replicas implements region.Resources for secrets.
type replicas struct{ *Service }

// ServeReplicas lets the paired region replicate secrets.
func (svc *Service) ServeReplicas() { svc.Regions.Replicate(serviceName, replicas{svc}) }

// secretCopy is the document of a region.Copy. It has the versions with a staging label, in plaintext.
type secretCopy struct {
	Secret
	Values map[string][]byte // by version ID; lacks those whose KMS key cannot be used
}

func (svc replicas) each(ctx context.Context, account string, visit func(*Secret)) error {
	return svc.Tables.View(ctx, func(v kv.View) error {
		for row, err := range secrets.List(v, account, table.Range{}) {
			if err != nil {
				return err
			}
			visit(row.Record)
		}
		return nil
	})
}

func (svc replicas) Names(ctx context.Context, account string) (names []string, err error) {
	err = svc.each(ctx, account, func(s *Secret) {
		if s.Replication != nil {
			names = append(names, s.Name)
		}
	})
	return names, err
}

func (replicas) Changed(key, _ []byte) (account, name string) {
	if !bytes.HasPrefix(key, []byte(secrets.Prefix)) {
		return "", ""
	}
	account = controlstore.AccountInKey(key)
	return account, string(key[len(secrets.Prefix)+len(account):])
}

func (svc replicas) Export(ctx context.Context, account, name string) (c region.Copy, err error) {
	err = svc.Tables.View(ctx, func(view kv.View) error {
		s, err := secrets.Get(view, account, name)
		if s == nil || s.Replication == nil {
			return err
		}
		own, staged := secretCopy{*s, map[string][]byte{}}, s.StagesByVersion()
		own.Versions = slices.DeleteFunc(s.Versions, func(v Version) bool { return staged[v.ID] == nil })
		for _, v := range own.Versions {
			// A disabled key must not hold back a change of the policy.
			if plain, err := svc.decrypt(ctx, table.Tx{View: view}, nil, s, &v); err == nil {
				own.Values[v.ID] = plain
			} else if errs.OfServer(err) {
				return err
			}
		}
		c, err = region.NewCopy(s.Replication.Link, own, s.Replication.Changed)
		return err
	})
	return c, err
}

var validSuffix = regexp.MustCompile(`^-\w{6}$`)

// parse validates the peer's document, and adapts the ARNs in its policy to this region.
func (svc replicas) parse(from region.Copy, name, peer string) (*secretCopy, error) {
	const maxMetadata, maxVersionID = 256 << 10, 256
	c := new(secretCopy)
	if json.Unmarshal(from.Document, c) != nil || c.Replication == nil {
		return nil, region.Malformed("secret")
	}
	r := c.Replication
	metadata, err := json.Marshal(c.Secret)
	valid := err == nil && len(metadata) <= maxMetadata && r.Link == from.Link && validSuffix.MatchString(c.Suffix) &&
		(r.Primary == peer && r.Replica == svc.Region || r.Primary == svc.Region && r.Replica == peer) &&
		c.Stages != nil && len(c.Stages) <= maxStages && len(c.Versions) <= maxStages
	for _, id := range c.Stages {
		valid = valid && c.Version(id) != nil
	}
	for _, v := range c.Versions {
		valid = valid && v.ID != "" && len(v.ID) <= maxVersionID && len(c.Values[v.ID]) <= maxValue
	}
	// Otherwise a Deny that names the secret would not apply here.
	c.Policy = strings.ReplaceAll(c.Policy, ":secretsmanager:"+peer+":", ":secretsmanager:"+svc.Region+":")
	if _, err := svc.Permission(&c.Secret, tags.Conditions{}); err != nil || !valid {
		return nil, region.Malformed("secret")
	}
	return c, cmp.Or(CheckName(name),
		region.CheckStamps(r.Changed.Stages, r.Changed.Policy, r.Changed.Tags, r.Changed.Description, r.Changed.Keys))
}

// Merge also updates or recreates a primary secret, which is behind its replica after a restore.
func (svc replicas) Merge(ctx context.Context, account, name string, from region.Copy, create bool) error {
	peer, err := svc.Regions.PeerOf(ctx, account)
	if err != nil {
		return err
	}
	theirs, err := svc.parse(from, name, peer)
	if err != nil {
		return err
	}
	var refusal error // of the values; the policy and the tags are merged regardless
	err = svc.Tables.Update(ctx, account, func(tx table.Tx) error {
		s, err := secrets.Load(tx, name)
		isNew := s == nil || s.Replication == nil || s.Replication.Link != from.Link
		if err != nil || isNew && !create {
			return err
		} else if isNew {
			if s, err = svc.link(ctx, tx, name, s, theirs); err != nil {
				return err
			}
		}
		own, before, at := &s.Replication.Changed, s.Replication.Changed, theirs.Replication.Changed
		if isNew || at.Stages > own.Stages {
			if refusal = svc.mergeVersions(ctx, tx, s, theirs); refusal != nil && (isNew || errs.OfServer(refusal)) {
				return refusal
			}
		}
		if isNew || at.Policy > own.Policy {
			s.Policy, s.Named, own.Policy = theirs.Policy, theirs.Named, at.Policy
		}
		if isNew || at.Tags > own.Tags {
			s.Tags, own.Tags = theirs.Tags, at.Tags
		}
		if isNew || at.Description > own.Description {
			s.Description, own.Description = theirs.Description, at.Description
		}
		if r := theirs.Replication; r.Changed.Keys > own.Keys {
			s.Replication.PrimaryKey, s.Replication.ReplicaKey, own.Keys = r.PrimaryKey, r.ReplicaKey, at.Keys
		}
		if !isNew && *own == before {
			return nil
		}
		s.Changed = now()
		return secrets.Put(tx, name, s)
	})
	return cmp.Or(err, refusal)
}

// link returns the local secret for a new link. old is the secret that has the name now, or nil.
func (svc replicas) link(
	ctx context.Context, tx table.Tx, name string, old *Secret, theirs *secretCopy,
) (*Secret, error) {
	r := *theirs.Replication
	s := &Secret{Account: tx.Account, Name: name, Suffix: theirs.Suffix, Created: now(), KeyID: r.ReplicaKey}
	if r.Primary == svc.Region {
		s.KeyID = r.PrimaryKey
	}
	restored := old != nil && r.Primary == svc.Region && old.Suffix == s.Suffix && old.Deleted.IsZero()
	if old != nil && (old.Replication != nil || !restored && (!r.Overwrite || r.Primary == svc.Region)) {
		return nil, Refuse(Exists, "A secret with this name already exists.")
	}
	if err := svc.authorizeLink(ctx, r.Author, old, s); err != nil {
		return nil, err
	}
	if restored {
		s = old
	} else if old != nil {
		tx.Batch.Delete(deletions.Key(s.Account, name))
		for _, v := range old.Versions {
			if theirs.Version(v.ID) == nil {
				tx.Batch.Delete(values.Key(s.Account, s.valueName(v.ID)))
			}
		}
	}
	s.Replication = &r
	return s, nil
}

// authorizeLink checks the author's permissions for the secret that is replaced, and for a customer managed key. Other
// secrets need no author, so that they are recreated in a rebuilt region after the author has left.
func (svc replicas) authorizeLink(ctx context.Context, author iam.Author, old, s *Secret) error {
	if old == nil && s.KeyID == "" {
		return nil
	}
	who, err := svc.Regions.Caller(ctx, s.Account, author)
	if err != nil {
		return err
	}
	_, _, err = svc.useKey(ctx, &who, s, s.KeyID, validationID, "kms:GenerateDataKey")
	if err != nil || old == nil {
		return keyError(encryptionFailure, err)
	}
	q, err := svc.Permission(old, tags.Conditions{
		serviceName + ":addreplicaregions": {svc.Region}, serviceName + ":forceoverwritereplicasecret": {"true"},
	})
	if err != nil {
		return err
	}
	q.Principal, q.Action = who, serviceName+":ReplicateSecretToRegions"
	return cmp.Or(svc.IAM.Authorize(ctx, q), svc.mayDecrypt(ctx, who, old))
}

// mergeVersions takes the peer's staging labels, and adds the versions that s lacks. It never changes a value.
func (svc replicas) mergeVersions(ctx context.Context, tx table.Tx, s *Secret, theirs *secretCopy) error {
	for _, v := range theirs.Versions {
		if s.Version(v.ID) == nil && theirs.Values[v.ID] == nil {
			return Refuse(decryptionFailure, "The other region cannot decrypt the secret. Check its KMS key.")
		}
	}
	for _, v := range theirs.Versions {
		if s.Version(v.ID) != nil {
			continue
		}
		v.Accessed = time.Time{}
		if err := svc.encrypt(ctx, tx, nil, s, &v, theirs.Values[v.ID]); err != nil {
			return err
		}
		s.Versions = append(s.Versions, v)
	}
	s.Stages, s.Replication.Changed.Stages = theirs.Stages, theirs.Replication.Changed.Stages
	s.dropOldVersions(tx)
	return nil
}

// Unlink deletes a replica that was removed, and frees a primary secret whose replica was promoted.
func (svc replicas) Unlink(ctx context.Context, account, name, link string) error {
	return svc.Tables.Update(ctx, account, func(tx table.Tx) error {
		s, err := secrets.Load(tx, name)
		if s == nil || s.Replication == nil || s.Replication.Link != link {
			return err
		} else if svc.IsReplica(s) {
			return s.Delete(tx)
		}
		s.Replication = nil
		return s.Save(tx)
	})
}

func (replicas) Converged(context.Context, string, string) error { return nil }

func (svc replicas) Losses(ctx context.Context, account string, found func(resource, reason string)) error {
	return svc.each(ctx, account, func(s *Secret) {
		reason := "has no replica; call ReplicateSecretToRegions"
		if s.Replication != nil {
			r, version := s.replicated()
			reason = svc.Regions.Lag(ctx, r, version)
		}
		if reason != "" && s.Deleted.IsZero() {
			found("secret "+s.Name, reason)
		}
	})
}
