import {
  type Address,
  DescribeAddressesCommand,
  DescribeAvailabilityZonesCommand,
  DescribeDhcpOptionsCommand,
  DescribeEgressOnlyInternetGatewaysCommand,
  DescribeFlowLogsCommand,
  DescribeInternetGatewaysCommand,
  DescribeManagedPrefixListsCommand,
  DescribeNatGatewaysCommand,
  DescribeNetworkAclsCommand,
  DescribeNetworkInsightsPathsCommand,
  DescribeNetworkInterfacesCommand,
  DescribeRouteTablesCommand,
  DescribeSecurityGroupsCommand,
  DescribeSubnetsCommand,
  DescribeVpcEndpointsCommand,
  DescribeVpcPeeringConnectionsCommand,
  DescribeVpcsCommand,
  type DhcpOptions,
  type EgressOnlyInternetGateway,
  type FlowLog,
  type Instance,
  type InternetGateway,
  type ManagedPrefixList,
  type NatGateway,
  type NetworkAcl,
  type NetworkInsightsPath,
  type NetworkInterface,
  type RouteTable,
  type SecurityGroup,
  type Subnet,
  type Tag,
  type Vpc,
  type VpcEndpoint,
  type VpcPeeringConnection,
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

export const natGateways = new Kind<NatGateway>({
  noun: 'NAT gateway',
  path: '/vpc/nat-gateways',
  prefix: 'nat',
  idFilter: 'nat-gateway-id',
  id: (gateway) => gateway.NatGatewayId,
  summary: (gateway) => [gateway.ConnectivityType, gateway.SubnetId],
  describe: ({ Filters: Filter, ...query }, NatGatewayIds) =>
    ec2(DescribeNatGatewaysCommand, { ...query, Filter, NatGatewayIds }).map((out) =>
      page(out.NatGateways, out.NextToken),
    ),
});

/** The filter for the NAT gateways of a VPC that are not deleted. */
export const liveIn = (vpc: string) => ({ 'vpc-id': vpc, state: ['pending', 'available'] });

export const egressGateways = new Kind<EgressOnlyInternetGateway>({
  noun: 'egress-only gateway',
  path: '/vpc/egress-only-gateways',
  prefix: 'eigw',
  id: (gateway) => gateway.EgressOnlyInternetGatewayId,
  summary: (gateway) => [gateway.Attachments?.[0]?.VpcId],
  describe: (query, EgressOnlyInternetGatewayIds) =>
    ec2(DescribeEgressOnlyInternetGatewaysCommand, { ...query, EgressOnlyInternetGatewayIds }).map((out) =>
      page(out.EgressOnlyInternetGateways, out.NextToken),
    ),
});

export const egressGatewaysOf = (vpc: string) =>
  egressGateways.all().map((all) => all.filter((gateway) => gateway.Attachments?.[0]?.VpcId === vpc));

export const peerings = new Kind<VpcPeeringConnection>({
  noun: 'peering connection',
  path: '/vpc/peerings',
  prefix: 'pcx',
  idFilter: 'vpc-peering-connection-id',
  id: (peering) => peering.VpcPeeringConnectionId,
  summary: (peering) => [peering.RequesterVpcInfo?.VpcId, peering.AccepterVpcInfo?.VpcId],
  describe: (query, VpcPeeringConnectionIds) =>
    ec2(DescribeVpcPeeringConnectionsCommand, { ...query, VpcPeeringConnectionIds }).map((out) =>
      page(out.VpcPeeringConnections, out.NextToken),
    ),
});

/** Finds the peering connections that have a VPC on either side, and have not ended. */
export const peeringsOf = (vpc: string) =>
  peerings
    .all({ 'status-code': ['pending-acceptance', 'active'] })
    .map((all) => all.filter((p) => p.RequesterVpcInfo?.VpcId === vpc || p.AccepterVpcInfo?.VpcId === vpc));

export const endpoints = new Kind<VpcEndpoint>({
  noun: 'endpoint',
  path: '/vpc/endpoints',
  prefix: 'vpce',
  idFilter: 'vpc-endpoint-id',
  id: (endpoint) => endpoint.VpcEndpointId,
  summary: (endpoint) => [endpoint.ServiceName, endpoint.VpcId],
  describe: (query, VpcEndpointIds) =>
    ec2(DescribeVpcEndpointsCommand, { ...query, VpcEndpointIds }).map((out) => page(out.VpcEndpoints, out.NextToken)),
});

export const prefixLists = new Kind<ManagedPrefixList>({
  noun: 'prefix list',
  path: '/vpc/prefix-lists',
  prefix: 'pl',
  idFilter: 'prefix-list-id',
  id: (list) => list.PrefixListId,
  nameFilter: 'prefix-list-name',
  name: (list) => list.PrefixListName,
  summary: (list) => [list.AddressFamily],
  describe: (query, PrefixListIds) =>
    ec2(DescribeManagedPrefixListsCommand, { ...query, PrefixListIds }).map((out) =>
      page(out.PrefixLists, out.NextToken),
    ),
});

export const dhcpOption = (set: DhcpOptions, key: string) =>
  set.DhcpConfigurations?.find((option) => option.Key === key)
    ?.Values?.map((v) => v.Value)
    .join(', ');

export const dhcpSets = new Kind<DhcpOptions>({
  noun: 'DHCP option set',
  path: '/vpc/dhcp-options',
  prefix: 'dopt',
  idFilter: 'dhcp-options-id',
  id: (set) => set.DhcpOptionsId,
  summary: (set) => [dhcpOption(set, 'domain-name'), dhcpOption(set, 'domain-name-servers')],
  describe: (query, DhcpOptionsIds) =>
    ec2(DescribeDhcpOptionsCommand, { ...query, DhcpOptionsIds }).map((out) => page(out.DhcpOptions, out.NextToken)),
});

export const flowLogs = new Kind<FlowLog>({
  noun: 'flow log',
  path: '/vpc/flow-logs',
  prefix: 'fl',
  idFilter: 'flow-log-id',
  id: (log) => log.FlowLogId,
  summary: (log) => [log.ResourceId],
  describe: ({ Filters: Filter, ...query }, FlowLogIds) =>
    ec2(DescribeFlowLogsCommand, { ...query, Filter, FlowLogIds }).map((out) => page(out.FlowLogs, out.NextToken)),
});

export const paths = new Kind<NetworkInsightsPath>({
  noun: 'path',
  path: '/vpc/reachability',
  prefix: 'nip',
  id: (path) => path.NetworkInsightsPathId,
  summary: (path) => [path.Source, path.Destination],
  describe: (query, NetworkInsightsPathIds) =>
    ec2(DescribeNetworkInsightsPathsCommand, { ...query, NetworkInsightsPathIds }).map((out) =>
      page(out.NetworkInsightsPaths, out.NextToken),
    ),
});

const kinds = [
  vpcs,
  subnets,
  routeTables,
  gateways,
  acls,
  groups,
  interfaces,
  instances,
  natGateways,
  egressGateways,
  peerings,
  endpoints,
  prefixLists,
  dhcpSets,
];

export const kindOf = (id: string | undefined) => kinds.find((kind) => kind.hasId(id));

/** Returns a link for the ID of any part of a network, and other text unchanged. */
export const linkTo = (id: string | undefined) => kindOf(id)?.link(id) ?? id;
