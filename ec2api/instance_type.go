package ec2api

import (
	"context"
	"slices"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/instancetype"
	"github.com/aureole-cloud/aureole/ec2api/filter"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

// encodeInstanceType returns the description of a type. It describes the virtual machines of this server: KVM with
// virtio disks and one network interface.
func encodeInstanceType(t *instancetype.Type) model.InstanceTypeInfo {
	return model.InstanceTypeInfo{
		InstanceType:                 new(t.Name),
		CurrentGeneration:            new(!t.PreviousGeneration),
		FreeTierEligible:             new(t.FreeTier),
		SupportedUsageClasses:        []string{onDemand, spot},
		SupportedRootDeviceTypes:     []string{"ebs"},
		SupportedVirtualizationTypes: []string{"hvm"},
		BareMetal:                    new(false),
		Hypervisor:                   new("nitro"), // of EC2's two hypervisors, the one based on KVM
		ProcessorInfo:                &model.ProcessorInfo{SupportedArchitectures: t.Architectures},
		VCpuInfo: &model.VCpuInfo{
			DefaultVCpus: new(t.VCPUs), DefaultCores: new(t.Cores()), DefaultThreadsPerCore: new(t.ThreadsPerCore),
			ValidCores: oneTo(t.Cores()), ValidThreadsPerCore: oneTo(t.ThreadsPerCore),
		},
		MemoryInfo:               &model.MemoryInfo{SizeInMiB: new(int64(t.MemoryMiB))},
		InstanceStorageSupported: new(false),
		EbsInfo: &model.EbsInfo{
			EbsOptimizedSupport: new(t.EBSOptimized), EncryptionSupport: new("supported"),
			NvmeSupport: new("unsupported"),
		},
		NetworkInfo: &model.NetworkInfo{
			NetworkPerformance: new(t.Network), MaximumNetworkInterfaces: new(t.MaxInterfaces),
			MaximumNetworkCards: new(1), DefaultNetworkCardIndex: new(0),
			NetworkCards: []model.NetworkCardInfo{{
				NetworkCardIndex: new(0), NetworkPerformance: new(t.Network),
				MaximumNetworkInterfaces: new(t.MaxInterfaces),
			}},
			Ipv4AddressesPerInterface: new(t.AddressesEach), Ipv6AddressesPerInterface: new(t.AddressesEach),
			Ipv6Supported: new(true), EnaSupport: new("unsupported"), EfaSupported: new(false),
			EncryptionInTransitSupported: new(false), EnaSrdSupported: new(false),
		},
		PlacementGroupInfo: &model.PlacementGroupInfo{
			SupportedStrategies: []string{"cluster", "partition", "spread"},
		},
		HibernationSupported:          new(true),
		BurstablePerformanceSupported: new(t.Burstable),
		DedicatedHostsSupported:       new(false),
		AutoRecoverySupported:         new(true),
		SupportedBootModes:            []string{"legacy-bios", "uefi"},
		NitroEnclavesSupport:          new("unsupported"),
		NitroTpmSupport:               new("unsupported"),
		PhcSupport:                    new("unsupported"),
	}
}

var instanceTypeFilters = filter.Set[model.InstanceTypeInfo]{
	Fields: filter.Fields[model.InstanceTypeInfo](filterNames("DescribeInstanceTypes"), nil),
}

// noInstanceType returns the error for a type that is not in the catalogue.
func noInstanceType(name string) error {
	return queryerr.New("InvalidInstanceType", "The following supplied instance types do not exist: [%s]",
		errs.Clip(name))
}

// describeInstanceTypes lists the instance types of the catalogue.
func (s *Server) describeInstanceTypes(
	_ context.Context, c *Call, in *model.DescribeInstanceTypesRequest,
) (*model.DescribeInstanceTypesResult, error) {
	catalogue := &source[model.InstanceTypeInfo]{
		walk: func(after string, yield func(model.InstanceTypeInfo) bool) error {
			types := s.cfg.Types.All()
			for i := range types {
				if types[i].Name > after && !yield(encodeInstanceType(&types[i])) {
					break
				}
			}
			return nil
		},
		find: func(names []string, yield func(model.InstanceTypeInfo) bool) error {
			for _, name := range names {
				if t, ok := s.cfg.Types.Get(name); ok && !yield(encodeInstanceType(&t)) {
					break
				}
			}
			return nil
		},
	}
	page, next, err := listing[model.InstanceTypeInfo]{
		source: catalogue, id: func(t *model.InstanceTypeInfo) string { return *t.InstanceType },
		asked: in.InstanceTypes, absent: noInstanceType, filters: instanceTypeFilters,
	}.page(c)
	if err != nil {
		return nil, err
	}
	return &model.DescribeInstanceTypesResult{InstanceTypes: page, NextToken: next}, nil
}

var offeringFilters = filter.Set[model.InstanceTypeOffering]{
	Fields: filter.Fields[model.InstanceTypeOffering](filterNames("DescribeInstanceTypeOfferings"), nil),
}

// describeInstanceTypeOfferings lists the locations of instance types. All types are available in the region and in
// each of its zones.
func (s *Server) describeInstanceTypeOfferings(
	_ context.Context, c *Call, in *model.DescribeInstanceTypeOfferingsRequest,
) (*model.DescribeInstanceTypeOfferingsResult, error) {
	kind := model.LocationTypeRegion
	if in.LocationType != nil {
		kind = *in.LocationType
	}
	var places []string
	switch kind {
	case model.LocationTypeRegion:
		places = []string{s.cfg.Region}
	case model.LocationTypeAvailabilityZone:
		for _, z := range s.cfg.Network.Zones() {
			places = append(places, z.Name)
		}
	case model.LocationTypeAvailabilityZoneId:
		for _, z := range s.cfg.Network.Zones() {
			places = append(places, z.ID)
		}
	default:
		return nil, queryerr.New(queryerr.InvalidParameterValue, "There are no locations of the type %s.", kind)
	}
	var items []model.InstanceTypeOffering
	for _, t := range s.cfg.Types.All() {
		for _, p := range places {
			items = append(items, model.InstanceTypeOffering{
				InstanceType: new(t.Name), LocationType: new(kind), Location: new(p),
			})
		}
	}
	page, next, err := listing[model.InstanceTypeOffering]{
		items: items, filters: offeringFilters,
		id: func(o *model.InstanceTypeOffering) string { return *o.InstanceType + "\x00" + *o.Location },
	}.page(c)
	if err != nil {
		return nil, err
	}
	return &model.DescribeInstanceTypeOfferingsResult{InstanceTypeOfferings: page, NextToken: next}, nil
}

// getInstanceTypesFromRequirements lists the types of the catalogue that meet some requirements.
func (s *Server) getInstanceTypesFromRequirements(
	_ context.Context, c *Call, in *model.GetInstanceTypesFromInstanceRequirementsRequest,
) (*model.GetInstanceTypesFromInstanceRequirementsResult, error) {
	type item = model.InstanceTypeInfoFromInstanceRequirements
	p, seen := c.params(), map[string]bool{}
	if err := p.CheckRequirements(); err != nil {
		return nil, err
	}
	l := listing[item]{id: func(t *item) string { return *t.InstanceType }}
	for _, architecture := range slices.Compact(slices.Sorted(slices.Values(in.ArchitectureTypes))) {
		for _, t := range s.cfg.Types.Matching(p.Requirements(), architecture) {
			// Every type supports only HVM.
			if !seen[t.Name] && slices.Contains(in.VirtualizationTypes, "hvm") {
				seen[t.Name], l.items = true, append(l.items, item{InstanceType: &t.Name})
			}
		}
	}
	page, next, err := l.page(c)
	return &model.GetInstanceTypesFromInstanceRequirementsResult{InstanceTypes: page, NextToken: next}, err
}
