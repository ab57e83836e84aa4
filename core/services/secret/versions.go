package secret

import (
	"cmp"
	"context"
	"crypto/subtle"
	"maps"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/table"
)

// The staging labels that AWS defines.
const (
	Current  = "AWSCURRENT"
	previous = "AWSPREVIOUS"
	pending  = "AWSPENDING"
)

// Limits of a secret.
const (
	maxVersions = 100
	maxStages   = 20
	maxValue    = 64 << 10 // bytes
)

// Version describes a value of a secret.
type Version struct {
	ID       string
	Binary   bool   `json:",omitempty"`
	Key      string `json:",omitempty"` // an ARN; empty for the default key
	Created  time.Time
	Accessed time.Time `json:",omitzero"` // day of the last access
}

// valueName returns a version's row name. The separator is a colon, which names cannot contain.
func (s *Secret) valueName(id string) string { return s.Name + ":" + id }

// Version returns the version with the given ID, or nil.
func (s *Secret) Version(id string) *Version {
	if i := slices.IndexFunc(s.Versions, func(v Version) bool { return v.ID == id }); i >= 0 {
		return &s.Versions[i]
	}
	return nil
}

// StagesByVersion returns the sorted stages of the versions that have any, or nil.
func (s *Secret) StagesByVersion() map[string][]string {
	if len(s.Stages) == 0 {
		return nil
	}
	all := map[string][]string{}
	for _, stage := range slices.Sorted(maps.Keys(s.Stages)) {
		all[s.Stages[stage]] = append(all[s.Stages[stage]], stage)
	}
	return all
}

// Select returns the version with an ID and a stage. One of them may be empty.
func (s *Secret) Select(id, stage string) (*Version, error) {
	const missing = "Secrets Manager can't find the specified secret value for "
	v := s.Version(cmp.Or(id, s.Stages[stage]))
	switch {
	case v == nil && id != "":
		return nil, Refuse(NotFound, missing+"VersionId: %s", id)
	case v == nil:
		return nil, Refuse(NotFound, missing+"staging label: %s", stage)
	case stage != "" && s.Stages[stage] != v.ID:
		return nil, Refuse(InvalidRequest,
			"You provided a VersionStage that is not associated to the provided VersionId.")
	}
	return v, nil
}

// attach moves staging labels to a version. The version that loses AWSCURRENT gets AWSPREVIOUS.
func (s *Secret) attach(id string, stages ...string) error {
	if old := s.Stages[Current]; slices.Contains(stages, Current) && old != "" && old != id {
		s.Stages[previous] = old
	}
	for _, stage := range stages {
		if stage == "" || len(stage) > 256 {
			return Refuse(InvalidParameter, "A staging label must have 1 to 256 characters.")
		}
		s.Stages[stage] = id
	}
	if len(s.Stages) > maxStages {
		return Refuse(limitExceeded, "The versions of a secret can have at most %d staging labels.", maxStages)
	}
	return nil
}

// MoveStage moves a staging label from one version to another. One of the IDs may be empty.
func (s *Secret) MoveStage(stage, from, to string) error {
	switch holder := s.Stages[stage]; {
	case from == "" && to == "":
		return Refuse(InvalidParameter, "You must specify MoveToVersionId or RemoveFromVersionId.")
	case to != "" && s.Version(to) == nil:
		return Refuse(NotFound, "Secrets Manager can't find the specified secret version %s.", to)
	case from != "" && from != holder:
		return Refuse(InvalidParameter, "The staging label %s is not attached to version %s.", stage, from)
	case from == "" && holder != "" && holder != to:
		return Refuse(InvalidParameter, "The parameter RemoveFromVersionId can't be empty. Staging label %s is "+
			"currently attached to version %s, so you must explicitly reference that version in RemoveFromVersionId.",
			stage, holder)
	case to != "":
		return s.attach(to, stage)
	case stage == Current:
		return Refuse(InvalidParameter,
			"You can only move staging label AWSCURRENT to a different secret version. It can't be completely removed.")
	}
	delete(s.Stages, stage)
	return nil
}

// Value is the content of a new version. It has either Text or Binary.
type Value struct {
	ID, Text string
	Binary   []byte
	Stages   []string // nil means Current
}

// Empty reports whether a request has no value.
func (v Value) Empty() bool { return v.Text == "" && len(v.Binary) == 0 }

// Put adds a version, unless the secret has the same value with that ID. The caller must save the secret.
func (svc *Service) Put(ctx context.Context, tx table.Tx, who iam.Principal, s *Secret, given Value) error {
	plain := append([]byte(given.Text), given.Binary...)
	v := Version{ID: given.ID, Binary: given.Text == "", Created: now()}
	switch {
	case given.Empty():
		return Refuse(InvalidRequest, "You must provide either SecretString or SecretBinary.")
	case given.Text != "" && len(given.Binary) > 0:
		return Refuse(InvalidParameter,
			"You can't specify both a binary secret value and a string secret value in the same secret.")
	case len(plain) > maxValue:
		return Refuse("ValidationException", "A secret value can have at most %d bytes.", maxValue)
	}
	if old := s.Version(v.ID); old != nil {
		had, err := svc.decrypt(ctx, tx, &who, s, old)
		if err == nil && (subtle.ConstantTimeCompare(had, plain) == 0 || old.Binary != v.Binary) {
			return Refuse(Exists, "You can't modify an existing version, you can only create a new version.")
		}
		return err
	}
	if given.Stages == nil && s.Stages[pending] == s.Stages[Current] { // the rotation is over
		delete(s.Stages, pending)
	}
	if given.Stages == nil || len(s.Versions) == 0 {
		given.Stages = append(slices.Clip(given.Stages), Current)
	}
	if err := s.attach(v.ID, given.Stages...); err != nil {
		return err
	}
	if err := svc.encrypt(ctx, tx, &who, s, &v, plain); err != nil {
		return err
	}
	s.Versions = append(s.Versions, v)
	s.dropOldVersions(tx)
	return nil
}

func (s *Secret) dropOldVersions(tx table.Tx) {
	for len(s.Versions) > maxVersions {
		staged := s.StagesByVersion()
		// Drop the oldest unlabeled version. There is one, since maxStages is less than maxVersions.
		i := slices.IndexFunc(s.Versions, func(v Version) bool { return staged[v.ID] == nil })
		tx.Batch.Delete(values.Key(s.Account, s.valueName(s.Versions[i].ID)))
		s.Versions = slices.Delete(s.Versions, i, i+1)
	}
}

// Read returns the value of a version, and notes the day of the access.
func (svc *Service) Read(ctx context.Context, tx table.Tx, who iam.Principal, s *Secret, v *Version) ([]byte, error) {
	plain, err := svc.decrypt(ctx, tx, &who, s, v)
	if today := now().Truncate(24 * time.Hour); err == nil && today.After(v.Accessed) {
		// The access date is written in a separate commit, which may fail: secrets must be readable while the metadata
		// store is full.
		_ = svc.Tables.Update(ctx, s.Account, func(tx table.Tx) error {
			s, err := secrets.Load(tx, s.Name)
			if s == nil || s.Version(v.ID) == nil || !today.After(s.Version(v.ID).Accessed) {
				return err
			}
			s.Accessed, s.Version(v.ID).Accessed = today, today
			return secrets.Put(tx, s.Name, s)
		})
	}
	return plain, err
}
