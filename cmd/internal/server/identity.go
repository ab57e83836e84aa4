package server

import (
	"cmp"
	"context"

	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/identity/masterkey"
	"github.com/aureole-cloud/aureole/storage/kv"
)

func (s *Server) openIAM(ctx context.Context) error {
	var err error
	s.identity.sealer = s.node.Keyring().Sealer()
	s.identity.iam, err = iam.Open(ctx, iam.Config{
		Store: s.store, Sealer: s.identity.sealer, Logger: s.log.With("part", "iam"), PlainHTTP: s.cfg.OIDCPlainHTTP,
		Egress: s.cfg.Egress(), Replica: s.replica(), DemandMFA: iam.Demand(s.cfg.RequireMFA),
		Closures: s.accounts.closed, Sharing: s.identity.pair.Sharing,
		Root: iam.RootOptions{
			AccessKeyID: s.cfg.RootAccessKeyID, Secret: iam.NewSecret(s.cfg.RootSecretAccessKey),
			AccountID: s.cfg.RootAccountID,
		},
	})
	if err != nil {
		return err
	}
	s.onClose("identities", func() error { s.identity.iam.Close(); return nil })
	if s.identity.sealer.Keyless() {
		return nil // the node does not know the root's secret
	}
	text, err := s.identity.iam.CredentialsFile()
	if err != nil {
		return err
	}
	return s.identity.secrets.Write(s.dir.Credentials(), text)
}

// replica returns the node's own copy of the metadata store, which can be read without a quorum; nil on a compute-only
// node.
func (s *Server) replica() kv.Store {
	if s.node.ComputeOnly() {
		return nil
	}
	return s.store.Store
}

func (s *Server) openKeys(ctx context.Context) (err error) {
	s.identity.kms, err = kms.Open(ctx, kms.Config{
		Store: s.store, Sealer: s.identity.sealer, Region: s.cfg.Region, Logger: s.log.With("part", "kms"),
		Controllers: &s.controllers, Delegate: s.node.Secrets(), Pauses: s.accounts.closed.Pauses(),
		Regions: s.identity.regions,
	})
	if err != nil {
		return err
	}
	s.onClose("keys", s.identity.kms.Close)
	s.identity.masterKey = &masterkey.Rotator{Keyring: s.node.Keyring(), Rows: s.declared.Sealed}
	s.background("master key", func(ctx context.Context) { s.identity.masterKey.Run(ctx, s.log, &s.controllers) })
	return s.rotateExposedKey(ctx)
}

// rotateExposedKey rotates the master key after the operator has enabled a key command to protect it, because free
// blocks of the disk may still contain the key in plaintext.
func (s *Server) rotateExposedKey(ctx context.Context) error {
	if !s.dir.RotationDue() || s.identity.sealer.Keyless() {
		return nil
	}
	before, err := s.node.Keyring().Sync(ctx)
	if err != nil {
		return err
	}
	_, failure := s.identity.masterKey.Rotate(ctx, masterkey.MaxKeepSessions)
	// Sync returns the key's versions. If none was added, the rotation has not begun.
	if after, err := s.node.Keyring().Sync(ctx); err != nil || len(after) == len(before) {
		return cmp.Or(failure, err)
	}
	if failure != nil { // the background job continues
		s.log.Warn("master key rotation is not finished", "err", failure)
	}
	return s.dir.SetRotated()
}
