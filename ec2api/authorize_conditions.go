package ec2api

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/ec2policy"
	"github.com/aureole-cloud/aureole/core/ec2/network"
)

// resolve returns the type of a resource and the ID in its ARN. id can be any ID or name that requests use for the
// resource.
func (s *Server) resolve(ctx context.Context, c *Call, kind, id string) (string, string) {
	account := c.Account()
	switch {
	case kind == anyType:
		k, _ := ids.KindOf(id)
		if t := k.Names().Type; t != "" {
			return s.resolve(ctx, c, t, id)
		}
		return "*", id
	case kind == "key-pair" && strings.HasPrefix(id, "key-"): // the ARN contains the name
		if list, err := s.cfg.KeyPairs.List(ctx, account); c.found(err) {
			for i := range list {
				if list[i].ID == id {
					return kind, list[i].Name
				}
			}
		}
	case kind == "placement-group": // this ARN also contains the name
		if name, err := s.cfg.Policy.PlacementGroupName(ctx, account, id); c.found(err) {
			return kind, name
		}
	case kind == "instance" && strings.HasPrefix(id, "iip-assoc-"):
		if found, err := s.associatedInstance(ctx, c, id); c.found(err) {
			return kind, found
		}
	case c.Action == "DetachNetworkInterface":
		if nic, err := s.network.InterfaceOfAttachment(account, id); err == nil && kind == "instance" {
			return kind, nic.Attachment.Instance
		} else if err == nil {
			return kind, nic.ID
		}
	case kind == "security-group" && !strings.HasPrefix(id, "sg-"):
		if found, err := s.network.FindGroup(account, "", id); err == nil {
			return kind, found
		}
	case kind == "elastic-ip" && strings.HasPrefix(id, "eipassoc-"):
		for _, e := range c.nets.ElasticIPs() {
			if e.Association == id {
				return kind, e.Allocation
			}
		}
	case kind == "elastic-ip" && !strings.HasPrefix(id, "eipalloc-"):
		if found, err := s.network.FindAllocation(account, id); err == nil {
			return kind, found
		}
	case kind == "route-table" && strings.HasPrefix(id, "rtbassoc-"):
		for _, sub := range c.nets.Subnets() {
			if sub.RouteAssociate == id {
				return kind, sub.RouteTable
			}
		}
		for _, v := range c.nets.VPCs() {
			if v.MainAssociate == id {
				return kind, v.MainTable
			}
		}
	case kind == "subnet" && strings.HasPrefix(id, "aclassoc-"):
		for _, sub := range c.nets.Subnets() {
			if sub.ACLAssociation == id {
				return kind, sub.ID
			}
		}
	case kind == "subnet" && strings.HasPrefix(id, "subnet-cidr-assoc-"):
		for _, sub := range c.nets.Subnets() {
			if sub.IPv6 != nil && sub.IPv6.ID == id {
				return kind, sub.ID
			}
		}
	case kind == "network-interface" && c.Action == "DisassociateNatGatewayAddress":
		for _, g := range c.nets.NATGateways() {
			if g.ID == id {
				return kind, g.Interface
			}
		}
	case kind == "vpc" && c.Action == "AcceptVpcPeeringConnection":
		if p := c.nets.Peering(id); p != nil {
			return kind, p.PeerVPC
		}
	case kind == "vpc" && strings.HasPrefix(id, "vpc-cidr-assoc-"):
		for _, v := range c.nets.VPCs() {
			blocks := slices.Concat(v.CIDRs, v.IPv6)
			if slices.ContainsFunc(blocks, func(a network.CIDRAssociation) bool { return a.ID == id }) {
				return kind, v.ID
			}
		}
	}
	return kind, id
}

