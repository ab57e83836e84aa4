package launch

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/ec2policy"
	"github.com/aureole-cloud/aureole/core/ec2/network"
)

const action = "RunInstances"

// maxDevices limits how many volumes or interfaces are authorized for one launch. No instance can have that many.
const maxDevices = 128

// ResourceTypes returns the types of the resources on which a launch can be authorized.
func ResourceTypes() []string {
	return []string{
		"capacity-reservation", "image", "instance", "key-pair", "launch-template", "network-interface",
		"placement-group", "security-group", "snapshot", spotRequestType, "subnet", "volume",
	}
}

// Authorize returns an error unless the caller may run a launch and tag what it creates. Run also checks that the
// caller may pass the role of the launch's instance profile.
func (s *Service) Authorize(ctx context.Context, caller ec2policy.Caller, l *Launch) error {
	if caller.Unrestricted() {
		return s.cfg.Policy.Authorize(ctx, caller, action)
	}
	resources, err := s.Resources(ctx, caller.AccountID, l)
	if err != nil {
		return err
	}
	if err := s.cfg.Policy.Authorize(ctx, caller, action, resources...); err != nil {
		return err
	}
	// For a fleet or Spot request, an explicit Deny of that action on these resources also blocks the launch.
	for _, r := range resources {
		if !slices.Contains(fleetResourceTypes(caller.Action), r.Type) {
			continue
		}
		r.DenyOnly = true
		if err := s.cfg.Policy.Authorize(ctx, caller, caller.Action, r); err != nil {
			return err
		}
	}
	return s.cfg.Policy.AuthorizeTagging(ctx, caller, action, l.tags.ByType())
}

// fleetResourceTypes returns the resource types on which AWS authorizes a fleet or Spot action, in addition to
// RunInstances.
func fleetResourceTypes(action string) []string {
	switch action {
	case "CreateFleet":
		return []string{"capacity-reservation", "image", "instance", "placement-group", "subnet", "volume"}
	case "ModifyFleet":
		return []string{"image", "launch-template", "subnet"}
	case "RequestSpotFleet":
		return []string{
			"image", "key-pair", "launch-template", "placement-group", "security-group", "snapshot", "subnet",
		}
	case "ModifySpotFleetRequest":
		return []string{"launch-template", "subnet"}
	case "RequestSpotInstances":
		return []string{
			"image", "key-pair", "network-interface", "placement-group", "security-group", "snapshot", "subnet",
		}
	}
	return nil
}

// Resources returns the resources that a launch affects, with their condition keys. Like AWS, it lists the resources
// that the launch creates first.
func (s *Service) Resources(ctx context.Context, account string, l *Launch) ([]ec2policy.Resource, error) {
	const tooMany = "%s.N has %d members; at most %d are allowed."
	if n := len(l.Input.Disks); n > maxDevices {
		return nil, invalidValue(tooMany, "BlockDeviceMapping", n, maxDevices)
	}
	if n := len(l.Input.Interfaces); n > maxDevices {
		return nil, invalidValue(tooMany, "NetworkInterface", n, maxDevices)
	}
	nets, err := s.cfg.Network.Account(account)
	if err != nil {
		return nil, err
	}
	defer nets.Release()
	created, err := s.createdResources(ctx, nets, account, l)
	if err != nil {
		return nil, err
	}
	used, err := s.usedResources(ctx, nets, account, l)
	if err != nil {
		return nil, err
	}
	all := append(created, used...)
	if err := s.cfg.Policy.Describe(ctx, account, all); err != nil {
		return nil, err
	}
	// A resource counts as the template's if it is new, or if its ID appears in the template outside the tags.
	requestTags, fromTemplate := l.tags.ByType(), map[string]bool{ec2policy.Any: true}
	for name, value := range l.fromTemplate {
		fromTemplate[value] = fromTemplate[value] || !strings.HasPrefix(name, "TagSpecification")
	}
	for i := range all {
		r := &all[i]
		r.RequestTags = requestTags[r.Type]
		if l.fromTemplate != nil {
			r.Keys.Set("launchtemplate", s.cfg.Policy.ARN(account, "launch-template", l.templates[0]))
			r.Keys.Set("islaunchtemplateresource",
				strconv.FormatBool(fromTemplate[r.ID] || r.Type == "launch-template"))
		}
	}
	return all, nil
}

