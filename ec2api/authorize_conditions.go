package ec2api

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/core/compute"
	"github.com/aureole-cloud/aureole/core/compute/records"
	"github.com/aureole-cloud/aureole/core/iam"
	"github.com/aureole-cloud/aureole/core/ids"
	"github.com/aureole-cloud/aureole/core/network"
	"github.com/aureole-cloud/aureole/core/tags"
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
	case kind == "placement-group": // so does this one
		if g, err := s.placementGroup(ctx, c, id, ""); c.found(err) && g != nil {
			return kind, g.Name
		}
	case kind == "instance" && strings.HasPrefix(id, "iip-assoc-"):
		if found, err := s.associatedInstance(ctx, c, id); c.found(err) {
			return kind, found
		}
	case kind == "security-group" && !strings.HasPrefix(id, "sg-"):
		if found, err := s.network.FindGroup(account, "", id); err == nil {
			return kind, found
		}
	case kind == "elastic-ip" && strings.HasPrefix(id, "eipassoc-"):
		for _, e := range s.network.ElasticIPs(account) {
			if e.Association == id {
				return kind, e.Allocation
			}
		}
	case kind == "elastic-ip" && !strings.HasPrefix(id, "eipalloc-"):
		if found, err := s.network.FindAllocation(account, id); err == nil {
			return kind, found
		}
	case kind == "route-table" && strings.HasPrefix(id, "rtbassoc-"):
		for _, sub := range s.network.Subnets(account) {
			if sub.RouteAssociate == id {
				return kind, sub.RouteTable
			}
		}
		for _, v := range s.network.VPCs(account) {
			if v.MainAssociate == id {
				return kind, v.MainTable
			}
		}
	case kind == "subnet" && strings.HasPrefix(id, "aclassoc-"):
		for _, sub := range s.network.Subnets(account) {
			if sub.ACLAssociation == id {
				return kind, sub.ID
			}
		}
	case kind == "vpc" && strings.HasPrefix(id, "vpc-cidr-assoc-"):
		for _, v := range s.network.VPCs(account) {
			if slices.ContainsFunc(v.CIDRs, func(a network.CIDRAssociation) bool { return a.ID == id }) {
				return kind, v.ID
			}
		}
	}
	return kind, id
}

// resourceFacts returns the values of the condition keys for a resource: its tags, and the keys that EC2 defines for its
// type.
func (s *Server) resourceFacts(ctx context.Context, c *Call, tagsOf func(id string) (tags.Set, error), r *resource) (map[string][]string, error) {
	f := map[string][]string{}
	set := func(key string, values ...string) {
		if len(values) > 0 && values[0] != "" {
			f["ec2:"+key] = values
		}
	}
	if r.id != "*" {
		tagged := r.id
		if r.kind == "key-pair" {
			list, err := s.cfg.KeyPairs.List(ctx, c.Account())
			if err != nil {
				return nil, err
			}
			for i := range list {
				if list[i].Name == r.id {
					tagged = list[i].ID
					set("keypairtype", strings.ToLower(list[i].Type))
				}
			}
		}
		if r.kind == "placement-group" {
			g, err := s.placementGroup(ctx, c, "", r.id)
			if err != nil {
				return nil, err
			}
			set("placementgroupname", r.id)
			set("placementgroupstrategy", c.form.Values("Strategy")...)
			if g != nil {
				tagged = g.ID
				set("placementgroupstrategy", g.Strategy)
			}
		}
		have, err := tagsOf(tagged)
		if err != nil {
			return nil, err
		}
		for _, t := range have {
			iam.AddTagCondition(f, "ec2:resourcetag/", t.Key, t.Value)
			iam.AddTagCondition(f, "aws:resourcetag/", t.Key, t.Value)
		}
	}
	vpc := func(id string) {
		if id != "" {
			set("vpc", s.arnOf(c.Account(), "vpc", id))
			set("vpcid", id)
		}
	}
	mine := func(account string) bool { return account == c.Account() }
	switch r.kind {
	case "instance":
		s.instanceFacts(ctx, c, r.id, set)
	case "image":
		if img, err := s.cfg.Images.Image(ctx, c.Account(), r.id); c.found(err) {
			set("owner", append(nonEmpty(img.Alias), img.Account)...)
			set("public", strconv.FormatBool(img.Public))
			set("imageid", img.ID)
			set("imagetype", "machine")
			set("rootdevicetype", "ebs")
		}
	case "vpc":
		vpc(r.id)
		set("tenancy", "default")
	case "subnet":
		if sub := s.network.Subnet(r.id); sub != nil && mine(sub.Account) {
			vpc(sub.VPC)
			set("subnetid", sub.ID)
			set("availabilityzone", sub.Zone)
		} else if r.id == "*" {
			set("availabilityzone", s.placementZone(c))
			s.ofVPC(c, vpc)
		}
	case "security-group":
		if g := s.network.Group(r.id); g != nil && mine(g.Account) {
			vpc(g.VPC)
			set("securitygroupid", g.ID)
		} else if r.id == "*" {
			s.ofVPC(c, vpc)
		}
	case "network-interface":
		s.interfaceFacts(c, r, set, vpc)
	case "volume":
		if err := s.volumeFacts(ctx, c, r, set); err != nil {
			return nil, err
		}
	case "snapshot":
		if err := s.snapshotFacts(ctx, c, r.id, set); err != nil {
			return nil, err
		}
	case "route-table", "network-acl", "internet-gateway", "dhcp-options":
		if r.id == "*" {
			s.ofVPC(c, vpc)
		} else {
			set(strings.ReplaceAll(r.kind, "-", "")+"id", r.id)
			vpc(s.vpcOfTable(c, r.id))
		}
	case "elastic-ip":
		set("domain", "vpc")
		for _, e := range s.network.ElasticIPs(c.Account()) {
			if e.Allocation == r.id {
				set("allocationid", e.Allocation)
				set("publicipaddress", e.Public.String())
			}
		}
	case "key-pair":
		set("keypairname", r.id)
		if c.Action == "CreateKeyPair" {
			set("keypairtype", cmp.Or(c.first("KeyType"), "rsa"))
		}
	}
	c.origin.addFacts(r, set)
	if strings.HasPrefix(c.Action, "Modify") {
		attributeFacts(c, set)
	}
	set("availabilityzoneid", s.network.ZoneID(cmp.Or(f["ec2:availabilityzone"]...)))
	return f, nil
}

