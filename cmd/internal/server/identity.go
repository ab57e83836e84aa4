package server

import (
	"context"

	"github.com/aureole-cloud/aureole/core/iam"
	"github.com/aureole-cloud/aureole/core/kms"
)

func (s *Server) openSealer(context.Context) error {
	// Create the key before the store. Then a store without a key means that the key was lost, not that this is the
	// first start.
	key, err := s.dir.NodeKey()
	if err != nil {
		return err
	}
	s.sealer, err = iam.NewSealer(key)
	return err
}

func (s *Server) openIAM(ctx context.Context) error {
	var err error
	s.iam, err = iam.Open(ctx, iam.Config{
		Store: s.store, Sealer: s.sealer, Logger: s.log.With("part", "iam"), PlainHTTP: s.cfg.OIDCPlainHTTP,
		ProviderAddresses: prefixes(s.cfg.OIDCAddresses),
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

func (s *Server) openKeys(ctx context.Context) (err error) {
	s.keys, err = kms.Open(ctx, kms.Config{
		Store: s.store, Sealer: s.sealer, Region: s.cfg.Region, Logger: s.log.With("part", "kms"),
		Controllers: &s.controllers,
	})
	if err != nil {
		return err
	}
	s.onClose("keys", s.keys.Close)
	return nil
}
