package balancer

import "github.com/aureole-cloud/aureole/core/resource/table"

func balancerAuthority(name string, _ *Balancer) []table.Authority {
	return table.GrantsAccess(true, "elasticloadbalancing:loadbalancer/"+name,
		"admits connections to its targets, and may export access logs")
}

func trustAuthority(name string, _ *TrustStore) []table.Authority {
	return table.GrantsAccess(true, "elasticloadbalancing:truststore/"+name, "admits client certificates")
}
