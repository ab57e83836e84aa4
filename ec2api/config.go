package ec2api

import (
	"errors"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/hosting"
	"github.com/aureole-cloud/aureole/core/ec2/compute/image"
	"github.com/aureole-cloud/aureole/core/ec2/compute/recyclebin"
	"github.com/aureole-cloud/aureole/core/ec2/compute/snapshot"
	"github.com/aureole-cloud/aureole/core/ec2/ec2policy"
	"github.com/aureole-cloud/aureole/core/ec2/fleet"
	"github.com/aureole-cloud/aureole/core/ec2/flowlog"
	"github.com/aureole-cloud/aureole/core/ec2/instancetype"
	"github.com/aureole-cloud/aureole/core/ec2/keypair"
	"github.com/aureole-cloud/aureole/core/ec2/launch"
	"github.com/aureole-cloud/aureole/core/ec2/launchtemplate"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/ec2/reachability"
	"github.com/aureole-cloud/aureole/core/identity/region"
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

// Config holds the dependencies and settings of a Server.
type Config struct {
	awshttp.Config
	Policy *ec2policy.Authorizer
	Launch *launch.Service
	Fleets *fleet.Service

	FlowLogs     *flowlog.Service
	Reachability *reachability.Service
	Regions      *region.Service // may be nil

	Tags    *tags.Service
	Network *network.Service

	Compute    *compute.Service
	Snapshots  *snapshot.Service
	Images     *image.Service
	RecycleBin *recyclebin.Service
	Hosting    *hosting.Service

	KeyPairs  *keypair.Service
	Templates *launchtemplate.Service
	Types     *instancetype.Catalogue

	Endpoint string // host and port that DescribeRegions returns; "" means ec2.REGION.amazonaws.com

	CheckHypervisor func() error // returns an error if this server cannot launch instances; may be nil
}

func (c Config) withDefaults() Config {
	if c.Region == "" {
		c.Region = "us-east-1"
	}
	if c.Endpoint == "" {
		c.Endpoint = "ec2." + c.Region + ".amazonaws.com"
	}
	return c
}

// Validate returns an error if the configuration is invalid.
func (c Config) Validate() error {
	if c.IAM == nil || c.Policy == nil || c.Launch == nil || c.Tags == nil || c.Network == nil || c.Compute == nil {
		return errors.New("ec2api: config: IAM, Policy, Launch, Tags, Network and Compute are needed")
	}
	return nil
}
