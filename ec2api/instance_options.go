package ec2api

import (
	"cmp"
	"context"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/launch"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

func (s *Server) modifyInstance(
	ctx context.Context, c *Call, id *string, change compute.InstanceChange,
) (*records.Instance, error) {
	if err := ids.Require(ids.Instance, opt.Value(id)); err != nil {
		return nil, err
	}
	return s.cfg.Compute.Modify(ctx, c.Account(), *id, change)
}

// autoRecovery returns the maintenance option of an instance.
func autoRecovery(i *records.Instance) string {
	if i.NoRecovery {
		return "disabled"
	}
	return "default"
}

// modifyInstanceMaintenanceOptions chooses whether an instance starts again after a failure of its host.
func (s *Server) modifyInstanceMaintenanceOptions(
	ctx context.Context, c *Call, in *model.ModifyInstanceMaintenanceOptionsRequest,
) (*model.ModifyInstanceMaintenanceOptionsResult, error) {
	var change compute.InstanceChange
	if in.AutoRecovery != nil {
		change.NoRecovery = new(*in.AutoRecovery == "disabled")
	}
	if in.RebootMigration != nil {
		change.NoRebootMigration = new(*in.RebootMigration == "disabled")
	}
	i, err := s.modifyInstance(ctx, c, in.InstanceId, change)
	if err != nil {
		return nil, err
	}
	return &model.ModifyInstanceMaintenanceOptionsResult{
		InstanceId: &i.ID, AutoRecovery: new(autoRecovery(i)), RebootMigration: new(rebootMigration(i)),
	}, nil
}

func rebootMigration(i *records.Instance) string {
	if i.NoRebootMigration {
		return "disabled"
	}
	return "default"
}

// modifyInstanceCPUOptions sets the CPU options that a stopped instance gets at its next start.
func (s *Server) modifyInstanceCPUOptions(
	ctx context.Context, c *Call, in *model.ModifyInstanceCpuOptionsRequest,
) (*model.ModifyInstanceCpuOptionsResult, error) {
	// The two counts come together, and may be omitted only if NestedVirtualization is given.
	if (in.CoreCount == nil) != (in.ThreadsPerCore == nil) || in.CoreCount == nil && in.NestedVirtualization == nil {
		return nil, queryerr.New(queryerr.MissingParameter,
			"When specifying CpuOptions you must specify both CoreCount and ThreadsPerCore.")
	}
	change := compute.CPUChange{Cores: in.CoreCount, ThreadsPerCore: in.ThreadsPerCore}
	if in.NestedVirtualization != nil {
		change.Nested = new(*in.NestedVirtualization == model.NestedVirtualizationSpecificationEnabled)
	}
	i, err := s.modifyInstance(ctx, c, in.InstanceId, compute.InstanceChange{CPU: change})
	if err != nil {
		return nil, err
	}
	cpu := s.encodeCPU(i)
	return &model.ModifyInstanceCpuOptionsResult{
		InstanceId: &i.ID, CoreCount: cpu.CoreCount, ThreadsPerCore: cpu.ThreadsPerCore,
		NestedVirtualization: cmp.Or(cpu.NestedVirtualization, in.NestedVirtualization),
	}, nil
}

// oneTo returns the valid values of a CPU option, which are the numbers from 1 to most.
func oneTo(most int) []int {
	all := make([]int, most)
	for n := range all {
		all[n] = n + 1
	}
	return all
}

// modifyPrivateDNSNameOptions chooses the host name of an instance, and whether its resource-based name resolves.
func (s *Server) modifyPrivateDNSNameOptions(
	ctx context.Context, c *Call, in *model.ModifyPrivateDnsNameOptionsRequest,
) (*model.ModifyPrivateDnsNameOptionsResult, error) {
	_, err := s.modifyInstance(ctx, c, in.InstanceId, compute.InstanceChange{
		HostnameType: in.PrivateDnsHostnameType, ResourceNameA: in.EnableResourceNameDnsARecord,
		ResourceNameAAAA: in.EnableResourceNameDnsAAAARecord,
	})
	return &model.ModifyPrivateDnsNameOptionsResult{Return: new(true)}, err
}

// getInstanceMetadataDefaults returns the account's metadata options for launches. Terraform takes an empty
// AccountLevel to mean that there are none.
func (s *Server) getInstanceMetadataDefaults(
	ctx context.Context, c *Call, _ *model.GetInstanceMetadataDefaultsRequest,
) (*model.GetInstanceMetadataDefaultsResult, error) {
	all, err := s.cfg.Compute.Settings(ctx, c.Account())
	d := all.Metadata
	out := &model.InstanceMetadataDefaultsResponse{
		HttpTokens: opt.NonZero(d.Tokens), HttpPutResponseHopLimit: countOrNil(d.HopLimit),
		HttpEndpoint:         opt.NonZero(d.Endpoint),
		InstanceMetadataTags: opt.NonZero(d.Tags), HttpTokensEnforced: opt.NonZero(d.Enforced),
	}
	if !d.IsZero() {
		out.ManagedBy = new("account")
	}
	return &model.GetInstanceMetadataDefaultsResult{AccountLevel: out}, err
}

// modifyInstanceMetadataDefaults changes the account's metadata options for later launches.
func (s *Server) modifyInstanceMetadataDefaults(
	ctx context.Context, c *Call, in *model.ModifyInstanceMetadataDefaultsRequest,
) (*model.ModifyInstanceMetadataDefaultsResult, error) {
	change := records.MetadataDefaults{
		Tokens: opt.Value(in.HttpTokens), HopLimit: opt.Value(in.HttpPutResponseHopLimit),
		Endpoint: opt.Value(in.HttpEndpoint), Tags: opt.Value(in.InstanceMetadataTags),
		Enforced: opt.Value(in.HttpTokensEnforced),
	}
	switch {
	// In change, 0 means unspecified, so an explicit 0 must be rejected here.
	case in.HttpPutResponseHopLimit != nil && change.HopLimit == 0:
		return nil, launch.CheckHopLimit(0)
	case change.IsZero():
		return nil, queryerr.Combination("No attributes specified.")
	}
	return &model.ModifyInstanceMetadataDefaultsResult{Return: new(true)},
		s.cfg.Compute.ChangeMetadataDefaults(ctx, c.Account(), change)
}
