package compute

import (
	"cmp"
	"context"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
)

// The values that remove a default of the metadata options.
const (
	noPreference        = "no-preference"
	noPreferredHopLimit = -1
)

// ChangeMetadataDefaults changes the metadata options that later launches of an account get unless they name their own.
// Empty fields are left unchanged, and "no-preference" or a hop limit of -1 removes a default.
func (s *Service) ChangeMetadataDefaults(ctx context.Context, account string, c records.MetadataDefaults) error {
	if c.HopLimit != noPreferredHopLimit {
		if err := checkMetadataOptions(records.MetadataOptions{HopLimit: c.HopLimit}); err != nil {
			return err
		}
	}
	return s.ChangeSettings(ctx, account, func(all *records.Settings) {
		d := &all.Metadata
		setDefault(&d.Tokens, c.Tokens, noPreference)
		setDefault(&d.HopLimit, c.HopLimit, noPreferredHopLimit)
		setDefault(&d.Endpoint, c.Endpoint, noPreference)
		setDefault(&d.Tags, c.Tags, noPreference)
		setDefault(&d.Enforced, c.Enforced, noPreference)
	})
}

func setDefault[T comparable](to *T, v, none T) {
	setIf(to, v)
	if v == none {
		*to = *new(T)
	}
}

// WithMetadataDefaults fills the empty fields of a launch's metadata options with the defaults of the account.
func (s *Service) WithMetadataDefaults(
	ctx context.Context, account string, m records.MetadataOptions,
) (records.MetadataOptions, error) {
	all, err := s.Settings(ctx, account)
	d := all.Metadata
	m.Tokens, m.HopLimit = cmp.Or(m.Tokens, d.Tokens), cmp.Or(m.HopLimit, d.HopLimit)
	m.Endpoint, m.Tags = cmp.Or(m.Endpoint, d.Endpoint), cmp.Or(m.Tags, d.Tags)
	return m, err
}

// checkTokens rejects optional metadata tokens if the account enforces IMDSv2. what describes the attempted operation.
func checkTokens(tx *records.Tx, tokens, what string) error {
	all, err := tx.Settings()
	if err == nil && tokens == "optional" && all.Metadata.Enforced == "enabled" {
		return records.Unsupportedf("You can't %s because httpTokensEnforced is enabled for this account.", what)
	}
	return err
}