// createdResources lists the instance and each volume and interface as separate resources. If they were merged, one
// that satisfies a policy condition would authorize the others.
func (s *Service) createdResources(
	ctx context.Context, nets *network.Account, account string, l *Launch,
) (all []ec2policy.Resource, _ error) {
	add := func(resourceType string, keys ec2policy.Keys) {
		all = append(all, ec2policy.Resource{Type: resourceType, ID: ec2policy.Any, Keys: keys})
	}
	in, zone := &l.Input, l.Input.Zone
	if sub := s.subnetOf(nets, account, in.Zone, in.Interfaces[0]); sub != nil {
		zone = sub.Zone
	}
	img, err := s.cfg.Images.Image(ctx, account, in.Image)
	if err := ec2policy.StoreFailure(err); err != nil { // compute reports an image that does not exist
		return nil, err
	}
	profile, err := s.cfg.Policy.ProfileARN(ctx, account, l.Profile)
	if err != nil {
		return nil, err
	}
	group := in.Placement.Name
	if in.Placement.Group != "" {
		if group, err = s.cfg.Policy.PlacementGroupName(ctx, account, in.Placement.Group); err != nil {
			return nil, err
		}
	}
	add("instance", ec2policy.InstanceKeys(ec2policy.Instance{
		Type: cmp.Or(in.Type, compute.DefaultType), Zone: zone, EBSOptimized: in.EBSOptimized, Spot: in.Spot != nil,
		ProfileARN: profile, Metadata: in.Metadata.OrDefault(img), NoRecovery: in.NoRecovery,
		PlacementGroupARN: s.cfg.Policy.PlacementGroupARN(account, group),
	}))
	if in.Spot != nil && len(l.Spot.Tags) > 0 { // like AWS, authorize the Spot request only if it is tagged
		add(spotRequestType, nil)
	}
	for _, v := range l.volumes(img) {
		keys, err := s.cfg.Policy.VolumeKeys(ctx, account, zone, v.ofImage, v.requested)
		if err != nil {
			return nil, err
		}
		add("volume", keys)
	}
	interfaces := l.newInterfaces()
	if len(interfaces) == 0 { // AWS's reference requires this resource type for every launch
		interfaces = []compute.InterfaceRequest{{}}
	}
	for _, n := range interfaces {
		sub := s.subnetOf(nets, account, in.Zone, n)
		keys, public := s.cfg.Policy.InterfaceKeys(sub), n.AutoPublic
		if public == nil && sub != nil {
			public = &sub.MapPublicIP
		}
		if public != nil {
			keys.Set("associatepublicipaddress", strconv.FormatBool(*public))
		}
		add("network-interface", keys)
	}
	return all, nil
}

// volume pairs an image's block device mapping with the request's override. Either may be zero.
type volume struct {
	ofImage   records.Mapping
	requested compute.DiskRequest
}

// volumes returns the volumes of the request and the remaining volumes of the image, which may be nil. It returns at
// least one, because AWS's reference requires this resource type for every launch.
func (l *Launch) volumes(img *records.Image) (all []volume) {
	ofImage := map[string]records.Mapping{}
	if img != nil {
		for _, m := range img.Mappings() {
			if m.Virtual == "" {
				ofImage[m.Device] = m
			}
		}
	}
	for i, d := range l.Input.Disks {
		if l.describesEBS[i] {
			all = append(all, volume{ofImage[d.Device], d})
		}
		if l.describesEBS[i] || d.NoDevice {
			delete(ofImage, d.Device)
		}
	}
	for _, device := range slices.Sorted(maps.Keys(ofImage)) {
		all = append(all, volume{ofImage: ofImage[device]})
	}
	if len(all) == 0 {
		return []volume{{}}
	}
	return all
}

func (l *Launch) newInterfaces() []compute.InterfaceRequest {
	exists := func(n compute.InterfaceRequest) bool { return n.Existing != "" }
	return slices.DeleteFunc(slices.Clone(l.Input.Interfaces), exists)
}

// subnetOf returns the account's subnet that an interface is in or will be in, or nil. compute reports the error.
func (s *Service) subnetOf(nets *network.Account, account, zone string, n compute.InterfaceRequest) *network.Subnet {
	id := n.Subnet
	if existing := nets.Interface(n.Existing); existing != nil {
		id = existing.Subnet
	}
	if id == "" {
		sub, _ := s.cfg.Network.DefaultSubnet(account, zone)
		return sub
	}
	return nets.Subnet(id)
}

// usedResources returns the existing resources that a launch names or gets by default. The order matters, because an
// authorization error names the first denied resource.
func (s *Service) usedResources(
	ctx context.Context, nets *network.Account, account string, l *Launch,
) (all []ec2policy.Resource, _ error) {
	seen := map[[2]string]bool{}
	add := func(resourceType string, list ...string) {
		for _, id := range list {
			if key := [2]string{resourceType, id}; id != "" && !seen[key] {
				seen[key], all = true, append(all, ec2policy.Resource{Type: resourceType, ID: id})
			}
		}
	}
	in := &l.Input
	add("image", in.Image)
	// This only moves the key pair earlier in the order; add ignores the duplicate below.
	if l.listsInterfaces {
		add("key-pair", in.Key)
	}
	for _, n := range in.Interfaces {
		add("network-interface", n.Existing)
	}
	for _, n := range in.Interfaces {
		add("subnet", n.Subnet)
	}
	for _, n := range in.Interfaces {
		add("security-group", n.Groups...)
		for _, name := range n.GroupNames {
			id, _ := s.cfg.Network.FindGroup(account, "", name) // compute reports a group that does not exist
			add("security-group", cmp.Or(id, name))
		}
	}
	add("key-pair", in.Key)
	for _, d := range in.Disks {
		add("snapshot", d.Snapshot)
	}
	add("launch-template", l.templates...)
	add("capacity-reservation", in.Capacity.Target)
	add("placement-group", in.Placement.Name)
	if in.Placement.Group != "" {
		name, err := s.cfg.Policy.PlacementGroupName(ctx, account, in.Placement.Group)
		if err != nil {
			return nil, err
		}
		add("placement-group", name)
	}
	for _, n := range l.newInterfaces() {
		sub := s.subnetOf(nets, account, in.Zone, n)
		if sub == nil {
			continue
		}
		add("subnet", sub.ID)
		if vpc := nets.VPC(sub.VPC); vpc != nil && len(n.Groups)+len(n.GroupNames) == 0 {
			add("security-group", vpc.DefaultGroup)
		}
	}
	return all, nil
}
