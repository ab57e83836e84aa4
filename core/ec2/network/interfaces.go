package network

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/aureole-cloud/aureole/core/base/ids"
)

// CreateInterface creates an interface and assigns its addresses.
func (tx *Tx) CreateInterface(spec InterfaceSpec) (*Interface, error) {
	var nic *Interface
	err := tx.locked(func() (err error) { nic, err = tx.createInterface(spec); return err })
	return nic, err
}

func (tx *Tx) createInterface(spec InterfaceSpec) (*Interface, error) {
	if len(spec.Description) > maxDescription {
		return nil, invalid("The description is longer than %d characters.", maxDescription)
	}
	sub, err := tx.subnet(spec.Subnet, spec.Zone)
	if err != nil {
		return nil, err
	}
	groups, err := tx.groupsFor(sub, spec.Groups, spec.GroupNames)
	if err != nil {
		return nil, err
	}
	if x := &spec.Extra; sub.AssignIPv6 && x.IPv6Count == nil && len(x.IPv6) == 0 {
		x.IPv6Count = new(1)
	}
	return tx.createInterfaceRows(sub, groups, spec)
}

func (tx *Tx) createInterfaceRows(sub *Subnet, groups []string, spec InterfaceSpec) (_ *Interface, err error) {
	st := tx.state()
	if err := tx.quota(tx.account, quotaInterfaces, st.nics.ofAccount.count(tx.account), tx.s.limit.Interfaces,
		LimitInterfaces,
		"You have reached the limit on the number of network interfaces that you can create."); err != nil {
		return nil, err
	}
	nic := &Interface{
		ID: ids.New(ids.NetworkInterface), Account: tx.account, VPC: sub.VPC, Subnet: sub.ID, Zone: sub.Zone,
		MAC: newMAC(), Description: spec.Description, Groups: groups, SourceDestCheck: !spec.NoSrcCheck,
		Tracking:   spec.Tracking,
		AutoPublic: sub.MapPublicIP, Created: tx.now,
		Requester: spec.Requester,
	}
	switch {
	case spec.Attach == nil, spec.Attach.DeviceIndex != 0 && spec.AutoPublic == nil:
		nic.AutoPublic = false // by default, only the primary interface of a launch gets a public address
	case spec.AutoPublic != nil:
		nic.AutoPublic = *spec.AutoPublic
	}
	// Prefixes come first, because an address that is chosen at random could break up the last free prefix.
	if err := tx.assignExtra(sub, nic, spec.Extra, append([]netip.Addr{spec.Private}, spec.Secondary...)); err != nil {
		return nil, err
	}
	if nic.Addresses, err = tx.takeAddresses(sub, nic.ID, spec.Private, spec.Secondary, spec.SecondaryN); err != nil {
		return nil, err
	}
	// Check the IPv4 total, now that both prefixes and addresses are assigned.
	if err := tx.checkAddressQuota(nic, false, 0); err != nil {
		return nil, err
	}
	if err := nic.setPrimaryIPv6(spec.PrimaryIPv6); err != nil {
		return nil, err
	}
	// Reference counts keep the subnet and the groups from being deleted.
	tx.use(sub.ID, 1)
	for _, g := range groups {
		tx.use(g, 1)
	}
	create(tx, st.interfaces, nic.ID, nic)
	tx.tag(nic.ID, spec.Tags)
	if spec.Attach != nil {
		return tx.attach(nic, *spec.Attach)
	}
	return nic, nil
}

// takeAddresses assigns private addresses to an interface. The first one of the result is the primary address.
func (tx *Tx) takeAddresses(sub *Subnet, nic string, primary netip.Addr, more []netip.Addr, n int) ([]Address, error) {
	if total := 1 + len(more) + n; total > tx.s.limit.AddressesPerNIC {
		return nil, exceeded(LimitPrivateAddresses, "Number of private addresses will exceed limit of %d.",
			tx.s.limit.AddressesPerNIC)
	}
	var out []Address
	take := func(a netip.Addr) error {
		a, err := tx.takePrivate(sub, nic, a)
		out = append(out, Address{Private: a})
		return err
	}
	for _, a := range slices.Concat([]netip.Addr{primary}, more) {
		if a.IsValid() || len(out) > 0 { // addresses that the request names are assigned before free ones are chosen
			if err := take(a); err != nil {
				return nil, err
			}
		} else {
			out = append(out, Address{})
		}
	}
	for range n {
		if err := take(netip.Addr{}); err != nil {
			return nil, err
		}
	}
	if !primary.IsValid() {
		a, err := tx.takePrivate(sub, nic, netip.Addr{})
		if err != nil {
			return nil, err
		}
		out[0].Private = a
	}
	return out, nil
}

// isTaken reports whether an address of a subnet is allocated, taking this transaction's changes into account.
func (tx *Tx) isTaken(sub *Subnet, a netip.Addr) bool {
	if r := tx.rows[string(rowKey(tagPrivate, privateName(sub.ID, a)))]; r != nil && r.write != writeNone {
		return r.write == writePut
	}
	return tx.state().nics.holder(sub.ID, a) != 0
}