// addRequestKeys adds to a described resource the condition keys that come from the request.
func (s *Server) addRequestKeys(ctx context.Context, c *Call, r ec2policy.Resource) error {
	// A resource that the call creates has no ID yet, and is authorized under the wildcard Any.
	k, account, created := r.Keys, c.Account(), r.ID == ec2policy.Any
	switch r.Type {
	case "instance":
		if created { // by CreateFleet; each of its launches is authorized with its own market too
			k.Set("instancemarkettype",
				cmp.Or(c.first("TargetCapacitySpecification.DefaultTargetCapacityType"), onDemand))
		}
		// Only an existing instance has this key.
		if k["ec2:instanceid"] != nil {
			ref := ec2policy.ProfileRef{
				Name: c.first("IamInstanceProfile.Name"), ARN: c.first("IamInstanceProfile.Arn"),
			}
			profile, err := s.cfg.Policy.ProfileARN(ctx, account, ref)
			if err != nil {
				return err
			}
			k.Set("newinstanceprofile", profile)
		}
	case "capacity-reservation":
		if created {
			k.Set("instancetype", c.first("InstanceType"))
			k.Set("instanceplatform", c.first("InstancePlatform"))
			k.Set("instancematchcriteria", cmp.Or(c.first("InstanceMatchCriteria"), "open"))
			k.Set("ebsoptimized", cmp.Or(c.first("EbsOptimized"), "false"))
			k.Set("ephemeralstorage", "false")
			k.Set("enddatetype", "unlimited")
			if end := c.first("EndDate"); end != "" {
				k.Set("enddatetype", "limited")
				k.Set("enddate", end)
			}
			k.Set("availabilityzone", s.requestedZone(c))
		}
		if n, err := strconv.Atoi(c.first("InstanceCount")); err == nil {
			k.Set("instancecount", strconv.Itoa(n))
		}
	case "placement-group":
		// An existing group already has this key. For a new one, it comes from the request.
		if k["ec2:placementgroupstrategy"] == nil {
			k.Set("placementgroupstrategy", c.Input().Values("Strategy")...)
		}
	case "key-pair":
		if c.Action == "CreateKeyPair" {
			k.Set("keypairtype", cmp.Or(c.first("KeyType"), "rsa"))
		}
	case "subnet", "security-group", "route-table", "network-acl", "internet-gateway", "dhcp-options":
		if created {
			s.cfg.Policy.AddVPC(k, account, s.requestedVPC(c))
		}
		if created && r.Type == "subnet" {
			k.Set("availabilityzone", s.requestedZone(c))
		}
	case "network-interface":
		if created {
			maps.Copy(k, s.cfg.Policy.InterfaceKeys(s.requestedSubnet(c)))
		}
	case "vpc-endpoint":
		if created {
			k.Set("vpceservicename", c.first("ServiceName"))
		}
	case "vpc-peering-connection":
		if created {
			s.cfg.Policy.AddPeering(k, &network.Peering{
				Account: account, VPC: c.first("VpcId"),
				PeerAccount: cmp.Or(c.first("PeerOwnerId"), account), PeerVPC: c.first("PeerVpcId"),
			})
		}
	case "volume":
		if created {
			keys, err := s.cfg.Policy.VolumeKeys(ctx, account, s.requestedZone(c), records.Mapping{},
				requestedVolume(c))
			if err != nil {
				return err
			}
			maps.Copy(k, keys)
		}
	case "snapshot":
		s.addSnapshotRequestKeys(c, r)
		return s.addSnapshotSourceKeys(ctx, c, r)
	}
	return nil
}

// attributeKeys returns ec2:Attribute with the attributes that an action modifies or resets, and ec2:Attribute/NAME
// with their new values. NAME is always the attribute's dedicated parameter name, whichever request syntax is used. IAM
// evaluates each attribute separately, so naming an allowed attribute does not get another past a policy.
func attributeKeys(c *Call, p *permission) ec2policy.Keys {
	if !strings.HasPrefix(c.Action, "Modify") && !strings.HasPrefix(c.Action, "Reset") {
		return nil
	}
	in, keys := c.Input(), ec2policy.Keys{}
	for _, name := range in.Names() {
		params := []string{name, name + ".Value"}
		switch name {
		case "DryRun", "ClientToken", "Value":
			continue
		case "Attribute": // the form Attribute=name&Value=value
			name, params = in.Get(name), []string{"Value"}
			name = strings.ToUpper(name[:1]) + name[1:]
		case "OperationType", "UserId", "UserGroup", "OrganizationArn", "OrganizationalUnitArn": // the older form
			name, params = "LaunchPermission", nil
			if c.Action == "ModifySnapshotAttribute" {
				name = "CreateVolumePermission"
			}
		default:
			// The action's first resource type is the one that it modifies.
			if len(p.named) > 0 && slices.Contains(p.named, namedResource{p.named[0].kind, name}) {
				continue
			}
		}
		if !slices.Contains(keys["ec2:attribute"], name) {
			keys["ec2:attribute"] = append(keys["ec2:attribute"], name)
		}
		for _, param := range params {
			// User data is secret, and a denial reveals the condition keys.
			if value, ok := in.Lookup(param); ok && !strings.EqualFold(name, "UserData") {
				if lower := strings.ToLower(value); lower == "true" || lower == "false" {
					value = lower
				}
				key := "ec2:attribute/" + strings.ToLower(name)
				keys[key] = append(keys[key], value)
			}
		}
	}
	return keys
}
