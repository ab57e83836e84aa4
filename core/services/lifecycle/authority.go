package lifecycle

import "github.com/aureole-cloud/aureole/core/resource/table"

// Compromise recovery identifies a policy's background work by these prefixes, followed by the policy ID.
const policyWork, expiryWork = "dlm:policy/", "dlm:expiration/"

func policyAuthority(id string, p *Policy) []table.Authority {
	return table.ActsLater(p.Enabled, policyWork+id, "creates, shares and deletes snapshots or images as "+p.Role)
}

func expiryAuthority(id string, e *expiry) []table.Authority {
	return table.ActsLater(true, expiryWork+id, "deletes expired snapshots or images as "+e.Role)
}
