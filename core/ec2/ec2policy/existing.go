package ec2policy

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

// NoVolume is the placeholder volume ID that EC2 shows for a snapshot without a source volume.
const NoVolume = "vol-ffffffff"

// StoreFailure returns err if it means that a resource could not be read, and nil if the resource is only absent or
// badly named.
func StoreFailure(err error) error {
	switch errs.KindOf(err) {
	case errs.Internal, errs.Unavailable, errs.Corrupt, errs.Canceled:
		return err
	}
	return nil
}

// Describe adds to each resource the condition keys that the metadata store has for it: its tags, and the keys of its
// type.
func (a *Authorizer) Describe(ctx context.Context, account string, resources []Resource) error {
	view, err := a.cfg.Tags.View(ctx)
	if err != nil {
		return err
	}
	defer view.Close()
	for i := range resources {
		r := &resources[i]
		if r.Keys == nil {
			r.Keys = Keys{}
		}
		taggedID, err := a.describe(ctx, account, r)
		if err := StoreFailure(err); err != nil {
			return err
		}
		if r.ID == Any {
			continue
		}
		if r.Tags, err = tags.Of(view, account, taggedID); err != nil {
			return err
		}
		for _, t := range r.Tags {
			iam.AddTagCondition(r.Keys, "ec2:resourcetag/", t.Key, t.Value)
			iam.AddTagCondition(r.Keys, "aws:resourcetag/", t.Key, t.Value)
		}
	}
	return nil
}

// describe adds the keys of a resource's type, and returns the ID under which the resource's tags are stored.
func (a *Authorizer) describe(ctx context.Context, account string, r *Resource) (taggedID string, err error) {
	switch r.Type {
	case "key-pair":
		return a.describeKeyPair(ctx, account, r.ID, r.Keys)
	case "placement-group":
		return a.describePlacementGroup(ctx, account, r.ID, r.Keys)
	case "instance":
		err = a.describeInstance(ctx, account, r.ID, r.Keys)
	case "capacity-reservation":
		err = a.describeReservation(ctx, account, r.ID, r.Keys)
	case "image":
		err = a.describeImage(ctx, account, r.ID, r.Keys)
	case "volume":
		err = a.describeVolume(ctx, account, r.ID, r.Keys)
	case "snapshot":
		err = a.describeSnapshot(ctx, account, r.ID, r.Keys)
	default:
		err = a.describeNetworkResource(account, r)
	}
	return r.ID, err
}

func (a *Authorizer) describeKeyPair(ctx context.Context, account, name string, k Keys) (id string, _ error) {
	k.Set("keypairname", name)
	list, err := a.cfg.KeyPairs.List(ctx, account)
	for _, pair := range list {
		if pair.Name == name {
			k.Set("keypairtype", strings.ToLower(pair.Type))
			return pair.ID, err
		}
	}
	return name, err
}

func (a *Authorizer) describePlacementGroup(ctx context.Context, account, name string, k Keys) (id string, _ error) {
	k.Set("placementgroupname", name)
	groups, err := a.cfg.Compute.PlacementGroups(ctx, account)
	for _, g := range groups {
		if g.Name == name {
			k.Set("placementgroupstrategy", g.Strategy)
			return g.ID, err
		}
	}
	return name, err
}

func (a *Authorizer) describeReservation(ctx context.Context, account, id string, k Keys) error {
	k.Set("tenancy", "default")
	all, err := a.cfg.Compute.Reservations(ctx, account)
	for _, r := range all {
		if r.ID == id {
			k.Set("instancetype", r.Type)
			k.Set("availabilityzone", r.Zone)
			k.Set("instancecount", strconv.Itoa(r.Count))
		}
	}
	return err
}

// PlacementGroupName returns the name of the placement group with an ID, or the ID if there is no such group.
func (a *Authorizer) PlacementGroupName(ctx context.Context, account, id string) (string, error) {
	groups, err := a.cfg.Compute.PlacementGroups(ctx, account)
	if i := slices.IndexFunc(groups, func(g *records.PlacementGroup) bool { return g.ID == id }); i >= 0 {
		return groups[i].Name, nil
	}
	return id, StoreFailure(err)
}

// PlacementGroupARN returns the ARN of the placement group with a name, or "" for no name.
func (a *Authorizer) PlacementGroupARN(account, name string) string {
	if name == "" {
		return ""
	}
	return a.ARN(account, "placement-group", name)
}

func (a *Authorizer) describeInstance(ctx context.Context, account, id string, k Keys) error {
	k.Set("tenancy", "default")
	k.Set("rootdevicetype", "ebs")
	if id == Any {
		return nil
	}
	i, err := a.cfg.Compute.Instance(ctx, account, id)
	if err != nil {
		return err
	}
	k.Set("instanceid", i.ID)
	settings := Instance{
		Type: i.Type, Zone: i.Zone, EBSOptimized: i.EBSOptimized, Metadata: i.Metadata, Spot: i.SpotRequest != "",
		NoRecovery: i.NoRecovery, PlacementGroupARN: a.PlacementGroupARN(account, i.Placement.Name),
	}
	if p := i.ActiveProfile(); p != nil {
		settings.ProfileARN = p.ARN
	}
	settings.addKeys(k)
	return nil
}

