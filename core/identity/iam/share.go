package iam

import (
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/kv/share"
)

// shares describes which rows a compute-only host replicates: the instance profiles and roles of the accounts whose
// resources it runs, and the root user's identity. It gets no policies, so it cannot authorize a request.
func shares() share.Rules {
	return share.Rules{{Prefix: rowPrefix, Route: func(key, value []byte, to *share.Routes) error {
		switch prefix, _, h := splitRow(key); {
		case h.Kind == KindRole || h.Kind == KindInstanceProfile:
			to.Add(key, controlstore.AccountTopic(h.Account))
		case prefix == rowRoot:
			var root rootRecord
			if err := schema.Decode(value, &root); err != nil {
				return err
			}
			user := []byte(kinds[KindUser].row + root.Account + root.User)
			for _, row := range [][]byte{key, accountRow(root.Account), user, keyRow(root.Key)} {
				to.Add(row, share.AllNodes)
			}
		}
		return nil
	}}}
}
