package network

import (
	"errors"

	"github.com/aureole-cloud/aureole/core/controlstore"
	"github.com/aureole-cloud/aureole/storage/kv/share"
)

// MemberTopic returns the topic (see package share) of the hosts that have an interface in a VPC.
func MemberTopic(vpc string) string { return share.Topic("member", vpc) }

// vpcTopic has what the hosts of a VPC and the hosts of its peers need.
func vpcTopic(vpc string) string { return share.Topic("vpc", vpc) }

// NeighborTopic returns the topic of the hosts that exchange packets with the hosts of a VPC.
func NeighborTopic(vpc string) string { return vpcTopic(vpc) }

// AllHostsTopic has the cluster addresses of all hosts. It is for interfaces whose hosts may be outside the
// NeighborTopic of their VPC, or may get packets from any host.
const AllHostsTopic = "hosts"

// vniTopic has the VPCs and peerings that compete for a VNI, so that all hosts agree on which one gets it.
func vniTopic(digits string) string { return share.Topic("vni", digits) }

// Shares says which rows a compute-only host follows: enough to derive its desired network, and to release the
// interfaces and addresses of its instances. instanceRow returns the key of a row whose summary has the host of an
// instance.
func Shares(instanceRow func(account, id string) []byte) share.Rules {
	return share.Rules{{Prefix: rowPrefix, Transient: true, Route: func(key, value []byte, to *share.Routes) error {
		field := func(name string) string { return controlstore.Field(name)(key, value) }
		switch tag, id, _ := splitRow(key); tag {
		case tagCounter, tagPrivate, tagName, tagRule, tagDefaults, tagIPv6Block, tagListVersion, tagReservation:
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
		case tagFrontend: // the name of a balancer resolves in all VPCs
			to.Add(key, share.Everybody)
			to.Link(share.Node(field("h")), MemberTopic(field("v")))
		case tagInterface:
			return routeInterface(key, value, to, instanceRow)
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
	}}}
}

func routeInterface(key, value []byte, to *share.Routes, instanceRow func(account, id string) []byte) error {
	var nic Interface
	if err := schema.Decode(value, &nic); err != nil {
		return err
	}
	topic := vpcTopic(nic.VPC)
	if len(nic.RoutedAddresses()) > 0 || nic.Balancer != "" { // each host sends to such addresses directly
		topic = share.Everybody
	}
	to.Add(key, topic)
	if topic == share.Everybody || nic.NATGateway != "" || nic.Attachment != nil && nic.Attachment.DeviceIndex != 0 {
		to.Link(topic, AllHostsTopic)
	}
	if nic.NATGateway != "" {
		to.Add(rowKey(tagNAT, nic.NATGateway), topic)
	}
	if at := nic.Attachment; at != nil {
		to.AddSummary(instanceRow(nic.Account, at.Instance), topic)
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

func routePeering(key, value []byte, to *share.Routes) error {
	var p Peering
	if err := schema.Decode(value, &p); err != nil {
		return err
	}
	digits := peeringDigits(p.ID)
	own, peer := vniTopic(digits[0]), vniTopic(digits[1])
	if to.Add(key, own, peer); p.State == PeeringActive {
		to.Link(MemberTopic(p.VPC), own, peer, vpcTopic(p.PeerVPC))
		to.Link(MemberTopic(p.PeerVPC), own, peer, vpcTopic(p.VPC))
	}
	return nil
}