// takePrivate assigns the address a of a subnet, or any free one if a is invalid.
func (tx *Tx) takePrivate(sub *Subnet, nic string, a netip.Addr) (netip.Addr, error) {
	st := tx.state()
	taken := func(a netip.Addr) bool { return tx.isTaken(sub, a) }
	switch {
	case !a.IsValid():
		isReserved := st.reservationsOf(sub.ID).lookupIn(sub.CIDR)
		unavailable := func(a netip.Addr) bool { return isReserved(a) || taken(a) }
		var ok bool
		if a, ok = tx.s.private.pick(sub.CIDR, reservedLow, reservedHigh, unavailable); !ok {
			return a, exceeded(NoFreeAddress,
				"The specified subnet does not have enough free addresses to satisfy the request.")
		}
	case !sub.CIDR.Contains(a):
		return a, invalid("Address %s does not fall within the subnet's address range", a)
	case reserved(sub.CIDR, a):
		return a, invalid("Address %s is in subnet's reserved address range", a)
	case taken(a):
		return a, fail(AddressInUse, "Address %s is in use.", a)
	}
	create(tx, st.private, privateName(sub.ID, a), &holderRecord{ID: nic})
	return a, nil
}

// ownInterface returns an interface that the account may change. The commit fails if the interface changes meanwhile.
func (tx *Tx) ownInterface(id string) (*Interface, error) {
	if err := checkID(ids.NetworkInterface, id); err != nil {
		return nil, err
	}
	nic := read(tx, tx.state().interfaces, id)
	if nic == nil || nic.Account != tx.account {
		return nil, ids.NotFound(ids.NetworkInterface, id)
	}
	return nic, nic.checkUnmanaged()
}

// edit returns a copy of an interface, which the caller may change and pass to update.
func (n *Interface) edit() *Interface {
	c := *n
	c.Addresses = slices.Clone(n.Addresses)
	c.Groups = slices.Clone(n.Groups)
	c.IPv6, c.Prefixes = slices.Clone(n.IPv6), slices.Clone(n.Prefixes)
	if n.Attachment != nil {
		a := *n.Attachment
		c.Attachment = &a
	}
	return &c
}

// Attach attaches an interface to an instance. It fails if the interface is attached already.
func (tx *Tx) Attach(eni string, a Attach) (*Interface, error) {
	var nic *Interface
	err := tx.locked(func() error {
		found, err := tx.ownInterface(eni)
		if err != nil {
			return err
		}
		if found.NATGateway != "" || found.RequesterManaged {
			return fail(InterfaceInUse, "The network interface '%s' is currently in use by a service.", eni)
		}
		if a.DeviceIndex != 0 { // it may have been the primary interface of another instance
			found = found.edit()
			found.AutoPublic = false
		}
		nic, err = tx.attach(found, a)
		return err
	})
	return nic, err
}

func (tx *Tx) attach(nic *Interface, a Attach) (*Interface, error) {
	if nic.Attachment != nil {
		return nil, fail(InterfaceInUse, "The network interface '%s' is currently in use.", nic.ID)
	}
	nic = nic.edit()
	nic.Attachment = &Attachment{
		ID: ids.New(ids.InterfaceAttachment), Instance: a.Instance, InstanceAccount: tx.account,
		DeviceIndex: a.DeviceIndex, NetworkCard: a.NetworkCard, DeleteOnTermination: a.DeleteOnTermination,
		Time: tx.now, State: a.State, Mbps: a.Mbps,
	}
	if sub := peek(tx, tx.state().subnets, nic.Subnet); sub != nil && a.DeviceIndex == 0 {
		nic.Attachment.ResourceName = cmp.Or(a.HostnameType, sub.HostnameType) == ResourceName
		nic.Attachment.ResourceNameA = sub.ResourceNameA
		if a.ResourceNameA != nil {
			nic.Attachment.ResourceNameA = *a.ResourceNameA
		}
		nic.Attachment.ResourceNameAAAA = *cmp.Or(a.ResourceNameAAAA, &sub.ResourceNameAAAA)
		if nic.Attachment.ResourceNameAAAA && sub.IPv6 == nil {
			return nil, noIPv6Block(sub.ID)
		}
	}
	if err := tx.takeAutoPublic(nic); err != nil {
		return nil, err
	}
	update(tx, tx.state().interfaces, nic.ID, nic)
	return nic, nil
}

// SetHostname changes the host name settings from [Attach] on an instance's primary interface. Nil values are left
// unchanged. renamed reports whether the host name has changed.
func (tx *Tx) SetHostname(eni string, hostnameType *string, recordA, recordAAAA *bool) (renamed bool, err error) {
	err = tx.locked(func() error {
		nic, err := tx.ownInterface(eni)
		if err != nil {
			return err
		}
		if nic.Attachment == nil {
			return invalid("The network interface '%s' is not attached.", eni)
		}
		c := nic.edit()
		if hostnameType != nil {
			c.Attachment.ResourceName = *hostnameType == ResourceName
		}
		set(&c.Attachment.ResourceNameA, recordA)
		set(&c.Attachment.ResourceNameAAAA, recordAAAA)
		if recordAAAA != nil && *recordAAAA && peek(tx, tx.state().subnets, c.Subnet).IPv6 == nil {
			return noIPv6Block(c.Subnet)
		}
		renamed = c.Attachment.ResourceName != nic.Attachment.ResourceName
		update(tx, tx.state().interfaces, eni, c)
		return nil
	})
	return renamed, err
}

