package delivery

import (
	"encoding/json"

	"github.com/aureole-cloud/aureole/core/resource/table"
)

// Declaration declares the rows of this package.
func Declaration() table.Declaration {
	none := table.NoAuthority(ctlTarget) // only the operator stores targets
	return table.Declaration{Prefixes: []string{ctlTarget}, Authority: none, Sealed: []table.SealedRows{{
		Prefix: ctlTarget,
		// Rewrite lets a master key rotation re-encrypt the target's secret.
		Rewrite: func(key, value []byte, visit func(string, *[]byte)) ([]byte, error) {
			if len(value) == 0 || value[0] != schema {
				return nil, errSchema
			}
			var r row
			if err := json.Unmarshal(value[1:], &r); err != nil {
				return nil, err
			}
			visit(sealContext(string(key[len(ctlTarget):])), &r.Sealed)
			data, err := json.Marshal(r)
			return append([]byte{schema}, data...), err
		},
	}}}
}
