package secret

import (
	"context"
	"crypto/rand"
	"maps"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/region"
	"github.com/aureole-cloud/aureole/core/resource/table"
)

// Replication links a primary secret to its replica in the paired region. Both have the same record.
type Replication struct {
	Link             string // see region.Copy
	Primary, Replica string // names of the regions
	// The KMS keys with which each region creates the secret if it lacks it.
	PrimaryKey, ReplicaKey string `json:",omitempty"`
	// Author has asked for the replica. The other region checks its permissions when it creates the secret.
	Author    iam.Author
	Overwrite bool `json:",omitempty"`
	Changed   stamps
}

// stamps has a stamp for each part of a secret that is merged separately.
type stamps struct{ Stages, Policy, Tags, Description, Keys region.Stamp }

// stamp records which parts of a replicated secret a request changes.
func (s *Secret) stamp(tx table.Tx) error {
	if s.Replication == nil {
		return nil
	}
	old, err := secrets.Get(tx.View, s.Account, s.Name)
	if old == nil {
		return err
	}
	c := &s.Replication.Changed
	for stamp, same := range map[*region.Stamp]bool{
		&c.Stages:      maps.Equal(old.Stages, s.Stages),
		&c.Policy:      old.Policy == s.Policy && maps.Equal(old.Named, s.Named),
		&c.Tags:        maps.Equal(old.Tags, s.Tags),
		&c.Description: old.Description == s.Description,
	} {
		if !same {
			*stamp = stamp.Next()
		}
	}
	return nil
}

// IsReplica reports whether a secret is the read-only replica of one in another region.
func (svc *Service) IsReplica(s *Secret) bool {
	return s.Replication != nil && s.Replication.Primary != svc.Region
}

// PrimaryRegion returns the region of the primary secret, or "" if the secret is not replicated.
func (s *Secret) PrimaryRegion() string { return opt.Value(s.Replication).Primary }

// Replicate gives a secret a replica in the paired region, encrypted with a key of that region. The caller must save
// the secret.
func (svc *Service) Replicate(ctx context.Context, who iam.Principal, s *Secret, to, key string, overwrite bool) error {
	if peer, err := svc.Regions.PeerOf(ctx, s.Account); err != nil {
		return err
	} else if peer == "" || to != peer {
		return Refuse(InvalidParameter, "%s is not a paired region that shares this account.", errs.Clip(to))
	}
	if who.AccountID != s.Account {
		return Refuse(InvalidRequest, "Only the account that owns a secret can replicate it.")
	}
	if err := svc.mayDecrypt(ctx, who, s); err != nil {
		return err
	}
	if s.Replication == nil {
		s.Replication = &Replication{Link: rand.Text(), Primary: svc.Region}
	} else if status, _, err := svc.ReplicationStatus(ctx, s); err != nil {
		return err
	} else if status != failed && key != s.Replication.ReplicaKey {
		return Refuse(InvalidParameter, "The secret already has a replica in %s. Remove that replica first.", to)
	}
	r := s.Replication
	r.Replica, r.ReplicaKey, r.Author, r.Overwrite = to, key, who.Author(), overwrite
	svc.recordKey(s)
	return nil
}

// recordKey tells the other region which key a replicated secret has here.
func (svc *Service) recordKey(s *Secret) {
	if r := s.Replication; svc.IsReplica(s) {
		r.ReplicaKey, r.Changed.Keys = s.KeyID, r.Changed.Keys.Next()
	} else if r != nil {
		r.PrimaryKey, r.Changed.Keys = s.KeyID, r.Changed.Keys.Next()
	}
}

// mayDecrypt keeps a principal from bypassing a key's policy by replicating a secret under another key.
func (svc *Service) mayDecrypt(ctx context.Context, who iam.Principal, s *Secret) error {
	for _, v := range append([]Version{{ID: validationID, Key: s.KeyID}}, s.Versions...) {
		_, _, err := svc.useKey(ctx, &who, s, v.Key, v.ID, "kms:Decrypt")
		if errs.KindOf(err) == errs.Denied || errs.OfServer(err) {
			return keyError(decryptionFailure, err)
		}
	}
	return nil
}

const serviceName, failed = "secretsmanager", "Failed"

func (s *Secret) replicated() (_ region.Resource, version string) {
	return region.Resource{Account: s.Account, Service: serviceName, Name: s.Name},
		region.VersionOf(s.Replication.Link, s.Replication.Changed)
}

// ReplicationStatus returns InSync, InProgress or Failed for a replicated secret, with a message.
func (svc *Service) ReplicationStatus(ctx context.Context, s *Secret) (status, message string, _ error) {
	r, version := s.replicated()
	switch synced, problem, err := svc.Regions.Progress(ctx, r, version); {
	case synced:
		return "InSync", "Replication succeeded", err
	case problem != "":
		return failed, "Replication failed: " + problem, err
	default:
		return "InProgress", "", err
	}
}