func (a *Authorizer) describeImage(ctx context.Context, account, id string, k Keys) error {
	if id == Any {
		k.Set("owner", account)
		k.Set("public", "false")
		k.Set("imagetype", "machine")
		k.Set("rootdevicetype", "ebs")
		return nil
	}
	img, err := a.cfg.Images.Image(ctx, account, id)
	if err != nil {
		return err
	}
	k.Set("owner", img.OwnerID())
	k.Set("owner", img.Alias, img.OwnerID()) // overwrites the owner only if the image has an alias
	k.Set("public", strconv.FormatBool(img.Public))
	k.Set("imageid", img.ID)
	k.Set("imagetype", "machine")
	k.Set("rootdevicetype", "ebs")
	return nil
}

func (a *Authorizer) describeVolume(ctx context.Context, account, id string, k Keys) error {
	if id == Any {
		return nil
	}
	v, err := a.cfg.Compute.Volume(ctx, account, id)
	if err != nil {
		return err
	}
	k.Set("volumeid", v.ID)
	k.Set("availabilityzone", v.Zone)
	k.Set("kmskeyid", v.Key.ARN)
	a.addVolumeKeys(k, records.Mapping{
		Snapshot: v.Snapshot, SizeGiB: v.SizeGiB, Type: v.Type, IOPS: v.IOPS, Throughput: v.Throughput,
		Encrypted: v.Key.Encrypted(),
	})
	return nil
}

func (a *Authorizer) describeSnapshot(ctx context.Context, account, id string, k Keys) error {
	if id == Any {
		k.Set("owner", account)
		k.Set("location", "regional")
		return nil
	}
	p, err := a.cfg.Snapshots.Snapshot(ctx, account, id)
	if err != nil {
		return err
	}
	k.Set("snapshotid", p.ID)
	k.Set("snapshottime", time.UnixMilli(p.Started).UTC().Format(time.RFC3339))
	k.Set("owner", p.Account)
	k.Set("volumesize", strconv.Itoa(p.SizeGiB))
	k.Set("encrypted", strconv.FormatBool(p.Key.Encrypted()))
	k.Set("parentvolume", a.ARN(p.Account, "volume", cmp.Or(p.Volume, NoVolume)))
	return nil
}

// AddVPC adds the condition keys that identify a resource's VPC, unless vpc is empty.
func (a *Authorizer) AddVPC(k Keys, account, vpc string) {
	if vpc != "" {
		k.Set("vpc", a.ARN(account, "vpc", vpc))
		k.Set("vpcid", vpc)
	}
}

// AddPeering adds the keys of a VPC peering connection.
func (a *Authorizer) AddPeering(k Keys, p *network.Peering) {
	k.Set("vpcpeeringconnectionid", p.ID)
	k.Set("requestervpc", a.ARN(p.Account, "vpc", p.VPC))
	k.Set("acceptervpc", a.ARN(p.PeerAccount, "vpc", p.PeerVPC))
}

func (a *Authorizer) describeNetworkResource(account string, r *Resource) error {
	nets, err := a.cfg.Network.Account(account)
	if err != nil {
		return err
	}
	defer nets.Release()
	k := r.Keys
	switch r.Type {
	case "vpc":
		a.AddVPC(k, account, r.ID)
		k.Set("tenancy", "default")
	case "subnet":
		if sub := nets.Subnet(r.ID); sub != nil {
			a.AddVPC(k, account, sub.VPC)
			k.Set("subnetid", sub.ID)
			k.Set("availabilityzone", sub.Zone)
		}
	case "security-group":
		if g := nets.Group(r.ID); g != nil {
			a.AddVPC(k, account, g.VPC)
			k.Set("securitygroupid", g.ID)
		}
	case "network-interface":
		if n := nets.Interface(r.ID); n != nil {
			a.AddVPC(k, account, n.VPC)
			k.Set("networkinterfaceid", n.ID)
			k.Set("subnet", a.ARN(account, "subnet", n.Subnet))
			k.Set("availabilityzone", n.Zone)
		}
	case "route-table", "network-acl", "internet-gateway", "dhcp-options":
		if r.ID != Any {
			// For example, route-table has the key ec2:routetableid.
			k.Set(strings.ReplaceAll(r.Type, "-", "")+"id", r.ID)
			a.AddVPC(k, account, vpcOfTable(nets, r.ID))
		}
	case "natgateway":
		for _, g := range nets.NATGateways() {
			if g.ID == r.ID {
				a.AddVPC(k, account, g.VPC)
			}
		}
	case "vpc-peering-connection":
		if p := nets.Peering(r.ID); p != nil {
			a.AddPeering(k, p)
		}
	case "vpc-endpoint":
		if e := nets.Endpoint(r.ID); e != nil {
			k.Set("vpceservicename", a.cfg.Network.EndpointServiceName(e.Service))
		}
		k.Set("vpceserviceowner", "amazon")
	case "elastic-ip":
		k.Set("domain", "vpc")
		for _, e := range nets.ElasticIPs() {
			if e.Allocation == r.ID {
				k.Set("allocationid", e.Allocation)
				k.Set("publicipaddress", e.Public.String())
			}
		}
	}
	return nil
}

// vpcOfTable returns the VPC of a route table or a network ACL, or "".
func vpcOfTable(nets *network.Account, id string) string {
	for _, t := range nets.RouteTables() {
		if t.ID == id {
			return t.VPC
		}
	}
	for _, acl := range nets.ACLs() {
		if acl.ID == id {
			return acl.VPC
		}
	}
	return ""
}
