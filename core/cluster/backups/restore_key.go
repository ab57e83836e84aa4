package backups

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/storage/backup"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/recovery"
)

// RestoreKeyInput is the input of RestoreKey.
type RestoreKeyInput struct {
	Key  string      `json:"key"`           // ID or ARN
	From Destination `json:"from,omitzero"` // if it has no location, the schedule's destination is used
	ID   string      `json:"id,omitempty"`  // ID of the backup; "" is the newest that has the key
	// ResetAccess gives the key the default policy and no grants, instead of those in the backup.
	ResetAccess bool `json:"resetAccess,omitempty"`
	// Confirmed restores the key. Otherwise RestoreKey only describes it: the backup's policy and grants may allow
	// access that was revoked later.
	Confirmed bool `json:"confirmed,omitempty"`
}

// RestoredKey is the result of RestoreKey.
type RestoredKey struct {
	ID       string          `json:"id"`      // ID of the backup
	Created  bool            `json:"created"` // false for a preview, and if the key existed
	ARN      string          `json:"arn"`
	Versions int             `json:"versions"` // of the key's material
	Shared   bool            `json:"shared"`   // all accounts may use the key
	Policy   json.RawMessage `json:"policy"`
	Grants   []string        `json:"grants,omitempty"` // each with its grantee and operations
}

// RestoreKey restores a deleted KMS key from a backup of this server. See kms.Service.Restore.
func (s *Service) RestoreKey(ctx context.Context, in RestoreKeyInput) (res RestoredKey, _ error) {
	id, err := kms.ParseKeyID(in.Key)
	if err != nil {
		return res, err
	}
	if !s.restoring.TryLock() {
		return res, errRestoring()
	}
	defer s.restoring.Unlock()
	from, err := s.openSource(ctx, in.From)
	if err != nil {
		return res, err
	}
	var key kms.Key
	res.ID, err = s.search(ctx, from, in.ID, func(saved kv.Store, _ *backup.Selection) (err error) {
		key, err = s.cfg.Keys.ReadSaved(ctx, saved, id, in.ResetAccess)
		return err
	})
	if errors.Is(err, kv.ErrNotFound) {
		return res, errs.New(errs.NotFound, "", "found no backup of this server with the key %s in %s", id,
			from.Destination)
	} else if err != nil {
		return res, err
	}
	if in.Confirmed {
		if key, res.Created, err = s.cfg.Keys.Restore(ctx, key); err != nil {
			return res, err
		}
		s.cfg.Logger.Warn("a KMS key was restored from a backup", "key", key.ARN, "backup", res.ID)
		if err := s.cfg.Objects.Scrubber.RecheckKey(ctx, key.ID); err != nil {
			return res, err
		}
	}
	res.ARN, res.Versions, res.Shared, res.Policy = key.ARN, key.Versions, key.Shared, json.RawMessage(key.Policy())
	for _, g := range key.Grants() {
		res.Grants = append(res.Grants, fmt.Sprint(g.Grantee.ARN, " ", g.Operations))
	}
	return res, nil
}

// search calls read for the backup id or, if id is empty, for this server's backups from the newest on. It continues
// while read returns kv.ErrNotFound, and returns the ID of the last backup that it has read.
func (s *Service) search(
	ctx context.Context, from *source, id string, read func(kv.Store, *backup.Selection) error,
) (string, error) {
	var candidates []*backup.Manifest
	var err error
	if id == "" {
		candidates, err = from.own(ctx)
	} else {
		candidates = make([]*backup.Manifest, 1)
		candidates[0], err = from.repo.Find(ctx, id)
	}
	if err != nil {
		return "", refused(err)
	}
	for _, m := range slices.Backward(candidates) {
		if err := from.authenticate(ctx, m); err != nil {
			return "", refused(err)
		}
		err := recovery.Browse(ctx, from.repo, m, s.cfg.Snapshots.Dir(), s.cfg.Logger, read)
		if !errors.Is(err, kv.ErrNotFound) {
			return m.ID(), err
		}
	}
	return "", kv.ErrNotFound
}
