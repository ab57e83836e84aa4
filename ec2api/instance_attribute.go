package ec2api

import (
	"context"
	"encoding/base64"
	"errors"
	"strings"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/launch"
	"github.com/aureole-cloud/aureole/ec2api/filter"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

// describeInstanceAttribute returns one attribute of an instance.
func (s *Server) describeInstanceAttribute(
	ctx context.Context, c *Call, in *model.DescribeInstanceAttributeRequest,
) (*model.InstanceAttribute, error) {
	id := opt.Value(in.InstanceId)
	if err := ids.Require(ids.Instance, id); err != nil {
		return nil, err
	}
	i, err := s.cfg.Compute.Instance(ctx, c.Account(), id)
	if err != nil {
		return nil, err
	}
	out := &model.InstanceAttribute{InstanceId: new(id)}
	text := func(v string) *model.AttributeValue { return &model.AttributeValue{Value: opt.NonZero(v)} }
	yes := func(v bool) *model.AttributeBooleanValue { return &model.AttributeBooleanValue{Value: new(v)} }
	switch a := opt.Value(in.Attribute); a {
	case "instanceType":
		out.InstanceType = text(i.Type)
	case "kernel":
		out.KernelId = text(i.Source.KernelID())
	case "ramdisk":
		out.RamdiskId = text(i.Source.RAMDiskID())
	case "userData":
		data, err := s.cfg.Compute.UserData(i)
		if err != nil {
			return nil, err
		}
		out.UserData = text(base64.StdEncoding.EncodeToString(data))
	case "disableApiTermination":
		out.DisableApiTermination = yes(i.NoTerminate)
	case "disableApiStop":
		out.DisableApiStop = yes(i.NoStop)
	case "instanceInitiatedShutdownBehavior":
		out.InstanceInitiatedShutdownBehavior = text(i.ShutdownBehavior)
	case "rootDeviceName":
		out.RootDeviceName = text(i.RootName)
	case "blockDeviceMapping":
		out.BlockDeviceMappings = encodeDisks(i)
	case "productCodes":
		out.ProductCodes = []model.ProductCode{}
	case "sourceDestCheck":
		out.SourceDestCheck = yes(true)
		// The attribute is that of the primary interface, which comes first.
		for _, e := range c.nets.AttachedTo(id) {
			out.SourceDestCheck = yes(e.SourceDestCheck)
			break
		}
	case "groupSet":
		out.Groups = c.encodeInstance(i, nil).SecurityGroups
	case "ebsOptimized":
		out.EbsOptimized = yes(i.EBSOptimized)
	case "sriovNetSupport":
		out.SriovNetSupport = text("")
	case "enaSupport":
		out.EnaSupport = yes(true)
	case "enclaveOptions":
		out.EnclaveOptions = &model.EnclaveOptions{Enabled: new(false)}
	default:
		return nil, queryerr.Value("attribute", a)
	}
	return out, nil
}

// modifyInstanceAttribute changes one attribute of an instance.
func (s *Server) modifyInstanceAttribute(
	ctx context.Context, c *Call, in *model.ModifyInstanceAttributeRequest,
) (*model.Done, error) {
	id := opt.Value(in.InstanceId)
	if err := ids.Require(ids.Instance, id); err != nil {
		return nil, err
	}
	if err := normalizeAttribute(in); err != nil {
		return nil, err
	}
	var change compute.InstanceChange
	attributes := 0
	count := func(set bool) bool {
		if set {
			attributes++
		}
		return set
	}
	if count(in.InstanceType != nil) {
		change.Type = in.InstanceType.Value
	}
	if count(in.UserData != nil) {
		change.UserData = &in.UserData.Value
	}
	if count(in.InstanceInitiatedShutdownBehavior != nil) {
		change.ShutdownBehavior = in.InstanceInitiatedShutdownBehavior.Value
	}
	if count(in.DisableApiTermination != nil) {
		change.NoTerminate = in.DisableApiTermination.Value
	}
	if count(in.DisableApiStop != nil) {
		change.NoStop = in.DisableApiStop.Value
	}
	if count(in.EbsOptimized != nil) {
		change.EBSOptimized = in.EbsOptimized.Value
	}
	count(in.EnaSupport != nil)
	count(in.SourceDestCheck != nil)
	count(len(in.Groups) > 0)
	if count(len(in.BlockDeviceMappings) > 0) {
		var err error
		if change.Disks, err = mappings(in.BlockDeviceMappings); err != nil {
			return nil, err
		}
	}
	switch {
	case in.Kernel != nil, in.Ramdisk != nil, in.SriovNetSupport != nil:
		return nil, queryerr.Unsupported("Kernel, ramdisk and sriovNetSupport of an instance cannot be changed.")
	case attributes == 0:
		return nil, queryerr.New(queryerr.InvalidParameterCombination, "No attributes specified.")
	case attributes > 1:
		return nil, queryerr.New(queryerr.InvalidParameterCombination, "Fields for multiple attribute types specified.")
	case in.EnaSupport != nil && !opt.Value(in.EnaSupport.Value):
		return nil, queryerr.Unsupported("enaSupport cannot be turned off.")
	case in.SourceDestCheck != nil || len(in.Groups) > 0:
		return &model.Done{}, s.modifyPrimaryInterface(ctx, c, id, in)
	}
	_, err := s.cfg.Compute.Modify(ctx, c.Account(), id, change)
	return &model.Done{}, err
}

// normalizeAttribute normalizes a request of the form Attribute=name&Value=value by setting the attribute's dedicated
// field.
func normalizeAttribute(in *model.ModifyInstanceAttributeRequest) error {
	if in.Attribute == nil || in.Value == nil {
		return nil
	}
	value := *in.Value
	text := &model.AttributeValue{Value: &value}
	yes := &model.AttributeBooleanValue{Value: new(strings.EqualFold(value, "true"))}
	isBool := strings.EqualFold(value, "true") || strings.EqualFold(value, "false")
	switch *in.Attribute {
	case "instanceType":
		in.InstanceType = text
		return nil
	case "instanceInitiatedShutdownBehavior":
		in.InstanceInitiatedShutdownBehavior = text
		return nil
	case "userData":
		data, err := launch.DecodeUserData(opt.Value(in.Value))
		in.UserData = &model.SecureBlobAttributeValue{Value: data}
		return err
	case "disableApiTermination":
		in.DisableApiTermination = yes
	case "disableApiStop":
		in.DisableApiStop = yes
	case "ebsOptimized":
		in.EbsOptimized = yes
	case "sourceDestCheck":
		in.SourceDestCheck = yes
	case "enaSupport":
		in.EnaSupport = yes
	case "rootDeviceName", "productCodes", "kernel", "ramdisk", "sriovNetSupport", "enclaveOptions", "groupSet",
		"blockDeviceMapping":
		return queryerr.New("UnsupportedInstanceAttribute",
			"The attribute %s of an instance cannot be changed by its name and a value.", *in.Attribute)
	default:
		return queryerr.Value("attribute", *in.Attribute)
	}
	if !isBool {
		return queryerr.Value("value", value)
	}
	return nil
}

// mappings returns for each device whether its volume is deleted when the instance is terminated.
func mappings(maps []model.InstanceBlockDeviceMappingSpecification) (map[string]bool, error) {
	out := map[string]bool{}
	for n := range maps {
		m := &maps[n]
		switch {
		case opt.Value(m.DeviceName) == "":
			return nil, queryerr.Missing("BlockDeviceMapping.DeviceName")
		case m.NoDevice != nil || m.VirtualName != nil:
			return nil, queryerr.Unsupported("Only DeleteOnTermination of a block device mapping can be changed.")
		case m.Ebs == nil || m.Ebs.DeleteOnTermination == nil:
			return nil, queryerr.Missing("BlockDeviceMapping.Ebs.DeleteOnTermination")
		}
		out[*m.DeviceName] = *m.Ebs.DeleteOnTermination
	}
	return out, nil
}

// resetInstanceAttribute resets an attribute to its default.
func (s *Server) resetInstanceAttribute(
	ctx context.Context, c *Call, in *model.ResetInstanceAttributeRequest,
) (*model.Done, error) {
	id := opt.Value(in.InstanceId)
	if err := ids.Require(ids.Instance, id); err != nil {
		return nil, err
	}
	if _, err := s.cfg.Compute.Instance(ctx, c.Account(), id); err != nil {
		return nil, err
	}
	switch a := opt.Value(in.Attribute); a {
	case "sourceDestCheck":
		return &model.Done{}, s.modifyPrimaryInterface(ctx, c, id, &model.ModifyInstanceAttributeRequest{
			SourceDestCheck: &model.AttributeBooleanValue{Value: new(true)},
		})
	case "kernel", "ramdisk":
		return &model.Done{}, nil // these always come from the image
	default:
		return nil, queryerr.New(queryerr.InvalidParameterValue,
			"Value (%s) for parameter attribute is invalid. Only kernel, ramdisk and sourceDestCheck can be reset.",
			errs.Clip(a))
	}
}

// modifyInstanceMetadataOptions changes the metadata options of an instance. They apply immediately.
func (s *Server) modifyInstanceMetadataOptions(
	ctx context.Context, c *Call, in *model.ModifyInstanceMetadataOptionsRequest,
) (*model.ModifyInstanceMetadataOptionsResult, error) {
	id := opt.Value(in.InstanceId)
	if err := ids.Require(ids.Instance, id); err != nil {
		return nil, err
	}
	m := records.MetadataOptions{
		Tokens: opt.Value(in.HttpTokens), HopLimit: opt.Value(in.HttpPutResponseHopLimit),
		Endpoint: opt.Value(in.HttpEndpoint), IPv6: opt.Value(in.HttpProtocolIpv6),
		Tags: opt.Value(in.InstanceMetadataTags),
	}
	if err := launch.CheckHopLimit(m.HopLimit); err != nil && in.HttpPutResponseHopLimit != nil {
		return nil, err
	}
	i, err := s.cfg.Compute.Modify(ctx, c.Account(), id, compute.InstanceChange{Metadata: &m})
	if err != nil {
		return nil, err
	}
	return &model.ModifyInstanceMetadataOptionsResult{
		InstanceId: new(id), InstanceMetadataOptions: encodeMetadataOptions(i),
	}, nil
}

var creditFilters = filter.Set[model.InstanceCreditSpecification]{
	Fields: filter.Fields[model.InstanceCreditSpecification](filterNames("DescribeInstanceCreditSpecifications"), nil),
}

// describeInstanceCreditSpecifications returns the CPU credit option of burstable instances. Without IDs it returns
// only the instances that were set to unlimited, as in EC2.
func (s *Server) describeInstanceCreditSpecifications(
	ctx context.Context, c *Call, in *model.DescribeInstanceCreditSpecificationsRequest,
) (*model.DescribeInstanceCreditSpecificationsResult, error) {
	shown, err := s.instances(ctx, c, in.InstanceIds)
	if err != nil {
		return nil, err
	}
	items := []model.InstanceCreditSpecification{}
	for _, i := range shown {
		switch {
		// Only burstable instances have a credit option.
		case i.CPUCredits == "" || i.State == records.Terminated:
		case len(in.InstanceIds) > 0 || i.CPUCredits == "unlimited":
			items = append(items,
				model.InstanceCreditSpecification{InstanceId: new(i.ID), CpuCredits: new(i.CPUCredits)})
		}
	}
	page, next, err := listing[model.InstanceCreditSpecification]{
		items: items, id: func(i *model.InstanceCreditSpecification) string { return opt.Value(i.InstanceId) },
		kind: ids.Instance, filters: creditFilters,
	}.page(c)
	return &model.DescribeInstanceCreditSpecificationsResult{InstanceCreditSpecifications: page, NextToken: next}, err
}

// modifyInstanceCreditSpecification changes the CPU credit option of burstable instances. If it fails for one instance,
// the response has an error for this instance and the others are changed, as in EC2.
func (s *Server) modifyInstanceCreditSpecification(
	ctx context.Context, c *Call, in *model.ModifyInstanceCreditSpecificationRequest,
) (*model.ModifyInstanceCreditSpecificationResult, error) {
	if len(in.InstanceCreditSpecifications) == 0 {
		return nil, queryerr.Missing("InstanceCreditSpecification")
	}
	seen := map[string]bool{}
	for i := range in.InstanceCreditSpecifications {
		switch spec := &in.InstanceCreditSpecifications[i]; {
		case spec.InstanceId == nil:
			return nil, queryerr.Missing("InstanceCreditSpecification.InstanceId")
		case spec.CpuCredits == nil:
			return nil, queryerr.Missing("InstanceCreditSpecification.CpuCredits")
		case *spec.CpuCredits != "standard" && *spec.CpuCredits != "unlimited":
			return nil, queryerr.New("InvalidCpuCredits",
				"The CPU credits '%s' are invalid. Valid values are standard and unlimited.",
				errs.Clip(*spec.CpuCredits))
		case seen[*spec.InstanceId]:
			return nil, queryerr.New("InvalidInstanceCreditSpecification.DuplicateInstanceId",
				"The instance ID '%s' is given twice.", errs.Clip(*spec.InstanceId))
		default:
			seen[*spec.InstanceId] = true
		}
	}
	out := &model.ModifyInstanceCreditSpecificationResult{
		SuccessfulInstanceCreditSpecifications:   []model.SuccessfulInstanceCreditSpecificationItem{},
		UnsuccessfulInstanceCreditSpecifications: []model.UnsuccessfulInstanceCreditSpecificationItem{},
	}
	for i := range in.InstanceCreditSpecifications {
		spec := &in.InstanceCreditSpecifications[i]
		err := ids.Require(ids.Instance, *spec.InstanceId)
		if err == nil {
			_, err = s.cfg.Compute.Modify(ctx, c.Account(), *spec.InstanceId,
				compute.InstanceChange{CPUCredits: spec.CpuCredits})
		}
		if err == nil {
			out.SuccessfulInstanceCreditSpecifications = append(out.SuccessfulInstanceCreditSpecifications,
				model.SuccessfulInstanceCreditSpecificationItem{InstanceId: spec.InstanceId})
			continue
		}
		if !isPerInstanceError(err) {
			return nil, err
		}
		e := queryerr.From(err)
		out.UnsuccessfulInstanceCreditSpecifications = append(out.UnsuccessfulInstanceCreditSpecifications,
			model.UnsuccessfulInstanceCreditSpecificationItem{InstanceId: spec.InstanceId,
				Error: &model.UnsuccessfulInstanceCreditSpecificationItemError{
					Code: new(e.Code), Message: new(e.Message),
				}})
	}
	return out, nil
}

// isPerInstanceError reports whether an error concerns one instance, so that the response can list it next to the
// successful instances. Other errors fail the whole request.
func isPerInstanceError(err error) bool {
	var own *queryerr.Error
	if errors.As(err, &own) {
		return own.Code == "InvalidInstanceID.Malformed"
	}
	switch errs.ReasonOf(err) {
	case records.InstanceNotFound, records.IncorrectState, records.CreditsUnsupported:
		return true
	}
	return false
}
