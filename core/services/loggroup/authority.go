package loggroup

import (
	"cmp"

	"github.com/aureole-cloud/aureole/core/resource/table"
)

func policyAuthority(_ string, stored *[]Policy) (all []table.Authority) {
	for _, p := range *stored {
		resource := "logs:resource-policy/" + cmp.Or(p.Group, p.Name)
		all = append(all, table.GrantsAccess(true, resource, "is a resource policy")...)
	}
	return all
}

// retentionWork, followed by the name of a log group, identifies the expiration of its events during compromise
// recovery.
const retentionWork = "logs:retention/"

func retentionAuthority(group string, _ *struct{}) []table.Authority {
	return table.ActsLater(true, retentionWork+group, "deletes expired log events")
}
