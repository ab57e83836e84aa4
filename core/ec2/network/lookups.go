package network

import (
	"cmp"
	"errors"
	"net/netip"
	"slices"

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

// InterfaceIDs returns the ids of an account's interfaces that the index x lists for the id of, in no order.
func (s *Service) InterfaceIDs(account string, x InterfaceIndex, of string) (all []string) {
	s.rlockWith(only(account))
	defer s.mu.RUnlock()
	nics := s.mu.state.nics
	by := [...]memberLists{InGroup: nics.inGroup, InSubnet: nics.inSubnet, InVPC: nics.inVPC}[x]
	for _, k := range by.of(of).slots {
		if nics.shared(k).Account != account {
			return nil
		}
		all = append(all, nics.compact(k).interfaceID())
	}
	return all
}

// GroupIDs returns the ids of the security groups of an account's VPC, in no order.
func (s *Service) GroupIDs(account, vpc string) []string {
	s.rlockWith(only(account))
	defer s.mu.RUnlock()
	if s.mu.state.vpcs.orZero(vpc).Account != account {
		return nil
	}
	return slices.Collect(s.mu.state.inVPC.groups.ids(vpc))
}

// Holders returns the ids of the instances that the given interfaces are attached to. It may return an id several
// times.
func (s *Service) Holders(interfaces ...string) []string {
	all := make([]string, 0, len(interfaces))
	for _, id := range interfaces {
		if nic := s.Interface(id); nic != nil && nic.Attachment != nil {
			all = append(all, nic.Attachment.Instance)
		}
	}
	return all
}

// InterfacesAfter returns at most n interfaces of an account, sorted by id, whose ids are greater than after. If n is
// less than 1, it returns all of them.
func (s *Service) InterfacesAfter(account, after string, n int) []*Interface {
	s.rlockWith(only(account))
	defer s.mu.RUnlock()
	return s.mu.state.nics.after(account, after, n)
}

// GroupsAfter returns at most n security groups of an account, sorted by id, whose ids are greater than after. If n is
// less than 1, it returns all of them.
func (s *Service) GroupsAfter(account, after string, n int) []*Group {
	s.rlockWith(only(account))
	defer s.mu.RUnlock()
	return s.mu.state.groups.after(account, after, n)
}

// VPCAt returns the id of the VPC that has a public IPv4 address or an IPv6 address, or an empty string.
func (s *Service) VPCAt(a netip.Addr) string {
	if a.Is6() {
		blocks := func(st *state) *table[holderRecord] { return st.ipv6Blocks }
		return cmp.Or(lookUp(s, netip.PrefixFrom(a, vpcIPv6Bits).Masked().String(), blocks), &holderRecord{}).ID
	}
	s.mu.RLock()
	id := s.mu.state.interfaceAtPublic(a.String())
	s.mu.RUnlock()
	if e := lookUp(s, id, func(st *state) *table[ElasticIP] { return st.elasticIPs }); e != nil { // not in memory
		id = e.Interface
	}
	return cmp.Or(s.Interface(id), &Interface{}).VPC
}

func (st *state) vpcAtPublic(address string) string {
	return st.nics.vpcOf(st.interfaceAtPublic(address))
}

func (st *state) interfaceAtPublic(address string) string {
	holder := st.public.orZero(address).ID
	if e := st.elasticIPs.get(holder); e != nil {
		return e.Interface
	}
	return holder
}

// InterfacesAt returns the ids of the interfaces that have a private IPv4 address in one of some subnets.
func InterfacesAt(v kv.View, subnets []*Subnet, a netip.Addr) (all []string, _ error) {
	for _, sub := range subnets {
		if !sub.CIDR.Contains(a) {
			continue
		}
		if row, err := v.Get(rowKey(tagPrivate, privateName(sub.ID, a))); err == nil {
			all = append(all, controlstore.Field("i")(nil, row.Data))
		} else if !errors.Is(err, kv.ErrNotFound) {
			return nil, err
		}
	}
	return all, nil
}
