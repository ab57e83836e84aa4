package compute

import (
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/table"
)

// UserData returns the user data of an instance in plaintext.
func (s *Service) UserData(i *records.Instance) ([]byte, error) { return i.OpenUserData(s.cfg.Sealer) }

// setUserData sets an instance's user data. The instance ID must already be set. User data often contains secrets, so
// it is encrypted.
func (s *Service) setUserData(i *records.Instance, data []byte) {
	i.SealedUserData = nil
	if len(data) > 0 {
		i.SealedUserData = s.cfg.Sealer.Seal(records.UserDataContext(i.ID), iam.NewSecret(string(data)))
	}
}

// Declaration declares the secrets that this package seals in the rows of package records.
func Declaration() table.Declaration {
	return table.Declaration{Sealed: []table.SealedRows{{
		Prefix: records.InstancePrefix,
		Rewrite: func(_, value []byte, visit func(string, *[]byte)) ([]byte, error) {
			var i records.Instance
			if err := records.Schema.Decode(value, &i); err != nil || len(i.SealedUserData) == 0 {
				return nil, err
			}
			visit(records.UserDataContext(i.ID), &i.SealedUserData)
			return records.Schema.Encode(&i), nil
		},
	}}}
}
