package kms

import "github.com/aureole-cloud/aureole/core/identity/iam"

// Sealed describes the rows of this package that contain sealed secrets.
func Sealed() []iam.SealedRows {
	return []iam.SealedRows{{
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
