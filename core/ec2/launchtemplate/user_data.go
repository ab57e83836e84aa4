package launchtemplate

import (
	"cmp"
	"fmt"
	"maps"

	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// userData is the parameter that often has secrets.
const userData = "UserData"

// storedVersion is the row of a Version.
type storedVersion struct {
	Version
	// SealedUserData replaces the parameter UserData. Its context is the row key.
	SealedUserData []byte `json:",omitempty"`
}

// putVersion stores a version, with its user data sealed.
func (s *Service) putVersion(tx table.Tx, template string, v *Version) error {
	name, stored := versionName(template, v.Number), storedVersion{Version: *v}
	if text := v.Parameters[userData]; text != "" {
		stored.Parameters = maps.Clone(v.Parameters)
		delete(stored.Parameters, userData)
		stored.SealedUserData = s.sealer.Seal(string(versions.Key(tx.Account, name)), iam.NewSecret(text))
	}
	return versions.Put(tx, name, &stored)
}

// readVersion reads a version that its template lists, and opens its user data.
func (s *Service) readVersion(v kv.View, account, template string, number int64) (Version, error) {
	name := versionName(template, number)
	stored, err := versions.Get(v, account, name)
	if stored == nil {
		return Version{}, cmp.Or(err, fmt.Errorf("version %d of %s: %w", number, template, kv.ErrNotFound))
	}
	if stored.Parameters == nil {
		stored.Parameters = map[string]string{}
	}
	if stored.SealedUserData != nil {
		text, err := s.sealer.Open(string(versions.Key(account, name)), stored.SealedUserData)
		if err != nil {
			return Version{}, fmt.Errorf("user data of a launch template: %w", err)
		}
		stored.Parameters[userData] = text.Reveal()
	}
	return stored.Version, nil
}
