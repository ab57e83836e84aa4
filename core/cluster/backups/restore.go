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
		return res, errRestoring()
	}
	defer s.restoring.Unlock()
	from, err := s.openSource(ctx, in.From)
	if err != nil {
		return res, err
	}
	m, err := from.repo.Find(ctx, in.ID)
	if err == nil {
		err = from.authenticate(ctx, m)
	}
	if err != nil {
		return res, refused(err)
	}
	res.ID = m.ID()
	err = recovery.Browse(ctx, from.repo, m, s.cfg.Snapshots.Dir(), s.cfg.Logger,
		func(store kv.Store, blobs *backup.Selection) (err error) {
			res.Recovered, err = s.cfg.Objects.Recover(ctx, store, selection{blobs}, in.RecoverInput)
			return err
		})
	return res, err
}

func errRestoring() error {
	return errs.New(errs.Conflict, "", "another bucket or key is being restored")
}

// source is a backup destination that is open for reading.
type source struct {
	Destination
	repo       *backup.Repository
	masterKeys [][]byte
}

// openSource opens a destination, or the schedule's if from has no location.
func (s *Service) openSource(ctx context.Context, from Destination) (*source, error) {
	if from.Location == "" {
		st, err := load(ctx, s.cfg.Store)
		if err != nil {
			return nil, err
		}
		if from, err = s.destinationOf(st); err != nil {
			return nil, err
		}
	}
	t, err := from.target(s.cfg.Network)
	if err != nil {
		return nil, refused(err)
	}
	repo, err := backup.Unlock(ctx, t, from.Passphrase)
	if err != nil {
		return nil, refused(err)
	}
	masterKeys, err := s.cfg.Snapshots.SyncKeys(ctx)
	return &source{from, repo, masterKeys}, err
}

// own returns the backups that this server has signed, oldest first.
func (s *source) own(ctx context.Context) (own []*backup.Manifest, _ error) {
	all, err := s.repo.List(ctx)
	for _, l := range all {
		if l.Err == nil && recovery.SignedWith(l.Manifest, s.masterKeys) {
			own = append(own, l.Manifest)
		}
	}
	return own, err
}

// authenticate verifies that this server has made a backup. Another server's backup is rejected, because the keys for
// its encrypted objects are unknown.
func (s *source) authenticate(ctx context.Context, m *backup.Manifest) error {
	switch {
	case !recovery.SignedWith(m, s.masterKeys):
		return fmt.Errorf("%s is not signed by this server; restore the whole backup with aureole restore", m.ID())
	case s.Passphrase != "":
		return recovery.Authenticate(ctx, s.repo, m, recovery.Secrets{Passphrase: s.Passphrase})
	}
	return nil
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
