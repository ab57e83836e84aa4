package network

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"

	"github.com/aureole-cloud/aureole/core/ids"
)

// Remote is an interface on another host.
type Remote struct {
	Interface *Interface
	Host      netip.Addr
}

// vniDigits returns the last six digits of a VPC's id, which are its VXLAN network identifier.
func vniDigits(vpc string) string { return vpc[max(0, len(vpc)-6):] }

// newVPCID returns an id whose VNI is free.
func (st *state) newVPCID() string {
	for {
		id := ids.New(ids.VPC)
		if st.freeVNI(vniDigits(id)) {
			return id
		}
	}
}

func (st *state) freeVNI(digits string) bool {
	return digits != "000000" && st.withVNI.count(digits)+st.peeringVNIs.count(digits) == 0
}

// peeringDigits returns the digits of a peering's id that are the VNIs at which the requester and the accepter receive.
func peeringDigits(id string) [2]string {
	return [2]string{vniDigits(id), vniDigits(id[:max(0, len(id)-6)])}
}

// newPeeringID returns an id whose VNIs are free.
func (st *state) newPeeringID() string {
	for {
		id := ids.New(ids.Peering)
		if d := peeringDigits(id); d[0] != d[1] && st.freeVNI(d[0]) && st.freeVNI(d[1]) {
			return id
		}
	}
}

// vni returns the VNI of a VPC, or 0 if an older VPC has the same VNI. That happens to one in 16 million pairs of VPCs
// that were created at the same moment, or by a version without overlays.
func (st *state) vni(v *VPC) int {
	for id := range st.withVNI.ids(vniDigits(v.ID)) {
		if cmp.Or(st.vpcs.get(id).Created.Compare(v.Created), cmp.Compare(id, v.ID)) < 0 {
			return 0
		}
	}
	n, _ := strconv.ParseUint(vniDigits(v.ID), 16, 24) // 0 after an error
	return int(n)
}

// AddRemote adds to d what a host of a cluster needs. elsewhere maps the endpoints on other hosts (see
// [Service.DesiredFor]) to those hosts.
func (s *Service) AddRemote(d *Desired, elsewhere map[string]netip.Addr) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	st := s.mu.state
	here := map[string]*DesiredVPC{}
	for k := range d.VPCs {
		v := &d.VPCs[k]
		if v.VNI = st.vni(v.VPC); v.VNI != 0 {
			here[v.VPC.ID] = v
		}
	}
	d.Public = map[netip.Addr]netip.Addr{}
	for endpoint, host := range elsewhere {
		for id := range st.interfacesFor(endpoint) {
			nic := st.interfaces.get(id)
			if v := here[nic.VPC]; v != nil {
				v.Remote = append(v.Remote, Remote{nic, host})
			}
			for _, a := range nic.Addresses {
				if a.Public.IsValid() {
					d.Public[a.Public] = host
				}
			}
		}
	}
	for _, v := range here {
		slices.SortFunc(v.Remote, func(a, b Remote) int { return cmp.Compare(a.Interface.ID, b.Interface.ID) })
	}
}