// takeAutoPublic assigns an automatic public address to an interface that has AutoPublic set and no public address.
func (tx *Tx) takeAutoPublic(nic *Interface) error {
	if !nic.AutoPublic || nic.Addresses[0].Public.IsValid() {
		return nil
	}
	a, err := tx.takePublic(nic.Account, nic.ID, peek(tx, tx.state().vpcs, nic.VPC).Blocks())
	if err != nil {
		return err
	}
	nic.Addresses[0].Public = a
	tx.use(publicCounter(nic.VPC), 1)
	return nil
}

// dropPublic removes the public address from one address of an interface. An automatic address is released; an Elastic
// IP still belongs to the account.
func (tx *Tx) dropPublic(nic *Interface, a *Address) {
	st := tx.state()
	switch {
	case !a.Public.IsValid():
		return
	case a.Allocation == "":
		tx.releasePublic(nic.Account, a.Public)
	default:
		if e := read(tx, st.elasticIPs, a.Allocation); e != nil {
			c := *e
			c.Association, c.Interface, c.Private = "", "", netip.Addr{}
			update(tx, st.elasticIPs, c.Allocation, &c)
		}
	}
	a.Public, a.Allocation, a.Association = netip.Addr{}, "", ""
	tx.use(publicCounter(nic.VPC), -1)
}

// publicCounter returns the name of the counter of public addresses in a VPC.
func publicCounter(vpc string) string { return vpc + "/public" }

// ofInstance returns the interfaces of an instance, with the changes of this transaction.
func (tx *Tx) ofInstance(instance string) []*Interface {
	st := tx.state()
	var all []*Interface
	for _, stored := range st.nics.ofInstance(instance) {
		if nic := read(tx, st.interfaces, stored.ID); nic != nil && nic.Attachment != nil &&
			nic.Attachment.Instance == instance {
			all = append(all, nic)
		}
	}
	slices.SortFunc(all, func(a, b *Interface) int { return a.Attachment.DeviceIndex - b.Attachment.DeviceIndex })
	return all
}

// StopInstance releases the automatic public addresses of an instance. Elastic IPs stay associated.
func (tx *Tx) StopInstance(instance string) error {
	return tx.locked(func() error {
		for _, nic := range tx.ofInstance(instance) {
			c := nic.edit()
			for i := range c.Addresses {
				// An address without an allocation ID is not an Elastic IP.
				if a := &c.Addresses[i]; a.Allocation == "" {
					tx.dropPublic(c, a)
				}
			}
			update(tx, tx.state().interfaces, c.ID, c)
		}
		return nil
	})
}

// StartInstance assigns automatic public addresses to the interfaces of an instance that have AutoPublic set and no
// public address.
func (tx *Tx) StartInstance(instance string) error {
	return tx.locked(func() error {
		for _, nic := range tx.ofInstance(instance) {
			c := nic.edit()
			if err := tx.takeAutoPublic(c); err != nil {
				return err
			}
			update(tx, tx.state().interfaces, c.ID, c)
		}
		return nil
	})
}

// ReleaseInstance deletes the interfaces of a terminated instance that have DeleteOnTermination, and detaches the
// others. Automatic public addresses are released. Calling it again has no effect.
func (tx *Tx) ReleaseInstance(instance string) error {
	return tx.locked(func() error {
		for _, nic := range tx.ofInstance(instance) {
			if nic.Attachment.DeleteOnTermination {
				tx.deleteInterface(nic)
				continue
			}
			tx.detach(nic)
		}
		return nil
	})
}

// detach detaches an interface. Automatic public addresses are released; Elastic IPs stay associated with the
// interface.
func (tx *Tx) detach(nic *Interface) {
	c := nic.edit()
	c.Attachment = nil
	for i := range c.Addresses {
		if a := &c.Addresses[i]; a.Allocation == "" {
			tx.dropPublic(c, a)
		}
	}
	update(tx, tx.state().interfaces, c.ID, c)
}

// deleteInterface deletes an interface and releases its addresses. The transaction must have read the interface.
func (tx *Tx) deleteInterface(nic *Interface) {
	st := tx.state()
	c := nic.edit()
	for i := range c.Addresses {
		tx.dropPublic(c, &c.Addresses[i])
		drop(tx, st.private, privateName(c.Subnet, c.Addresses[i].Private))
	}
	tx.releaseExtra(c.Subnet, c.IPv6, c.Prefixes)
	drop(tx, st.interfaces, c.ID)
	tx.dropFlowLogsOf(c.ID)
	tx.use(c.Subnet, -1)
	for _, g := range c.Groups {
		tx.use(g, -1)
	}
	tx.count(quotaOf(c.Account, quotaInterfaces), -1)
	tx.untag(c.ID)
}