// vpcOfTable returns the VPC of a route table or a network ACL, or "".
func (s *Server) vpcOfTable(c *Call, id string) string {
	for _, t := range s.network.RouteTables(c.Account()) {
		if t.ID == id {
			return t.VPC
		}
	}
	for _, a := range s.network.ACLs(c.Account()) {
		if a.ID == id {
			return a.VPC
		}
	}
	return ""
}

// instanceFacts sets the condition keys of an existing instance. If id is "*", it sets those of the instances that the
// request launches.
func (s *Server) instanceFacts(ctx context.Context, c *Call, id string, set func(string, ...string)) {
	set("instancemarkettype", "on-demand")
	set("tenancy", "default")
	set("rootdevicetype", "ebs")
	if c.Action == "CreateFleet" { // each of its launches is authorized with the rest
		return
	}
	if id == "*" {
		set("instancetype", cmp.Or(c.first("InstanceType"), compute.DefaultType))
		set("instanceprofile", s.requestedProfile(ctx, c))
		set("availabilityzone", s.placementZone(c))
		set("ebsoptimized", strings.ToLower(cmp.Or(c.first("EbsOptimized"), "false")))
		m := records.MetadataOptions{
			Tokens: c.first("MetadataOptions.HttpTokens"), Endpoint: c.first("MetadataOptions.HttpEndpoint"),
			Tags: c.first("MetadataOptions.InstanceMetadataTags"),
		}
		// The launch itself fails for a bad number or image.
		m.HopLimit, _ = strconv.Atoi(c.first("MetadataOptions.HttpPutResponseHopLimit"))
		img, err := s.cfg.Images.Image(ctx, c.Account(), c.first("ImageId"))
		c.found(err)
		metadataFacts(m.OrDefault(img), set)
		return
	}
	i, err := s.cfg.Compute.Instance(ctx, c.Account(), id)
	if !c.found(err) {
		return
	}
	set("instanceid", i.ID)
	set("newinstanceprofile", s.requestedProfile(ctx, c))
	if p := i.ActiveProfile(); p != nil {
		set("instanceprofile", p.ARN)
	}
	set("instancetype", i.Type)
	set("availabilityzone", i.Zone)
	set("ebsoptimized", strconv.FormatBool(i.EBSOptimized))
	metadataFacts(i.Metadata, set)
}

func metadataFacts(m records.MetadataOptions, set func(string, ...string)) {
	set("instancemetadatatags", cmp.Or(m.Tags, "disabled"))
	set("metadatahttptokens", m.Tokens)
	set("metadatahttpendpoint", m.Endpoint)
	set("metadatahttpputresponsehoplimit", strconv.Itoa(m.HopLimit))
}

func (s *Server) interfaceFacts(c *Call, r *resource, set func(string, ...string), vpc func(string)) {
	if n := s.network.Interface(r.id); n != nil && n.Account == c.Account() {
		vpc(n.VPC)
		set("networkinterfaceid", n.ID)
		set("subnet", s.arnOf(c.Account(), "subnet", n.Subnet))
		set("availabilityzone", n.Zone)
		return
	}
	if r.id != "*" {
		return
	}
	public := strings.ToLower(cmp.Or(c.form.Values(r.prefix + "AssociatePublicIpAddress")...))
	if sub := s.requestedSubnet(c, r.prefix); sub != nil {
		vpc(sub.VPC)
		set("subnet", s.arnOf(c.Account(), "subnet", sub.ID))
		set("availabilityzone", sub.Zone)
		if c.Action == "RunInstances" {
			public = cmp.Or(public, strconv.FormatBool(sub.MapPublicIP))
		}
	}
	set("associatepublicipaddress", public)
}

// attributeFacts sets ec2:Attribute to the attributes that a request changes, and ec2:Attribute/NAME to their new values. They
// have the names of parameters, also in a request of the form Attribute=name&Value=value.
func attributeFacts(c *Call, set func(string, ...string)) {
	var names []string
	for _, name := range c.form.Names() {
		name, _, _ = strings.Cut(name, ".")
		param := name
		switch name {
		case "InstanceId", "ImageId", "VpcId", "SubnetId", "NetworkInterfaceId", "GroupId", "VolumeId", "SnapshotId", "DryRun", "ClientToken", "Value":
			continue
		case "Attribute":
			if name, param = c.form.Get(name), "Value"; name == "" {
				continue
			}
			names = append(names, name)
			name = strings.ToUpper(name[:1]) + name[1:]
		default:
			if slices.Contains(names, name) {
				continue
			}
		}
		names = append(names, name)
		value := cmp.Or(append(c.form.Values(param+".Value"), c.form.Get(param))...)
		if lower := strings.ToLower(value); lower == "true" || lower == "false" {
			value = lower
		}
		if !strings.EqualFold(name, "UserData") { // it is secret, and a refusal shows the keys
			set("attribute/"+strings.ToLower(name), value)
		}
	}
	set("attribute", names...)
}
