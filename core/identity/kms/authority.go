package kms

import (
	"slices"

	"github.com/aureole-cloud/aureole/core/resource/table"
)

// deletionWork, followed by a key ID, identifies the key's scheduled deletion as background work that can be suspended
// after a compromise.
const deletionWork = "kms:key-deletion/"

func keyAuthority(id string, k *keyRecord) []table.Authority {
	all := slices.Concat(
		table.ActsLater(k.Deletion != 0, deletionWork+id, "deletes the key after its waiting period"),
		table.GrantsAccess(k.Shared, "kms:key/"+id, "is shared with all accounts"),
		table.GrantsAccess(k.Policy != "", "kms:key-policy/"+id, "is a resource policy"))
	for _, g := range k.Grants {
		all = append(all, table.GrantsAccess(true, "kms:grant/"+id+"/"+g.ID, "lets "+g.Grantee.ARN+" use the key")...)
	}
	return all
}
