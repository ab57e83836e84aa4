package hostedzone

import "github.com/aureole-cloud/aureole/core/resource/table"

func zoneAuthority(id string, _ *Zone) []table.Authority {
	return table.GrantsAccess(true, "route53:hostedzone/"+id, "its records may send clients to other servers")
}
