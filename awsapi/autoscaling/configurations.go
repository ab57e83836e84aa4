package autoscaling

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/autoscaling/model"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/launch"
	"github.com/aureole-cloud/aureole/core/services/autoscaling"
)

// launchParameters returns the parameters of RunInstances for those of CreateLaunchConfiguration.
func launchParameters(given launch.Parameters) launch.Parameters {
	p := launch.Parameters{"Monitoring.Enabled": "true"}
	profile := "IamInstanceProfile.Name"
	if strings.HasPrefix(given["IamInstanceProfile"], "arn:") {
		profile = "IamInstanceProfile.Arn"
	}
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
	userData := opt.Value(in.UserData)
	in.UserData = nil
	description, err := json.Marshal(in) // the response has the same names
	if err != nil {
		return nil, err
	}
	return nil, c.Groups.CreateConfiguration(ctx, c.caller(), autoscaling.LaunchConfiguration{
		Name: *in.LaunchConfigurationName, Parameters: launchParameters(c.Input().Params()), UserData: userData,
		SecurityGroups: in.SecurityGroups, PublicAddress: in.AssociatePublicIpAddress, Description: description,
	})
}

func deleteLaunchConfiguration(ctx context.Context, c *call, in *model.LaunchConfigurationNameType) (*none, error) {
	return nil, c.Groups.DeleteConfiguration(ctx, c.Account(), *in.LaunchConfigurationName)
}

func describeLaunchConfigurations(
	ctx context.Context, c *call, in *model.LaunchConfigurationNamesType,
) (*model.LaunchConfigurationsType, error) {
	var damaged error
	items, next, err := paged(c, in.NextToken, in.MaxRecords, func(p *page[model.LaunchConfiguration]) error {
		selection := autoscaling.Selection{Account: c.Account(), Names: in.LaunchConfigurationNames, From: p.After}
		return c.Groups.EachConfiguration(ctx, selection, func(l *autoscaling.LaunchConfiguration) bool {
			out := model.LaunchConfiguration{
				LaunchConfigurationARN: new(c.configurationARN(l.ID, l.Name)), CreatedTime: &l.Created,
				KernelId: new(""), RamdiskId: new(""), ClassicLinkVPCSecurityGroups: []string{},
			}
			damaged = json.Unmarshal(l.Description, &out)
			out.UserData, out.KeyName, out.EbsOptimized = &l.UserData, new(opt.Value(out.KeyName)),
				new(opt.Value(out.EbsOptimized))
			out.InstanceMonitoring = cmp.Or(out.InstanceMonitoring, &model.InstanceMonitoring{Enabled: new(true)})
			out.SecurityGroups = append([]string{}, out.SecurityGroups...)
			out.BlockDeviceMappings = append([]model.BlockDeviceMapping{}, out.BlockDeviceMappings...)
			return damaged == nil && p.add(out, l.Name)
		})
	})
	return &model.LaunchConfigurationsType{LaunchConfigurations: items, NextToken: next}, cmp.Or(err, damaged)
}
