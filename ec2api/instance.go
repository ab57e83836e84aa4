package ec2api

import (
	"cmp"
	"context"
	"time"

	"github.com/aureole-cloud/aureole/awshttp/queryxml"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

// instanceView is an instance for a response, with the data that filters need. Its API representation is built on first
// use, because most filters do not need it and most filtered instances are not returned.
type instanceView struct {
	call   *Call
	core   *records.Instance
	tagged tags.Set

	net     []*network.Interface // nil until first used
	encoded *model.Instance
	named   map[string]string
}

// interfaces returns the network interfaces of the instance. They are read once. A terminated instance has none, as in
// EC2.
func (i *instanceView) interfaces() []*network.Interface {
	if i.net == nil && i.core.State != records.Terminated {
		i.net = i.call.nets.AttachedTo(i.core.ID)
	}
	return i.net
}

// primaryInterface returns the first network interface, or nil if there is none.
func (i *instanceView) primaryInterface() *network.Interface {
	if enis := i.interfaces(); len(enis) > 0 {
		return enis[0]
	}
	return nil
}

// tags returns the tags of the instance as a map.
func (i *instanceView) tags() map[string]string {
	if i.named == nil {
		i.named = make(map[string]string, len(i.tagged))
		for _, t := range i.tagged {
			i.named[t.Key] = t.Value
		}
	}
	return i.named
}

// form returns the instance's API representation, building it on first use.
func (i *instanceView) form() *model.Instance {
	if i.encoded == nil {
		i.call.makeForm(i)
	}
	return i.encoded
}

// encodeInstance converts an instance to its API representation.
func (c *Call) encodeInstance(i *records.Instance, tagged tags.Set) *model.Instance {
	return (&instanceView{call: c, core: i, tagged: tagged}).form()
}

// anyInstance returns the response fields that are the same for all instances.
func anyInstance() *model.Instance {
	return &model.Instance{
		PrivateDnsName: new(""), PublicDnsName: new(""), ProductCodes: []model.ProductCode{}, EnaSupport: new(true),
		Hypervisor: new("xen"), NetworkInterfaces: []model.InstanceNetworkInterface{}, RootDeviceType: new("ebs"),
		SecurityGroups: []model.GroupIdentifier{}, VirtualizationType: new("hvm"), PlatformDetails: new("Linux/UNIX"),
		UsageOperation: new("RunInstances"), Operator: ownOperator(),

		CapacityReservationSpecification: &model.CapacityReservationSpecificationResponse{
			CapacityReservationPreference: new("open"),
		},
		EnclaveOptions: &model.EnclaveOptions{Enabled: new(false)},
		MaintenanceOptions: &model.InstanceMaintenanceOptions{
			AutoRecovery: new("default"), RebootMigration: new("default"),
		},
		NetworkPerformanceOptions: &model.InstanceNetworkPerformanceOptions{BandwidthWeighting: new("default")},
	}
}

// makeForm builds the response structure of an instance. The structure points into records and into Server.anyInstance,
// so callers must not write through its pointers.
func (c *Call) makeForm(shown *instanceView) {
	i, f := shown.core, new(*c.srv.anyInstance)
	shown.encoded = f
	f.AmiLaunchIndex, f.ImageId, f.InstanceId, f.InstanceType, f.KeyName =
		&i.LaunchIndex, &i.Image, &i.ID, &i.Type, opt.NonZero(i.KeyName)
	f.Architecture, f.ClientToken, f.EbsOptimized, f.RootDeviceName =
		&i.Architecture, &i.ClientToken, &i.EBSOptimized, &i.RootName
	f.LaunchTime, f.UsageOperationUpdateTime = new(records.Time(i.Launched)), new(records.Time(i.Created))
	f.State, f.StateTransitionReason, f.StateReason = encodeState(i.State), &i.TransitionReason, encodeReason(i)
	f.IamInstanceProfile, f.Placement, f.CpuOptions = encodeProfile(i), c.srv.encodePlacement(i), c.srv.encodeCPU(i)
	f.BlockDeviceMappings, f.Tags, f.MetadataOptions =
		encodeDisks(i), encodeTags(shown.tagged), encodeMetadataOptions(i)
	f.Monitoring, f.HibernationOptions = &model.Monitoring{State: new(onOff(i.Monitoring))},
		&model.HibernationOptions{Configured: &i.CanHibernate}
	f.KernelId, f.RamdiskId = opt.NonZero(i.Source.KernelID()), opt.NonZero(i.Source.RAMDiskID())
	f.CurrentInstanceBootMode = new(bootMode(i))
	if i.SpotRequest != "" {
		f.InstanceLifecycle, f.SpotInstanceRequestId = new(spot), &i.SpotRequest
	}
	f.CapacityReservationId = opt.NonZero(i.ReservedBy)
	if !i.Capacity.IsZero() {
		f.CapacityReservationSpecification = encodeCapacityChoice(i.Capacity)
	}
	if i.NoRecovery || i.NoRebootMigration {
		f.MaintenanceOptions = &model.InstanceMaintenanceOptions{
			AutoRecovery: new(autoRecovery(i)), RebootMigration: new(rebootMigration(i)),
		}
	}
	if i.Source.UEFI {
		f.BootMode = f.CurrentInstanceBootMode
	}
	if i.State != records.Terminated {
		c.addNetwork(shown)
	}
}

// addNetwork adds the network interfaces and addresses to an instance's API representation.
func (c *Call) addNetwork(shown *instanceView) {
	i, out := shown.core, shown.encoded
	out.SubnetId, out.VpcId = opt.NonZero(i.Subnet), opt.NonZero(i.VPC)
	out.PrivateIpAddress = opt.NonZero(i.PrivateIP)
	for n, e := range shown.interfaces() {
		eni := c.encodeInstanceInterface(e, i.State)
		out.NetworkInterfaces = append(out.NetworkInterfaces, eni)
		// Only the primary interface supplies the instance's own addresses and groups.
		if n > 0 {
			continue
		}
		out.PrivateDnsName, out.PrivateIpAddress = new(c.srv.network.Hostname(e)), eni.PrivateIpAddress
		out.SecurityGroups, out.SourceDestCheck = eni.Groups, eni.SourceDestCheck
		if len(e.IPv6) > 0 {
			out.Ipv6Address = eni.Ipv6Addresses[0].Ipv6Address
		}
		if a := eni.Association; a != nil {
			out.PublicIpAddress, out.PublicDnsName = a.PublicIp, a.PublicDnsName
		}
		options := &model.PrivateDnsNameOptionsResponse{
			HostnameType: new("ip-name"), EnableResourceNameDnsARecord: new(false),
			EnableResourceNameDnsAAAARecord: new(false),
		}
		if at := e.Attachment; at != nil {
			*options.EnableResourceNameDnsARecord = at.ResourceNameA
			*options.EnableResourceNameDnsAAAARecord = at.ResourceNameAAAA
			if at.ResourceName {
				*options.HostnameType = network.ResourceName
			}
		}
		out.PrivateDnsNameOptions = options
	}
}

// encodeInstanceInterface converts a network interface to the representation nested in an instance.
func (c *Call) encodeInstanceInterface(e *network.Interface, state records.State) model.InstanceNetworkInterface {
	out := model.InstanceNetworkInterface{
		Description: &e.Description, Groups: []model.GroupIdentifier{},
		MacAddress: &e.MAC, NetworkInterfaceId: &e.ID, OwnerId: &e.Account, SourceDestCheck: &e.SourceDestCheck,
		ConnectionTrackingConfiguration: (*model.ConnectionTrackingSpecificationResponse)(
			encodeTracking(e.Tracking)),
		Status: new("in-use"), SubnetId: &e.Subnet, VpcId: &e.VPC, InterfaceType: new("interface"),
		Operator: c.srv.anyInstance.Operator,
	}
	out.Ipv6Addresses, _ = encodeIPv6Addresses(e)
	encodePrefixes(e.Prefixes, &out.Ipv4Prefixes, &out.Ipv6Prefixes)
	for _, id := range e.Groups {
		if g := c.nets.Group(id); g != nil {
			out.Groups = append(out.Groups, model.GroupIdentifier{GroupId: &g.ID, GroupName: &g.Name})
		}
	}
	if at := e.Attachment; at != nil {
		status := "attached"
		if state == records.Pending {
			status = "attaching"
		}
		out.Attachment = &model.InstanceNetworkInterfaceAttachment{
			AttachTime: &at.Time, AttachmentId: &at.ID, DeleteOnTermination: &at.DeleteOnTermination,
			DeviceIndex: &at.DeviceIndex, Status: new(cmp.Or(at.State, status)), NetworkCardIndex: &at.NetworkCard,
		}
	}
	for n, a := range e.Addresses {
		name := c.privateName(e, &a)
		ip := model.InstancePrivateIpAddress{
			Primary: new(n == 0), PrivateDnsName: name, PrivateIpAddress: new(a.Private.String()),
		}
		if a.Public.IsValid() {
			owner := e.Account
			// A public address that is not an Elastic IP has the owner "amazon".
			if a.Allocation == "" {
				owner = automatic
			}
			ip.Association = &model.InstanceNetworkInterfaceAssociation{
				IpOwnerId: new(owner), PublicDnsName: new(c.publicName(e, a.Public)), PublicIp: new(a.Public.String()),
			}
		}
		out.PrivateIpAddresses = append(out.PrivateIpAddresses, ip)
		if n == 0 {
			out.PrivateDnsName, out.PrivateIpAddress, out.Association = name, ip.PrivateIpAddress, ip.Association
		}
	}
	return out
}

func encodeState(s records.State) *model.InstanceState {
	return &model.InstanceState{Code: new(int(s)), Name: new(s.String())}
}

func encodeReason(i *records.Instance) *model.StateReason {
	switch {
	case i.Reason.Code != "":
		return &model.StateReason{Code: new(i.Reason.Code), Message: new(i.Reason.Message)}
	case i.State == records.Pending:
		return &model.StateReason{Code: new("pending"), Message: new("pending")}
	}
	return nil
}

func encodeDisks(i *records.Instance) []model.InstanceBlockDeviceMapping {
	out := []model.InstanceBlockDeviceMapping{}
	if i.State == records.Terminated || i.State == records.Pending && !i.HasRun {
		return out
	}
	for _, d := range i.Disks {
		if d.Leaving() { // an instance's block device mappings have no "busy" state
			d.State = records.Detaching
		}
		out = append(out,
			model.InstanceBlockDeviceMapping{DeviceName: new(d.Device), Ebs: &model.EbsInstanceBlockDevice{
				AttachTime: new(records.Time(d.Attached)), DeleteOnTermination: new(d.Delete),
				Status: new(cmp.Or(d.State, "attached")), VolumeId: new(d.Volume), EbsCardIndex: new(0),
			}})
	}
	return out
}

func (s *Server) encodeCPU(i *records.Instance) *model.CpuOptions {
	cpu := s.cfg.Compute.CPUOf(i)
	out := &model.CpuOptions{CoreCount: &cpu.Cores, ThreadsPerCore: &cpu.ThreadsPerCore}
	if i.Nested {
		out.NestedVirtualization = new(model.NestedVirtualizationSpecificationEnabled)
	}
	return out
}

func encodeMetadataOptions(i *records.Instance) *model.InstanceMetadataOptionsResponse {
	m := &i.Metadata
	state := "applied"
	if i.State == records.Pending && !i.HasRun || i.State == records.Terminated { // EC2 returns "pending" in both cases
		state = "pending"
	}
	return &model.InstanceMetadataOptionsResponse{
		State: new(state), HttpTokens: &m.Tokens, HttpPutResponseHopLimit: &m.HopLimit, HttpEndpoint: &m.Endpoint,
		HttpProtocolIpv6: &m.IPv6, InstanceMetadataTags: &m.Tags,
	}
}

func bootMode(i *records.Instance) string {
	if i.Source.UEFI {
		return "uefi"
	}
	return "legacy-bios"
}

// ownOperator returns an Operator element for a resource that no AWS service manages on behalf of the account.
func ownOperator() *model.OperatorResponse { return &model.OperatorResponse{Managed: new(false)} }

func onOff(on bool) string {
	if on {
		return "enabled"
	}
	return "disabled"
}

// formatTime formats a time as filters compare it.
func formatTime(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000Z") }

// describeInstances lists instances, grouped by reservation.
func (s *Server) describeInstances(
	ctx context.Context, c *Call, in *model.DescribeInstancesRequest,
) (*reservations, error) {
	page, next, err := listing[instanceView]{
		source: s.instanceSource(ctx, c), id: func(i *instanceView) string { return i.core.ID }, kind: ids.Instance,
		asked: in.InstanceIds, filters: instanceFilters, exclusive: "instancesSet",
	}.page(c)
	if err != nil {
		return nil, err
	}
	out := &reservations{next: next, instances: len(page), cache: &s.cache}
	at := map[string]int{} // reservation -> its index
	for n := range page {
		i := &page[n]
		place, ok := at[i.core.Reservation]
		if !ok {
			place = len(out.list)
			at[i.core.Reservation] = place
			out.list = append(out.list, nil)
		}
		out.list[place] = append(out.list[place], i)
	}
	return out, nil
}

// reservations holds the content of [model.DescribeInstancesResult], but converts each instance only when it writes it.
// So only one instance at a time is in memory in its API representation, which is much larger than the record.
type reservations struct {
	list      [][]*instanceView
	instances int // in all reservations
	next      *string
	cache     *responseCache
}

// EncodeXML writes the fields of the result.
func (r *reservations) EncodeXML(w *queryxml.Writer) {
	if len(r.list) == 0 {
		w.Empty("reservationSet")
	} else {
		first := true
		w.Open("reservationSet")
		for _, instances := range r.list {
			w.Open("item")
			w.Empty("groupSet")
			w.Open("instancesSet")
			for _, i := range instances {
				begin := w.Len()
				w.Open("item")
				r.cache.write(w, i)
				w.Close("item")
				if first {
					w.Grow((w.Len() - begin) * r.instances * 9 / 8) // the other instances have about the same length
					first = false
				}
			}
			w.Close("instancesSet")
			w.Text("ownerId", instances[0].core.Account)
			w.Text("reservationId", instances[0].core.Reservation)
			w.Close("item")
		}
		w.Close("reservationSet")
	}
	w.Str("nextToken", r.next)
}

// Model returns the result for a caller of Invoke.
func (r *reservations) Model() result {
	out := &model.DescribeInstancesResult{NextToken: r.next}
	for _, instances := range r.list {
		out.Reservations = append(out.Reservations, model.Reservation{
			OwnerId: &instances[0].core.Account, ReservationId: &instances[0].core.Reservation,
			Instances: opt.Map(instances, func(i *instanceView) model.Instance { return *i.form() }),
		})
	}
	return out
}

// instanceSource returns a source of the account's instances.
func (s *Server) instanceSource(ctx context.Context, c *Call) *source[instanceView] {
	show := func(yield func(instanceView) bool) func(*records.Instance, tags.Set) bool {
		return func(i *records.Instance, tagged tags.Set) bool {
			return yield(instanceView{call: c, core: i, tagged: tagged})
		}
	}
	one := func(id string) []string { return []string{id} }
	ofGroup := func(id string) []string {
		return c.nets.AttachedInstances(c.nets.InterfaceIDs(network.InGroup, id)...)
	}
	return &source[instanceView]{
		walk: func(after string, yield func(instanceView) bool) error {
			return s.cfg.Compute.Each(ctx, c.Account(), after, show(yield))
		},
		find: func(ids []string, yield func(instanceView) bool) error {
			return s.cfg.Compute.EachOf(ctx, c.Account(), ids, show(yield))
		},
		// selective and candidates are indexes that let some filters avoid scanning all instances.
		selective: s.selective(ctx, c, ids.Instance),
		candidates: map[string]func(string) []string{
			"instance-id": one, "instance.group-id": ofGroup, "network-interface.group-id": ofGroup,
			"network-interface.network-interface-id": func(id string) []string { return c.nets.AttachedInstances(id) },
		},
	}
}

// instances returns the account's instances, or only those with the wanted IDs.
func (s *Server) instances(ctx context.Context, c *Call, wanted []string) ([]*records.Instance, error) {
	if len(wanted) == 0 {
		return s.cfg.Compute.Instances(ctx, c.Account())
	}
	found, err := listing[instanceView]{
		source: s.instanceSource(ctx, c), id: func(i *instanceView) string { return i.core.ID }, kind: ids.Instance,
		asked: wanted,
	}.named()
	all := make([]*records.Instance, len(found))
	for n := range found {
		all[n] = found[n].core
	}
	return all, err
}
