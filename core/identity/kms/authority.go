package kms

import (
	"slices"

	"github.com/aureole-cloud/aureole/core/resource/table"
)

// deletionWork, followed by the ID of a key, names its scheduled deletion in a recovery.
const deletionWork = "kms:key-deletion/"

func keyAuthority(id string, k *keyRecord) []table.Authority {
	all := slices.Concat(
		table.ActsLater(k.Deletion != 0, deletionWork+id, "deletes the key after its waiting period"),
		table.GrantsAccess(k.Policy != "" || k.Shared, "kms:key/"+id,
			"has a key policy, or is shared with all accounts"))
	for _, g := range k.Grants {
		all = append(all, table.GrantsAccess(true, "kms:grant/"+id+"/"+g.ID, "lets "+g.Grantee.ARN+" use the key")...)
	}
	return all
}
