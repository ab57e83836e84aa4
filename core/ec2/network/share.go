package network

import (
	"errors"
	"fmt"

	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	tables "github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/storage/kv/share"
)

// MemberTopic returns the replication topic (see package share) for the hosts that have an interface in a VPC.
func MemberTopic(vpc string) string { return share.Topic("member", vpc) }

// vpcTopic carries the rows that the hosts of a VPC and the hosts of its peers need.
func vpcTopic(vpc string) string { return share.Topic("vpc", vpc) }

// NeighborTopic returns the topic of the hosts that exchange packets with the hosts of a VPC.
func NeighborTopic(vpc string) string { return vpcTopic(vpc) }

// AllHostsTopic holds the cluster addresses of all hosts. It is for interfaces whose hosts may be outside the
// NeighborTopic of their VPC, or may get packets from any host.
const AllHostsTopic = "hosts"

// vniTopic carries the VPCs and peerings that compete for a VNI, so that all hosts agree on which one gets it.
func vniTopic(digits string) string { return share.Topic("vni", digits) }

// shares describes which rows are replicated to a compute-only host: enough to derive its desired network, and to
// release the interfaces and addresses of its instances. instanceRow returns the key of an instance's row, whose
// replicated summary names its host.
func shares(pool Pool, instanceRow func(account, id string) []byte) share.Rules {
	route := func(key, value []byte, to *share.Routes) error {
		// The fields read below are "a" (account), "v" (VPC) and "h" (host). Add publishes a row under topics; Link
		// subscribes the first topic's subscribers to the others.
		field := func(name string) string { return controlstore.Field(name)(key, value) }
		switch tag, id, _ := splitRow(key); tag {
		// Hosts do not need these rows.
		case tagCounter, tagName, tagRule, tagDefaults, tagIPv6Block, tagListVersion, tagReservation:
		case tagElasticIP: // see routeInterface
		case tagVPC:
			to.Add(key, vpcTopic(id), vniTopic(vniDigits(id)))
			to.Link(MemberTopic(id), vpcTopic(id), vniTopic(vniDigits(id)), controlstore.AccountTopic(field("a")))
		case tagSubnet, tagGroup:
			to.Add(key, vpcTopic(field("v")))
		case tagTable, tagACL, tagGateway, tagEgressOnly, tagEndpoint:
			to.Add(key, MemberTopic(field("v")))
		case tagDHCP, tagPrefixList, tagFlowLog:
			to.Add(key, controlstore.AccountTopic(field("a")))
		case tagNAT:
			to.Add(key, vpcTopic(field("v")))
			to.Link(share.Node(field("h")), MemberTopic(field("v")))
		case tagFrontend: // the name of a load balancer resolves in all VPCs
			to.Add(key, vpcTopic(field("v")), balancersTopic)
			to.Link(share.AllNodes, balancersTopic)
			var f Frontend
			err := schema.Decode(value, &f)
			for _, host := range f.Hosts() {
				to.Link(share.Node(host), MemberTopic(f.VPC))
			}
			return err
		case tagInterface:
			return pool.routeInterface(key, value, to, instanceRow)
		case tagPeering:
			return routePeering(key, value, to)
		case tagPublic:
			var h holderRecord
			err := schema.Decode(value, &h)
			for _, host := range h.Hosts {
				to.Add(key, share.Node(host))
			}
			return err
		default:
			return errors.ErrUnsupported
		}
		return nil
	}
	return append(share.Withheld(string(rowKey(tagPrivate, ""))),
		share.Rule{Prefix: RowPrefix, Transient: true, Route: route, Settings: fmt.Sprint(pool)})
}

// routeInterface assigns an interface's row, and the related rows that hosts need with it, to replication topics.
func (p Pool) routeInterface(key, value []byte, to *share.Routes, instanceRow func(account, id string) []byte) error {
	var nic Interface
	if err := schema.Decode(value, &nic); err != nil {
		return err
	}
	topics := append(make([]string, 0, 4), vpcTopic(nic.VPC))
	for _, a := range nic.RoutedAddresses() {
		topics = p.appendTopic(topics, a, to)
	}
	// Any topic beyond the VPC's means that the interface has a public IPv4 or an IPv6 address.
	if len(topics) > 1 {
		to.Link(share.AllNodes, AllHostsTopic)
	} else if nic.Balancer != "" || nic.NATGateway != "" || nic.Attachment != nil && nic.Attachment.DeviceIndex != 0 {
		to.Link(topics[0], AllHostsTopic)
	}
	to.Add(key, topics...)
	if nic.Balancer != "" {
		to.Add(key, balancersTopic)
		to.Add(rowKey(tagFrontend, nic.Balancer), topics...)
	}
	if nic.NATGateway != "" {
		to.Add(rowKey(tagNAT, nic.NATGateway), topics...)
	}
	if at := nic.Attachment; at != nil {
		to.AddSummary(instanceRow(nic.Account, at.Instance), topics...)
		if at.DeviceIndex != 0 { // an instance names only the VPC of its primary interface
			to.Link(controlstore.AccountTopic(nic.Account), MemberTopic(nic.VPC))
		}
	}
	for _, a := range nic.Addresses {
		if a.Public.IsValid() {
			to.Add(rowKey(tagPublic, a.Public.String()), MemberTopic(nic.VPC))
		}
		if a.Allocation != "" {
			to.Add(rowKey(tagElasticIP, a.Allocation), MemberTopic(nic.VPC))
		}
	}
	return nil
}

// routePeering publishes a peering under its VNI topics. If it is active, the hosts of each VPC also subscribe to the
// other VPC's topic.
func routePeering(key, value []byte, to *share.Routes) error {
	var p Peering
	if err := schema.Decode(value, &p); err != nil {
		return err
	}
	digits := peeringDigits(p.ID)
	own, peer := vniTopic(digits[0]), vniTopic(digits[1])
	to.Add(key, own, peer)
	if p.State == PeeringActive {
		to.Link(MemberTopic(p.VPC), own, peer, vpcTopic(p.PeerVPC))
		to.Link(MemberTopic(p.PeerVPC), own, peer, vpcTopic(p.VPC))
	}
	return nil
}

// Declaration declares the rows of this package. instanceRow returns the key of an instance's row.
func Declaration(pool Pool, instanceRow func(account, id string) []byte) tables.Declaration {
	return tables.Declaration{
		Prefixes: []string{RowPrefix}, Families: families(), Hosts: shares(pool, instanceRow),
		Quotas: quota.Names{PublicQuota}, Meters: meters(), Products: products(), Authority: authority(),
	}
}
