// Package metadata collects the data that the instance metadata service (IMDS) serves to a guest about its instance.
//
// It guarantees that a request is served only for the instance that the network interface is attached to, and only
// while that instance is on this host. It needs the records of compute, network and IAM. It must not depend on HTTP, or
// the paths and tokens of the service, which are in netfw/imds.
package metadata

import (
	"context"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/services/autoscaling/membership"
	"github.com/aureole-cloud/aureole/netfw/imds"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Instances reads the records of the instances on a host. *hosting.Service implements it.
type Instances interface {
	InstanceOn(ctx context.Context, host, id string) (*records.Instance, error)
}

// Config holds the dependencies and settings of a Source.
type Config struct {
	Host, Region string
	Store        kv.Store
	Instances    Instances
	Network      *network.Service
	IAM          *iam.Service  // for roles and user data
	RoleRotation time.Duration // interval after which an instance gets new credentials
	Delegate     Delegate      // used only if this host has no master key

	Keys *TemporaryKeys // may be nil
}

// Source provides the metadata of one host's instances. It is safe for concurrent use.
type Source struct {
	cfg         Config
	credentials roleCredentials
}

// New returns a Source.
func New(cfg Config) *Source { return &Source{cfg: cfg} }

// Instance finds the instance of a network interface and returns its metadata. It is an imds.Source.
func (src *Source) Instance(ctx context.Context, vpc, iface string) (*imds.Instance, error) {
	e := src.cfg.Network.Hosts.Interface(iface)
	if e == nil || e.VPC != vpc || e.Attachment == nil {
		return nil, imds.ErrNotFound
	}
	i, err := src.cfg.Instances.InstanceOn(ctx, src.cfg.Host, e.Attachment.Instance)
	if err != nil {
		return nil, err
	}
	if i == nil {
		return nil, imds.ErrNotFound
	}
	userData, err := i.OpenUserData(src.cfg.IAM.Sealer())
	if err != nil {
		return nil, err
	}
	m := &imds.Instance{
		ID: i.ID, AccountID: i.Account, ImageID: i.Image, InstanceType: i.Type, Architecture: i.Architecture,
		ReservationID: i.Reservation, LaunchIndex: i.LaunchIndex, Launched: records.Time(i.Launched),
		Region: src.cfg.Region, AvailabilityZone: i.Zone, AvailabilityZoneID: src.cfg.Network.ZoneID(i.Zone),
		Domain: "amazonaws.com", UserData: userData,
		BlockDevices: map[string]string{"ami": i.RootName, "root": i.RootName},
		Disabled:     i.Metadata.Endpoint == "disabled", TokenRequired: i.Metadata.Tokens == "required",
		HopLimit: i.Metadata.HopLimit, TagsEnabled: i.Metadata.Tags == "enabled", Role: src.role(ctx, i),
		CanHibernate: i.CanHibernate, PlacementGroup: i.Placement.Name, Partition: i.Placement.Partition,
		TemporaryKeys: src.cfg.Keys.Of(i.ID), IPv6Enabled: i.Metadata.IPv6 == "enabled",
	}
	m.Volumes = make(map[string]string, len(i.Disks))
	for n := range i.Disks {
		m.Volumes[i.Disks[n].Volume] = "/dev/" + strings.TrimPrefix(i.Disks[n].Device, "/dev/")
		if n > 0 { // EC2's names, without /dev/
			m.BlockDevices["ebs"+strconv.Itoa(n)] = strings.TrimPrefix(i.Disks[n].Device, "/dev/")
		}
	}
	if i.SpotRequest != "" {
		m.LifeCycle = "spot"
	}
	if m.TargetState, err = membership.TargetState(ctx, src.cfg.Store, i); err != nil {
		return nil, err
	}
	if i.PublicKey != "" {
		m.Keys = []imds.Key{{Name: i.KeyName, OpenSSH: i.PublicKey}}
	}
	for n, e := range slices.DeleteFunc(src.cfg.Network.Hosts.InterfacesOf(i.ID), (*network.Interface).IsDetaching) {
		m.Interfaces = append(m.Interfaces, src.describeInterface(e))
		// The instance-level fields come from the primary interface.
		if n > 0 {
			continue
		}
		m.Hostname = src.cfg.Network.Hostname(e)
		m.Groups = m.Interfaces[0].GroupNames
		if p := e.Addresses[0].Public; p.IsValid() {
			m.PublicIP, m.PublicHostname = p, m.Interfaces[0].PublicHostname
		}
	}
	if m.TagsEnabled {
		if m.Tags, err = src.tagsOf(ctx, i); err != nil {
			return nil, err
		}
	}
	return m, nil
}

// IdentityMetadata returns the subset of an instance's metadata that appears in its identity document.
func IdentityMetadata(i *records.Instance, region string) *imds.Instance {
	m := &imds.Instance{
		ID: i.ID, AccountID: i.Account, ImageID: i.Image, InstanceType: i.Type, Architecture: i.Architecture,
		Launched: records.Time(i.Launched), Region: region, AvailabilityZone: i.Zone,
	}
	if a, err := netip.ParseAddr(i.PrivateIP); err == nil {
		m.Interfaces = []imds.Interface{{LocalIPs: []netip.Addr{a}}}
	}
	return m
}

func (src *Source) describeInterface(e *network.Interface) imds.Interface {
	out := imds.Interface{ID: e.ID, MAC: e.MAC, OwnerID: e.Account, SubnetID: e.Subnet, VPCID: e.VPC,
		GroupIDs: e.Groups, IPv6s: e.IPv6,
		PublicIPs: map[netip.Addr]netip.Addr{}}
	if at := e.Attachment; at != nil {
		out.DeviceIndex, out.NetworkCard = at.DeviceIndex, at.NetworkCard
	}
	for n, ad := range e.Addresses {
		out.LocalIPs = append(out.LocalIPs, ad.Private)
		if ad.Public.IsValid() {
			out.PublicIPs[ad.Public] = ad.Private
		}
		if n == 0 {
			out.LocalHostname = src.cfg.Network.Hostname(e)
			out.PublicHostname = src.cfg.Network.PublicName(src.cfg.Network.Hosts.VPC(e.VPC), ad.Public)
		}
	}
	for _, p := range e.Prefixes {
		if p.Addr().Is4() {
			out.IPv4Prefixes = append(out.IPv4Prefixes, p)
		} else {
			out.IPv6Prefixes = append(out.IPv6Prefixes, p)
		}
	}
	for _, id := range e.Groups {
		if g := src.cfg.Network.Hosts.Group(id); g != nil {
			out.GroupNames = append(out.GroupNames, g.Name)
		}
	}
	if s := src.cfg.Network.Hosts.Subnet(e.Subnet); s != nil {
		out.SubnetCIDR = s.CIDR
		if s.IPv6 != nil {
			out.SubnetIPv6 = []netip.Prefix{s.IPv6.CIDR}
		}
	}
	if v := src.cfg.Network.Hosts.VPC(e.VPC); v != nil {
		for _, c := range v.IPv6 {
			out.VPCIPv6 = append(out.VPCIPv6, c.CIDR)
		}
		for _, c := range v.CIDRs {
			out.VPCCIDRs = append(out.VPCCIDRs, c.CIDR)
		}
	}
	return out
}

func (src *Source) tagsOf(ctx context.Context, i *records.Instance) (map[string]string, error) {
	v, err := src.cfg.Store.View(ctx, kv.Control)
	if err != nil {
		return nil, err
	}
	defer v.Close()
	set, err := tags.Of(v, i.Account, i.ID)
	if err != nil {
		return nil, err
	}
	all := make(map[string]string, len(set))
	for _, t := range set {
		all[t.Key] = t.Value
	}
	return all, nil
}
