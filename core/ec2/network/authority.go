package network

import (
	"cmp"
	"slices"

	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	tables "github.com/aureole-cloud/aureole/core/resource/table"
)

// authority declares the network rows that can grant access, such as cross-account peerings and security groups.
func authority() []tables.AuthorityRows {
	prefix := func(tag byte) string { return string(rowKey(tag, "")) }
	peerings := tables.AuthorityOf(prefix(tagPeering), schema, func(id string, p *Peering) []tables.Authority {
		return tables.GrantsAccess(p.Ended.IsZero() && !p.Misaddressed && p.Account != p.PeerAccount,
			"ec2:vpc-peering-connection/"+id, "connects VPCs of the accounts "+p.Account+" and "+p.PeerAccount)
	})
	// List each peering for the accepter too. "pa" is the MessagePack key of PeerAccount.
	accepted := peerings
	accepted.Owner = controlstore.Field("pa")
	return []tables.AuthorityRows{
		peerings, accepted,
		tables.AuthorityOf(prefix(tagGroup), schema, func(id string, g *Group) []tables.Authority {
			open := slices.ContainsFunc(g.Rules, func(r Rule) bool { return !r.Egress && r.Group != id })
			return tables.GrantsAccess(open, "ec2:security-group/"+id, "has inbound rules")
		}),
		tables.AuthorityOf(prefix(tagFlowLog), schema, func(id string, l *FlowLog) []tables.Authority {
			return tables.GrantsAccess(true, "ec2:vpc-flow-log/"+id,
				"shows traffic to the readers of "+cmp.Or(l.Settings.Destination, l.Settings.Group))
		}),
	}
}
