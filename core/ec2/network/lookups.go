package network

import (
	"cmp"
	"errors"
	"net/netip"

	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// InterfaceIndex selects an index by which InterfaceIDs finds interfaces.
type InterfaceIndex int

// The indexes.
const (
	InGroup  InterfaceIndex = iota // by security group
	InSubnet                       // by subnet
	InVPC                          // by VPC
)

// VPCAt returns the id of the VPC that has a public IPv4 address or an IPv6 address, or an empty string.
func (s *Service) VPCAt(a netip.Addr) (string, error) {
	s.mu.RLock()
	block := orZero(s.mu.state.ipv6Blocks, netip.PrefixFrom(a, vpcIPv6Bits).Masked().String())
	id := s.mu.state.interfaceAtPublic(a.String())
	s.mu.RUnlock()
	if a.Is6() {
		return block.ID, nil
	}
	// id may still be an Elastic IP's allocation id, which has to be resolved to its interface.
	if e, err := find(s, id, func(st *state) *table[ElasticIP] { return st.elasticIPs }); err != nil {
		return "", err
	} else if e != nil { // the account is not cached in memory
		id = e.Interface
	}
	nic, err := s.AnyInterface(id)
	return cmp.Or(nic, &Interface{}).VPC, err
}

func (st *state) vpcAtPublic(address string) string {
	return st.nics.vpcOf(st.interfaceAtPublic(address))
}

func (st *state) interfaceAtPublic(address string) string {
	// The holder is an Elastic IP or, for an automatic address, the interface itself.
	holder := orZero(st.public, address).ID
	if e := st.elasticIPs.get(holder); e != nil {
		return e.Interface
	}
	return holder
}

// InterfacesAt returns the ids of the interfaces that have a private IPv4 address in one of the given subnets.
func InterfacesAt(v kv.View, subnets []*Subnet, a netip.Addr) (all []string, _ error) {
	for _, sub := range subnets {
		if !sub.CIDR.Contains(a) {
			continue
		}
		if row, err := v.Get(rowKey(tagPrivate, privateName(sub.ID, a))); err == nil {
			// Field "i" of the address row is the id of the interface.
			all = append(all, controlstore.Field("i")(nil, row.Data))
		} else if !errors.Is(err, kv.ErrNotFound) {
			return nil, err
		}
	}
	return all, nil
}

func (st *state) locate(vpc string, a netip.Addr) (zone string, _ *Interface) {
	for id := range st.inVPC.subnets.ids(vpc) {
		sub := st.subnets.get(id)
		// Reserved addresses do not match. In an IPv6 block, those are the first four.
		if block := sub.ipv6Block(); sub.CIDR.Contains(a) && !reserved(sub.CIDR, a) ||
			block.Contains(a) && !netip.PrefixFrom(block.Addr(), 126).Contains(a) {
			return sub.Zone, st.nics.record(st.nics.holder(id, a))
		}
	}
	return "", nil
}

// AnyVPC returns a VPC of any account, or nil if there is none. It loads no account.
func (s *Service) AnyVPC(id string) (*VPC, error) { return find(s, id, vpcTable) }

// AnyGroup returns a security group of any account, or nil if there is none. It loads no account.
func (s *Service) AnyGroup(id string) (*Group, error) { return find(s, id, groupTable) }

// AnyInterface returns an interface of any account, or nil if there is none. It loads no account.
func (s *Service) AnyInterface(id string) (*Interface, error) { return find(s, id, interfaceTable) }

// AnyEndpoint returns a gateway endpoint of any account, or nil if there is none. It loads no account.
func (s *Service) AnyEndpoint(id string) (*Endpoint, error) { return find(s, id, endpointTable) }

// AnyFlowLog returns a flow log of any account, or nil if there is none. It loads no account.
func (s *Service) AnyFlowLog(id string) (*FlowLog, error) {
	return find(s, id, func(st *state) *table[FlowLog] { return st.flowLogs })
}
