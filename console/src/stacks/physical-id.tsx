import type { StackResourceSummary } from '@aws-sdk/client-cloudformation';
import { arnLinks } from '../parts/arn';
import { links } from '../parts/named';

/** The lists whose detail pages are addressed by a resource's physical ID. */
const lists: Record<string, string> = {
  'AWS::AutoScaling::AutoScalingGroup': '/autoscaling/groups',
  'AWS::AutoScaling::LaunchConfiguration': '/autoscaling/configurations',
  'AWS::EC2::Instance': '/ec2/instances',
  'AWS::EC2::InternetGateway': '/vpc/internet-gateways',
  'AWS::EC2::LaunchTemplate': '/ec2/launch-templates',
  'AWS::EC2::NatGateway': '/vpc/nat-gateways',
  'AWS::EC2::NetworkAcl': '/vpc/network-acls',
  'AWS::EC2::NetworkInterface': '/ec2/network-interfaces',
  'AWS::EC2::RouteTable': '/vpc/route-tables',
  'AWS::EC2::Subnet': '/vpc/subnets',
  'AWS::EC2::Volume': '/ec2/volumes',
  'AWS::EC2::VPC': '/vpc/vpcs',
  'AWS::EC2::VPCEndpoint': '/vpc/endpoints',
  'AWS::ElasticLoadBalancing::LoadBalancer': '/elb/classic',
  'AWS::IAM::Group': '/iam/groups',
  'AWS::IAM::Role': '/iam/roles',
  'AWS::IAM::User': '/iam/users',
  'AWS::KMS::Key': '/kms/keys',
  'AWS::Logs::LogGroup': '/cloudwatch/log-groups',
  'AWS::Route53::HostedZone': '/route53/zones',
  'AWS::S3::Bucket': '/s3/buckets',
  'AWS::SQS::Queue': '/sqs/queues',
  'AWS::SSM::Parameter': '/ssm/parameters',
};

/** Shows a stack resource's physical ID, as a link if the console has a page for the resource. */
export function physicalID({ ResourceType: type = '', PhysicalResourceId: id = '' }: StackResourceSummary) {
  // A security group's physical ID can also be its name, and a queue's is its URL.
  const list = type === 'AWS::EC2::SecurityGroup' && id.startsWith('sg-') ? '/ec2/security-groups' : lists[type];
  const name = type === 'AWS::SQS::Queue' ? id.split('/').at(-1) : id;
  return list ? links([name], (item) => `${list}/${encodeURIComponent(item)}`) : arnLinks(id);
}
