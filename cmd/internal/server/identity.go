package server

import (
	"context"

	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/identity/masterkey"
	"github.com/aureole-cloud/aureole/storage/kv"
)

func (s *Server) openIAM(ctx context.Context) error {
	var err error
	s.sealer = s.node.Keyring().Sealer()
	s.iam, err = iam.Open(ctx, iam.Config{
		Store: s.store, Sealer: s.sealer, Logger: s.log.With("part", "iam"), PlainHTTP: s.cfg.OIDCPlainHTTP,
		ProviderAddresses: prefixes(s.cfg.OIDCAddresses), Replica: s.replica(),
		Root: iam.RootOptions{
			AccessKeyID: s.cfg.RootAccessKeyID, Secret: iam.NewSecret(s.cfg.RootSecretAccessKey),
			AccountID: s.cfg.RootAccountID,
		},
	})
	if err != nil {
		return err
	}
	s.onClose("identities", func() error { s.iam.Close(); return nil })
	return s.iam.WriteCredentialsFile(s.dir.Credentials())
}

// replica returns the node's own copy of the store, which can be read without a quorum; nil on a compute-only node.
func (s *Server) replica() kv.Store {
	if s.node.ComputeOnly() {
		return nil
	}
	return s.store.Store
}

func (s *Server) openKeys(ctx context.Context) (err error) {
	s.keys, err = kms.Open(ctx, kms.Config{
		Store: s.store, Sealer: s.sealer, Region: s.cfg.Region, Logger: s.log.With("part", "kms"),
		Controllers: &s.controllers, Delegate: s.node.Secrets(),
	})
	if err != nil {
		return err
	}
	s.onClose("keys", s.keys.Close)
	s.masterKey = &masterkey.Rotator{Keyring: s.node.Keyring(), Rows: s.declared.Sealed}
	s.background("master key", func(ctx context.Context) { s.masterKey.Run(ctx, s.log, &s.controllers) })
	return nil
}
