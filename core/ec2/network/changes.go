package network

// Baseline describes the desired state that a host last computed. The zero value means that there is none.
type Baseline struct {
	Version uint64 // [Service.Version] just before that computation
	Moved   []Key  // instances or unattached interfaces that have since joined or left any host
}

// stale returns a function that reports whether the desired state of a VPC may have changed since b.
func (st *state) stale(b Baseline) func(vpc string) bool {
	moved := map[string]bool{}
	for _, endpoint := range b.Moved {
		for k := range st.nics.ofEndpoint(endpoint) {
			st.withPeers(st.nics.shared(k).VPC, func(vpc string) { moved[vpc] = true })
		}
	}
	return func(vpc string) bool { return max(st.allChanged, st.changed[vpc]) > b.Version || moved[vpc] }
}

// withPeers calls f for a VPC and its peers, perhaps several times.
func (st *state) withPeers(vpc string, f func(vpc string)) {
	f(vpc)
	for id := range st.inVPC.peerings.ids(vpc) {
		if p := st.peerings.get(id); p.connects(vpc) {
			f(p.VPC)
			f(p.PeerVPC)
		}
	}
}

// markChanged records a version for the VPCs whose desired state depends on a row. Call it before and after the row
// changes.
func (st *state) markChanged(key []byte, version uint64) {
	if st.cache != nil { // hosts never use the account cache
		return
	}
	mark := func(vpc string) {
		st.withPeers(vpc, func(vpc string) {
			if v := st.vpcs.get(vpc); v != nil {
				st.changed[v.ID] = version
			} else {
				delete(st.changed, vpc)
			}
		})
	}
	tag, id, ok := splitRow(key)
	if !ok {
		return
	}
	switch tag {
	// These rows do not affect any host's desired state.
	case tagCounter, tagPrivate, tagName, tagRule, tagDefaults, tagIPv6Block, tagListVersion, tagReservation:
	case tagElasticIP: // an association changes the interface too
	case tagVPC:
		mark(id)
		// If the VXLAN network identifier (VNI) collides with another VPC's or a peering's, those are affected too.
		if st.withVNI.count(vniDigits(id))+st.peeringVNIs.count(vniDigits(id)) > 1 {
			st.allChanged = version
		}
	case tagDHCP:
		for vpc := range st.withDHCP.ids(id) {
			mark(vpc)
		}
	case tagInterface:
		mark(st.nics.vpcOf(id))
	case tagPublic:
		mark(st.vpcAtPublic(id))
	case tagSubnet:
		mark(orZero(st.subnets, id).VPC)
	case tagGroup:
		mark(orZero(st.groups, id).VPC)
	case tagTable:
		mark(orZero(st.tables, id).VPC)
	case tagACL:
		mark(orZero(st.acls, id).VPC)
	case tagGateway:
		mark(orZero(st.gateways, id).VPC)
	case tagNAT:
		mark(orZero(st.nats, id).VPC)
	case tagFrontend:
		mark(orZero(st.frontends, id).VPC)
	default: // other rows seldom change, so invalidate all VPCs
		st.allChanged = version
	}
}
