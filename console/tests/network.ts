import * as sdk from '@aws-sdk/client-ec2';
import type { Server } from './server';

const name = (ResourceType: sdk.ResourceType, Value: string) => [{ ResourceType, Tags: [{ Key: 'Name', Value }] }];

export const often = { minDelay: 0.1, maxDelay: 0.2, maxWaitTime: 60 };

/** Creates networks and instances for a flow, by the SDK. */
export class Network {
  readonly ec2: sdk.EC2;

  constructor(server: Server, keys = server.root) {
    this.ec2 = new sdk.EC2(server.config(keys));
  }

  async vpc(label: string, CidrBlock = '10.0.0.0/16') {
    return (await this.ec2.createVpc({ CidrBlock, TagSpecifications: name('vpc', label) })).Vpc?.VpcId ?? '';
  }

  async gateway(VpcId: string, label: string) {
    const out = await this.ec2.createInternetGateway({ TagSpecifications: name('internet-gateway', label) });
    const InternetGatewayId = out.InternetGateway?.InternetGatewayId ?? '';
    await this.ec2.attachInternetGateway({ VpcId, InternetGatewayId });
    return InternetGatewayId;
  }

  /** Creates a public NAT gateway, and waits until it is available. */
  async natGateway(SubnetId: string, label: string) {
    const { AllocationId } = await this.ec2.allocateAddress();
    const out = await this.ec2.createNatGateway({
      SubnetId,
      AllocationId,
      TagSpecifications: name('natgateway', label),
    });
    const id = out.NatGateway?.NatGatewayId ?? '';
    await sdk.waitUntilNatGatewayAvailable({ client: this.ec2, ...often }, { NatGatewayIds: [id] });
    return id;
  }

  async egressGateway(VpcId: string, label: string) {
    const out = await this.ec2.createEgressOnlyInternetGateway({
      VpcId,
      TagSpecifications: name('egress-only-internet-gateway', label),
    });
    return out.EgressOnlyInternetGateway?.EgressOnlyInternetGatewayId ?? '';
  }

  async peering(VpcId: string, PeerVpcId: string, label: string) {
    const out = await this.ec2.createVpcPeeringConnection({
      VpcId,
      PeerVpcId,
      TagSpecifications: name('vpc-peering-connection', label),
    });
    const VpcPeeringConnectionId = out.VpcPeeringConnection?.VpcPeeringConnectionId ?? '';
    await this.ec2.acceptVpcPeeringConnection({ VpcPeeringConnectionId });
    return VpcPeeringConnectionId;
  }

  async endpoint(VpcId: string, label: string, RouteTableIds?: string[]) {
    const out = await this.ec2.createVpcEndpoint({
      VpcId,
      RouteTableIds,
      ServiceName: 'com.amazonaws.us-east-1.s3',
      TagSpecifications: name('vpc-endpoint', label),
    });
    return out.VpcEndpoint?.VpcEndpointId ?? '';
  }

  /** Returns the routes of a table other than the local ones. */
  async routes(table: string) {
    const { RouteTables } = await this.ec2.describeRouteTables({ RouteTableIds: [table] });
    return RouteTables?.[0]?.Routes?.filter((route) => route.GatewayId !== 'local');
  }

  async table(VpcId: string, label: string, GatewayId?: string) {
    const out = await this.ec2.createRouteTable({ VpcId, TagSpecifications: name('route-table', label) });
    const RouteTableId = out.RouteTable?.RouteTableId ?? '';
    if (GatewayId) await this.ec2.createRoute({ RouteTableId, GatewayId, DestinationCidrBlock: '0.0.0.0/0' });
    return RouteTableId;
  }

  async subnet(VpcId: string, label: string, CidrBlock: string, zone = 'a', RouteTableId?: string) {
    const input = { VpcId, CidrBlock, AvailabilityZone: `us-east-1${zone}`, TagSpecifications: name('subnet', label) };
    const SubnetId = (await this.ec2.createSubnet(input)).Subnet?.SubnetId ?? '';
    if (RouteTableId) await this.ec2.associateRouteTable({ SubnetId, RouteTableId });
    return SubnetId;
  }

  /** Creates the VPC "shop" with the public subnets "shop-a" and "shop-b", which are in two zones. */
  async twoZones() {
    const VpcId = await this.vpc('shop');
    const table = await this.table(VpcId, 'public', await this.gateway(VpcId, 'gateway'));
    const a = await this.subnet(VpcId, 'shop-a', '10.0.1.0/24', 'a', table);
    const b = await this.subnet(VpcId, 'shop-b', '10.0.2.0/24', 'b', table);
    return { VpcId, a, b };
  }

  async image() {
    const { Images } = await this.ec2.describeImages({ Filters: [{ Name: 'name', Values: ['aureole-simulated'] }] });
    return Images?.[0]?.ImageId;
  }

  /** Launches instances of the simulated image, and returns the ID of the first. */
  async instance(label: string, more: Partial<sdk.RunInstancesRequest> = {}) {
    const { Instances } = await this.ec2.runInstances({
      ImageId: await this.image(),
      InstanceType: 't3.nano',
      MinCount: 1,
      MaxCount: 1,
      TagSpecifications: name('instance', label),
      ...more,
    });
    return Instances?.[0]?.InstanceId ?? '';
  }

  async waitUntilRunning(...InstanceIds: string[]) {
    await sdk.waitUntilInstanceRunning({ client: this.ec2, ...often }, { InstanceIds });
  }
}
