package kms

import (
	"context"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/meter"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// sealedRows describes the rows of this package that contain sealed secrets.
func sealedRows() []table.SealedRows {
	return []table.SealedRows{{
		Prefix: rowKey,
		Rewrite: func(row, value []byte, visit func(string, *[]byte)) ([]byte, error) {
			var k keyRecord
			if err := schema.Decode(value, &k); err != nil {
				return nil, err
			}
			for i := range k.Materials {
				visit(sealContext(string(row[len(rowKey):]), i+1), &k.Materials[i].Sealed)
			}
			return k.encode(), nil
		},
	}}
}

// Declaration declares the rows of this package.
func Declaration() table.Declaration {
	return table.Join(billed(), table.Declaration{
		Prefixes: []string{RowPrefix}, Families: families(), Sealed: sealedRows(),
		Meters:    []meter.Meter{{Prefix: rowKey, Read: meterKey}},
		Authority: []table.AuthorityRows{table.AuthorityOf(rowKey, schema, keyAuthority)},
	})
}

// Tagged returns the hook that lists an account's keys with their tags. It is not part of the Declaration, because it
// needs the Service's index.
func (s *Service) Tagged() table.Tagged {
	each := func(ctx context.Context, _ kv.View, account string, found func(string, tags.Set)) error {
		all, err := s.KeyIDs(ctx, account)
		if err != nil {
			return err
		}
		for _, id := range all {
			k, err := s.key(ctx, id)
			if err == nil {
				found("key/"+id, tags.FromMap(k.Tags))
			} else if errs.ReasonOf(err) != NotFound {
				return err
			}
		}
		return nil
	}
	return table.Tagged{Service: "kms", Each: each}
}
