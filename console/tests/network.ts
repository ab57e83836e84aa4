import * as sdk from '@aws-sdk/client-ec2';
import type { Server } from './server';

const name = (ResourceType: sdk.ResourceType, Value: string) => [{ ResourceType, Tags: [{ Key: 'Name', Value }] }];

/** Creates networks and instances for a flow, by the SDK. */
export class Network {
  readonly ec2: sdk.EC2;

  constructor(server: Server) {
    this.ec2 = new sdk.EC2(server.config());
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

  /** Launches instances of the simulated image, and returns the ID of the first. */
  async instance(label: string, more: Partial<sdk.RunInstancesRequest> = {}) {
    const { Images } = await this.ec2.describeImages({ Filters: [{ Name: 'name', Values: ['aureole-simulated'] }] });
    const { Instances } = await this.ec2.runInstances({
      ImageId: Images?.[0]?.ImageId,
      InstanceType: 't3.nano',
      MinCount: 1,
      MaxCount: 1,
      TagSpecifications: name('instance', label),
      ...more,
    });
    return Instances?.[0]?.InstanceId ?? '';
  }

  async waitUntilRunning(...InstanceIds: string[]) {
    const often = { client: this.ec2, minDelay: 0.1, maxDelay: 0.2, maxWaitTime: 60 };
    await sdk.waitUntilInstanceRunning(often, { InstanceIds });
  }
}
