package backups

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/systembucket"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/storage/backup"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/recovery"
)

// RestoreInput is the input of RestoreBucket.
type RestoreInput struct {
	object.RecoverInput
	From Destination `json:"from,omitzero"` // if it has no location, the schedule's destination is used
	ID   string      `json:"id,omitempty"`  // ID of the backup; "" is the newest
}

// Restored is the result of RestoreBucket.
type Restored struct {
	ID string `json:"id"` // ID of the backup
	object.Recovered
}

// RestoreBucket adds the versions that a bucket lacks from a backup of this server. See object.Service.Recover.
func (s *Service) RestoreBucket(ctx context.Context, in RestoreInput) (res Restored, _ error) {
	if in.Bucket == systembucket.Name || in.To == systembucket.Name {
		return res, errs.New(errs.Invalid, "", "%s belongs to EC2, and is restored only with the whole server",
			systembucket.Name)
	}
	if !s.restoring.TryLock() {
		return res, errs.New(errs.Conflict, "", "another bucket is being restored")
	}
	defer s.restoring.Unlock()
	if in.From.Location == "" {
		st, err := load(ctx, s.cfg.Store)
		if err != nil {
			return res, err
		}
		if in.From, err = s.destinationOf(st); err != nil {
			return res, err
		}
	}
	repo, m, err := s.find(ctx, in.From, in.ID)
	if err != nil {
		return res, refused(err)
	}
	res.ID = m.ID()
	err = recovery.Browse(ctx, repo, m, s.cfg.Snapshots.Dir(), s.cfg.Logger,
		func(store kv.Store, blobs *backup.Selection) (err error) {
			res.Recovered, err = s.cfg.Objects.Recover(ctx, store, selection{blobs}, in.RecoverInput)
			return err
		})
	return res, err
}

// find opens a backup and verifies that this server made it. Another server's backup is rejected, because the keys for
// its encrypted objects are unknown.
func (s *Service) find(ctx context.Context, from Destination, id string) (*backup.Repository, *backup.Manifest, error) {
	t, err := from.target(s.cfg.Network)
	if err != nil {
		return nil, nil, err
	}
	repo, err := backup.Unlock(ctx, t, from.Passphrase)
	if err != nil {
		return nil, nil, err
	}
	m, err := repo.Find(ctx, id)
	if err != nil {
		return nil, nil, err
	}
	masterKeys, err := s.cfg.Snapshots.SyncKeys(ctx)
	switch {
	case err != nil:
	case !recovery.SignedWith(m, masterKeys):
		err = fmt.Errorf("%s is not signed by this server; restore the whole backup with aureole restore", m.ID())
	case from.Passphrase != "":
		err = recovery.Authenticate(ctx, repo, m, recovery.Secrets{Passphrase: from.Passphrase})
	}
	return repo, m, err
}

// selection converts errors about a corrupt backup to the error kind that object.SavedBlobs requires.
type selection struct{ *backup.Selection }

// Open implements object.SavedBlobs.
func (s selection) Open(ctx context.Context, ref blobref.Ref) (io.Reader, error) {
	r, err := s.Selection.Open(ctx, ref)
	if errors.Is(err, backup.ErrDamaged) {
		err = errs.Wrap("backups.RestoreBucket", errs.Corrupt, err)
	}
	return r, err
}
