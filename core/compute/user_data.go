package compute

import (
	"context"
	"errors"

	"github.com/aureole-cloud/aureole/core/compute/records"
	"github.com/aureole-cloud/aureole/core/iam"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// UserData returns the user data of an instance in the clear.
func (s *Service) UserData(i *records.Instance) ([]byte, error) { return i.OpenUserData(s.cfg.Sealer) }

// setUserData gives user data to an instance that has its id. User data often has secrets, so it is sealed once all
// nodes can open it.
func (s *Service) setUserData(i *records.Instance, data []byte) {
	i.PlainUserData, i.SealedUserData = data, nil
	if len(data) > 0 && s.store.Reached(kv.ThirdVersion) {
		i.PlainUserData = nil
		i.SealedUserData = s.cfg.Sealer.Seal(records.UserDataContext(i.ID), iam.NewSecret(string(data)))
	}
}

// SealUserData seals the user data that was stored before version 3. It reads all instances.
func (s *Service) SealUserData(ctx context.Context) error {
	var plain [][2]string // account and id
	err := s.store.View(ctx, func(v kv.View) error {
		return records.Scan(v, records.InstancePrefix, func(_ []byte, i *records.Instance) error {
			if len(i.PlainUserData) > 0 {
				plain = append(plain, [2]string{i.Account, i.ID})
			}
			return nil
		})
	})
	for _, name := range plain {
		err = errors.Join(err, s.store.Update(ctx, "compute.SealUserData", func(v kv.View, b *kv.Batch) error {
			i, rev, err := records.GetInstance(v, name[0], name[1])
			if err != nil || len(i.PlainUserData) == 0 {
				return records.IgnoreNotFound(err)
			}
			s.setUserData(i, i.PlainUserData)
			b.IfRevision(records.InstanceRow(i.Account, i.ID), rev)
			b.Put(records.InstanceRow(i.Account, i.ID), records.Schema.Encode(i))
			return nil
		}))
	}
	return err
}

// Sealed describes the rows of this package that contain sealed secrets.
func Sealed() []iam.SealedRows {
	return []iam.SealedRows{{
		Prefix: records.InstancePrefix,
		Rewrite: func(_, value []byte, visit func(string, *[]byte)) ([]byte, error) {
			var i records.Instance
			if err := records.Schema.Decode(value, &i); err != nil || len(i.SealedUserData) == 0 {
				return nil, err
			}
			visit(records.UserDataContext(i.ID), &i.SealedUserData)
			return records.Schema.Encode(&i), nil
		},
	}}
}
