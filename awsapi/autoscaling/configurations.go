package autoscaling

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/autoscaling/model"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/launch"
	"github.com/aureole-cloud/aureole/core/services/autoscaling"
)

// launchParameters converts CreateLaunchConfiguration parameters to RunInstances parameters.
func launchParameters(given launch.Parameters) launch.Parameters {
	p := launch.Parameters{"Monitoring.Enabled": "true"}
	profile := "IamInstanceProfile.Name"
	if strings.HasPrefix(given["IamInstanceProfile"], "arn:") {
		profile = "IamInstanceProfile.Arn"
	}
	// An empty value means that the parameter has the same name in RunInstances.
	for from, to := range map[string]string{
		"ImageId": "", "InstanceType": "", "KeyName": "", "EbsOptimized": "", "MetadataOptions": "",
		"InstanceMonitoring": "Monitoring", "IamInstanceProfile": profile, "PlacementTenancy": "Placement.Tenancy",
		"SpotPrice": "InstanceMarketOptions.SpotOptions.MaxPrice",
	} {
		p.Put(cmp.Or(to, from), given.Take(from))
	}
	p.Put("BlockDeviceMapping", given.Take("BlockDeviceMappings").Take("member"))
	maps.DeleteFunc(p, func(name, v string) bool { return strings.HasSuffix(name, ".NoDevice") && v == "false" })
	return p
}

func createLaunchConfiguration(ctx context.Context, c *call, in *model.CreateLaunchConfigurationType) (*none, error) {
	if in.ImageId == nil || in.InstanceType == nil {
		return nil, autoscaling.Invalid("Valid requests must contain both the ImageId and InstanceType parameters.")
	}
	l, err := decodeConfiguration(*in, c.inherited.Override(c.Input().Params()))
	if err != nil {
		return nil, err
	}
	return nil, c.AutoScaling.CreateConfiguration(ctx, c.caller(), *l)
}

func decodeConfiguration(
	in model.CreateLaunchConfigurationType, given launch.Parameters,
) (l *autoscaling.LaunchConfiguration, err error) {
	l = &autoscaling.LaunchConfiguration{
		Name: *in.LaunchConfigurationName, Parameters: launchParameters(given), UserData: opt.Value(in.UserData),
		SecurityGroups: in.SecurityGroups, PublicAddress: in.AssociatePublicIpAddress,
	}
	// User data has its own field, so keep it out of the stored description.
	in.UserData = nil
	l.Description, err = json.Marshal(in) // the Describe response has the same field names
	return l, err
}

// inherit copies an instance's settings into the fields that the request omits. It also returns the copied values as
// launch parameters.
func inherit(in *model.CreateLaunchConfigurationType, from autoscaling.Original) launch.Parameters {
	p := launch.Parameters{}
	in.InstanceMonitoring = cmp.Or(in.InstanceMonitoring, &model.InstanceMonitoring{})
	in.MetadataOptions = cmp.Or(in.MetadataOptions, &model.InstanceMetadataOptions{})
	fill(p, "ImageId", &in.ImageId, from.Image)
	fill(p, "InstanceType", &in.InstanceType, from.Type)
	fill(p, "KeyName", &in.KeyName, from.KeyName)
	fill(p, "IamInstanceProfile", &in.IamInstanceProfile, opt.Value(from.Profile).ARN)
	fill(p, "EbsOptimized", &in.EbsOptimized, from.EBSOptimized)
	fill(p, "InstanceMonitoring.Enabled", &in.InstanceMonitoring.Enabled, from.Monitoring)
	metadata := in.MetadataOptions
	fill(p, "MetadataOptions.HttpTokens", &metadata.HttpTokens, from.Metadata.Tokens)
	fill(p, "MetadataOptions.HttpEndpoint", &metadata.HttpEndpoint, from.Metadata.Endpoint)
	fill(p, "MetadataOptions.HttpPutResponseHopLimit", &metadata.HttpPutResponseHopLimit, from.Metadata.HopLimit)
	in.UserData = cmp.Or(in.UserData, new(base64.StdEncoding.EncodeToString(from.UserData)))
	if in.SecurityGroups == nil {
		in.SecurityGroups = from.SecurityGroups
	}
	return p
}

// fill sets an omitted field to value, unless value is empty, and records it in p under name.
func fill[T any](p launch.Parameters, name string, field **T, value T) {
	if text := fmt.Sprint(value); *field == nil && text != "" {
		*field, p[name] = &value, text
	}
}

// configurationOfGroup derives a new group's launch configuration from the instance in the request, and sets
// in.LaunchConfigurationName to it. It returns nil if the request has no InstanceId.
func (c *call) configurationOfGroup(in *model.CreateAutoScalingGroupType) (*autoscaling.LaunchConfiguration, error) {
	if in.InstanceId == nil {
		return nil, nil
	} else if in.LaunchConfigurationName != nil || in.LaunchTemplate != nil || in.MixedInstancesPolicy != nil {
		return nil, autoscaling.Invalid(
			"InstanceId cannot be used with LaunchConfigurationName, LaunchTemplate or MixedInstancesPolicy.")
	}
	in.LaunchConfigurationName = in.AutoScalingGroupName
	l := model.CreateLaunchConfigurationType{LaunchConfigurationName: in.AutoScalingGroupName}
	given := inherit(&l, c.original)
	return decodeConfiguration(l, given)
}

func deleteLaunchConfiguration(ctx context.Context, c *call, in *model.LaunchConfigurationNameType) (*none, error) {
	return nil, c.AutoScaling.DeleteConfiguration(ctx, c.Account(), *in.LaunchConfigurationName)
}

func describeLaunchConfigurations(
	ctx context.Context, c *call, in *model.LaunchConfigurationNamesType,
) (*model.LaunchConfigurationsType, error) {
	var damaged error
	items, next, err := paged(c, in.NextToken, in.MaxRecords, func(p *page[model.LaunchConfiguration]) error {
		selection := autoscaling.Selection{Account: c.Account(), Names: in.LaunchConfigurationNames, From: p.After}
		return c.AutoScaling.EachConfiguration(ctx, selection, func(l *autoscaling.LaunchConfiguration) bool {
			out := model.LaunchConfiguration{
				LaunchConfigurationARN: new(c.configurationARN(l.ID, l.Name)), CreatedTime: &l.Created,
				KernelId: new(""), RamdiskId: new(""), ClassicLinkVPCSecurityGroups: []string{},
			}
			// Description holds the create request as JSON.
			damaged = json.Unmarshal(l.Description, &out)
			out.UserData, out.KeyName, out.EbsOptimized = &l.UserData, new(opt.Value(out.KeyName)),
				new(opt.Value(out.EbsOptimized))
			out.InstanceMonitoring = cmp.Or(out.InstanceMonitoring, &model.InstanceMonitoring{Enabled: new(true)})
			// Make the lists non-nil, so that the response includes them even when empty.
			out.SecurityGroups = append([]string{}, out.SecurityGroups...)
			out.BlockDeviceMappings = append([]model.BlockDeviceMapping{}, out.BlockDeviceMappings...)
			return damaged == nil && p.add(out, l.Name)
		})
	})
	return &model.LaunchConfigurationsType{LaunchConfigurations: items, NextToken: next}, cmp.Or(err, damaged)
}
