import {
  type Address,
  DescribeAddressesCommand,
  DescribeAvailabilityZonesCommand,
  DescribeInternetGatewaysCommand,
  DescribeNetworkAclsCommand,
  DescribeNetworkInterfacesCommand,
  DescribeRouteTablesCommand,
  DescribeSecurityGroupsCommand,
  DescribeSubnetsCommand,
  DescribeVpcsCommand,
  type Instance,
  type InternetGateway,
  type NetworkAcl,
  type NetworkInterface,
  type RouteTable,
  type SecurityGroup,
  type Subnet,
  type Tag,
  type Vpc,
} from '@aws-sdk/client-ec2';
import { ec2 } from '../aws/ec2';
import { instances as describeInstances } from '../ec2/calls';
import { Kind } from '../ec2/kind';

export const page = <T>(items: T[] = [], next?: string) => ({ items, next });

export const zones = ec2(DescribeAvailabilityZonesCommand, {}).map(
  (out) => out.AvailabilityZones?.map((zone) => zone.ZoneName ?? '') ?? [],
);

export const vpcs = new Kind<Vpc>({
  noun: 'VPC',
  path: '/vpc/vpcs',
  prefix: 'vpc',
  idFilter: 'vpc-id',
  id: (vpc) => vpc.VpcId,
  summary: (vpc) => [vpc.CidrBlock, vpc.IsDefault ? 'default' : undefined],
  describe: (query, VpcIds) =>
    ec2(DescribeVpcsCommand, { ...query, VpcIds }).map((out) => page(out.Vpcs, out.NextToken)),
});

export const subnets = new Kind<Subnet>({
  noun: 'subnet',
  path: '/vpc/subnets',
  prefix: 'subnet',
  idFilter: 'subnet-id',
  id: (subnet) => subnet.SubnetId,
  summary: (subnet) => [subnet.CidrBlock, subnet.AvailabilityZone],
  describe: (query, SubnetIds) =>
    ec2(DescribeSubnetsCommand, { ...query, SubnetIds }).map((out) => page(out.Subnets, out.NextToken)),
});

export const isMain = (table: RouteTable) => !!table.Associations?.some((a) => a.Main);

export const routeTables = new Kind<RouteTable>({
  noun: 'route table',
  path: '/vpc/route-tables',
  prefix: 'rtb',
  idFilter: 'route-table-id',
  id: (table) => table.RouteTableId,
  summary: (table) => [isMain(table) ? 'main' : undefined, isPublic(table) ? 'public' : 'private'],
  describe: (query, RouteTableIds) =>
    ec2(DescribeRouteTablesCommand, { ...query, RouteTableIds }).map((out) => page(out.RouteTables, out.NextToken)),
});

/** Reports whether a table has a working route to an internet gateway, which makes its subnets public. */
export const isPublic = (table: RouteTable) =>
  !!table.Routes?.some((route) => route.GatewayId?.startsWith('igw-') && route.State === 'active');

/** Returns the route table that a subnet uses: the associated one, or else the main table of its VPC. */
export const tableOf = (subnet: Subnet, tables: RouteTable[] = []) =>
  tables.find((table) => table.Associations?.some((a) => a.SubnetId === subnet.SubnetId)) ??
  tables.find((table) => table.VpcId === subnet.VpcId && isMain(table));

export const gateways = new Kind<InternetGateway>({
  noun: 'internet gateway',
  path: '/vpc/internet-gateways',
  prefix: 'igw',
  idFilter: 'internet-gateway-id',
  id: (gateway) => gateway.InternetGatewayId,
  summary: (gateway) => [gateway.Attachments?.[0]?.VpcId ?? 'detached'],
  describe: (query, InternetGatewayIds) =>
    ec2(DescribeInternetGatewaysCommand, { ...query, InternetGatewayIds }).map((out) =>
      page(out.InternetGateways, out.NextToken),
    ),
});

export const acls = new Kind<NetworkAcl>({
  noun: 'network ACL',
  path: '/vpc/network-acls',
  prefix: 'acl',
  idFilter: 'network-acl-id',
  id: (acl) => acl.NetworkAclId,
  summary: (acl) => [acl.IsDefault ? 'default' : undefined],
  describe: (query, NetworkAclIds) =>
    ec2(DescribeNetworkAclsCommand, { ...query, NetworkAclIds }).map((out) => page(out.NetworkAcls, out.NextToken)),
});

export const groups = new Kind<SecurityGroup>({
  noun: 'security group',
  path: '/ec2/security-groups',
  prefix: 'sg',
  idFilter: 'group-id',
  nameFilter: 'group-name',
  id: (group) => group.GroupId,
  name: (group) => group.GroupName,
  summary: (group) => [group.Description],
  describe: (query, GroupIds) =>
    ec2(DescribeSecurityGroupsCommand, { ...query, GroupIds }).map((out) => page(out.SecurityGroups, out.NextToken)),
});

export const interfaces = new Kind<NetworkInterface & { Tags?: Tag[] | undefined }>({
  noun: 'network interface',
  path: '/ec2/network-interfaces',
  prefix: 'eni',
  idFilter: 'network-interface-id',
  id: (nic) => nic.NetworkInterfaceId,
  summary: (nic) => [nic.PrivateIpAddress, nic.Attachment?.InstanceId],
  describe: (query, NetworkInterfaceIds) =>
    ec2(DescribeNetworkInterfacesCommand, { ...query, NetworkInterfaceIds }).map((out) =>
      page(
        out.NetworkInterfaces?.map((nic) => ({ ...nic, Tags: nic.TagSet })),
        out.NextToken,
      ),
    ),
});

export const addresses = new Kind<Address>({
  noun: 'Elastic IP address',
  path: '/ec2/addresses',
  prefix: 'eipalloc',
  idFilter: 'allocation-id',
  nameFilter: 'public-ip',
  id: (address) => address.AllocationId,
  name: (address) => address.PublicIp,
  summary: (address) => [address.InstanceId],
  // The action has no pages.
  describe: ({ Filters }, AllocationIds) =>
    ec2(DescribeAddressesCommand, { Filters, AllocationIds }).map((out) => page(out.Addresses)),
});

export const instances = new Kind<Instance>({
  noun: 'instance',
  path: '/ec2/instances',
  prefix: 'i',
  idFilter: 'instance-id',
  id: (instance) => instance.InstanceId,
  summary: (instance) => [instance.State?.Name, instance.PrivateIpAddress],
  describe: (query, InstanceIds) => describeInstances({ ...query, InstanceIds }),
});
