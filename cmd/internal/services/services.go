// Package services is the single registry of the server's services. It determines which rows hosts may read, what a
// master key rotation re-encrypts, which quotas exist, which resources have tags, and what is deleted with an account.
package services

import (
	"github.com/aureole-cloud/aureole/awsapi"
	"github.com/aureole-cloud/aureole/awsapi/acm"
	"github.com/aureole-cloud/aureole/awsapi/autoscaling"
	"github.com/aureole-cloud/aureole/awsapi/cloudformation"
	"github.com/aureole-cloud/aureole/awsapi/cloudtrail"
	"github.com/aureole-cloud/aureole/awsapi/cloudwatch"
	"github.com/aureole-cloud/aureole/awsapi/costexplorer"
	"github.com/aureole-cloud/aureole/awsapi/dlm"
	"github.com/aureole-cloud/aureole/awsapi/ebs"
	"github.com/aureole-cloud/aureole/awsapi/elb"
	"github.com/aureole-cloud/aureole/awsapi/elbv2"
	"github.com/aureole-cloud/aureole/awsapi/iam"
	"github.com/aureole-cloud/aureole/awsapi/instanceconnect"
	"github.com/aureole-cloud/aureole/awsapi/kms"
	"github.com/aureole-cloud/aureole/awsapi/logs"
	"github.com/aureole-cloud/aureole/awsapi/organizations"
	"github.com/aureole-cloud/aureole/awsapi/rbin"
	"github.com/aureole-cloud/aureole/awsapi/route53"
	"github.com/aureole-cloud/aureole/awsapi/secretsmanager"
	"github.com/aureole-cloud/aureole/awsapi/signin"
	"github.com/aureole-cloud/aureole/awsapi/sns"
	"github.com/aureole-cloud/aureole/awsapi/sqs"
	"github.com/aureole-cloud/aureole/awsapi/ssm"
	"github.com/aureole-cloud/aureole/awsapi/sts"
	"github.com/aureole-cloud/aureole/awsapi/tagging"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/cluster"
	"github.com/aureole-cloud/aureole/core/cluster/backups"
	"github.com/aureole-cloud/aureole/core/ec2/chunk"
	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/cephpool"
	"github.com/aureole-cloud/aureole/core/ec2/compute/image"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/fleet"
	"github.com/aureole-cloud/aureole/core/ec2/keypair"
	"github.com/aureole-cloud/aureole/core/ec2/launchtemplate"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/ec2/reachability"
	"github.com/aureole-cloud/aureole/core/identity/region"
	"github.com/aureole-cloud/aureole/core/resource/closure"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/s3/delivery"
	"github.com/aureole-cloud/aureole/core/s3/migration"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/core/s3/object/cold"
)

// All returns the services. pool holds the addresses that the network hands out. Front ends are opened, and hooks
// run, in this order. The entries without Open declare the rows of the cluster, of S3 and of EC2. Their front ends
// are the admin API and the top-level packages s3api and ec2api.
func All(pool network.Pool) []awsapi.Service {
	return []awsapi.Service{
		{Declaration: table.Join(table.Common(), closure.Declaration())},
		cloudformation.Service(),
		dlm.Service(),
		secretsmanager.Service(),
		ssm.Service(),
		tagging.Service(),
		{Declaration: table.Join(cluster.Declaration(), backups.Declaration())},
		iam.Service(),
		sts.Service(),
		signin.Service(),
		organizations.Service(),
		{Declaration: region.Declaration()},
		kms.Service(),
		{Declaration: table.Join(object.Declaration(), delivery.Declaration(), migration.Declaration())},
		{Declaration: cold.Declaration()},
		{Declaration: network.Declaration(pool, records.InstanceRow)},
		{Declaration: table.Join(records.Declaration(), compute.Declaration(), image.Declaration())},
		{Declaration: cephpool.Declaration()},
		{Declaration: chunk.Declaration()},
		{Declaration: keypair.Declaration()},
		{Declaration: launchtemplate.Declaration()},
		{Declaration: fleet.Declaration()},
		{Declaration: reachability.Declaration()},
		ebs.Service(),
		rbin.Service(),
		instanceconnect.Service(),
		elbv2.Service(), // before elb: the first service with a signing name gets the requests without a version
		elb.Service(),
		acm.Service(),
		route53.Service(),
		cloudwatch.Service(),
		sqs.Service(),
		sns.Service(),
		logs.Service(),
		autoscaling.Service(),
		costexplorer.Service(),
		cloudtrail.Service(),
	}
}

// Declaration joins the declarations of [All].
func Declaration(pool network.Pool) table.Declaration {
	return table.Join(opt.Map(All(pool), func(s awsapi.Service) table.Declaration { return s.Declaration })...)
}

// Quotas returns the quotas of all services.
func Quotas() quota.Names { return Declaration(nil).Quotas }
