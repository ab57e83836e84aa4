package iam

import (
	"fmt"

	"github.com/aureole-cloud/aureole/core/resource/table"
)

// authority declares the ways to become a principal. Groups and policies matter only after authentication, so they are
// not listed.
func authority() []table.AuthorityRows {
	return []table.AuthorityRows{
		table.AuthorityOf(kinds[KindUser].row, schema, func(_ string, u *userRecord) []table.Authority {
			kind := "iam:user/"
			if u.Owner {
				kind = "iam:root-user/"
			}
			return table.GrantsAccess(true, kind+u.Name, fmt.Sprintf(
				"password: %t, MFA devices: %d, public keys: %d", u.Login != nil, len(u.Devices), len(u.PublicKeys)))
		}),
		table.AuthorityOf(rowKey, schema, func(id string, k *keyRecord) []table.Authority {
			return table.GrantsAccess(!k.Off, "iam:access-key/"+id, "signs requests as "+k.User)
		}),
		table.AuthorityOf(kinds[KindRole].row, schema, func(_ string, r *roleRecord) []table.Authority {
			// Service-linked roles are left out, because only their service can assume them.
			return table.GrantsAccess(r.Service == "", "iam:role/"+r.Name, "has the trust policy "+string(r.Trust))
		}),
		table.AuthorityOf(kinds[KindProvider].row, schema, func(_ string, p *providerRecord) []table.Authority {
			return table.GrantsAccess(true, "iam:oidc-provider/"+p.Name, "authenticates federated users")
		}),
	}
}
