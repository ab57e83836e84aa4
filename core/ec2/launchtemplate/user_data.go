package launchtemplate

import (
	"fmt"
	"maps"

	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// userData is the parameter that often has secrets.
const userData = "UserData"

// storedVersion is the row of a Version.
type storedVersion struct {
	Version
	// SealedUserData replaces the parameter UserData. Its context is the key of the row.
	SealedUserData []byte `json:",omitempty"`
}

// encodeVersion returns the value of a version's row.
func (s *Service) encodeVersion(row []byte, v *Version) []byte {
	stored := storedVersion{Version: *v}
	if text := v.Parameters[userData]; text != "" {
		stored.Parameters = maps.Clone(v.Parameters)
		delete(stored.Parameters, userData)
		stored.SealedUserData = s.sealer.Seal(string(row), iam.NewSecret(text))
	}
	return encode(stored)
}

// readVersion reads the row of a version, and opens its user data.
func (s *Service) readVersion(v kv.View, row []byte, version *Version) (kv.Index, error) {
	stored := storedVersion{Version: Version{Parameters: map[string]string{}}}
	revision, err := read(v, row, &stored)
	if *version = stored.Version; err != nil || stored.SealedUserData == nil {
		return revision, err
	}
	text, err := s.sealer.Open(string(row), stored.SealedUserData)
	if err != nil {
		return 0, fmt.Errorf("user data of a launch template: %w", err)
	}
	version.Parameters[userData] = text.Reveal()
	return revision, nil
}

// Sealed describes the rows of this package that contain sealed secrets.
func Sealed() []iam.SealedRows {
	return []iam.SealedRows{{
		Prefix: versionPrefix,
		Rewrite: func(row, value []byte, visit func(string, *[]byte)) ([]byte, error) {
			var stored storedVersion
			if err := decode(value, &stored); err != nil || stored.SealedUserData == nil {
				return nil, err
			}
			visit(string(row), &stored.SealedUserData)
			return encode(stored), nil
		},
	}}
}
