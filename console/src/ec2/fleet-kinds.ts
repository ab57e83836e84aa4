import {
  DescribeFleetsCommand,
  DescribeSpotFleetRequestsCommand,
  DescribeSpotInstanceRequestsCommand,
  type FleetData,
  type SpotFleetRequestConfig,
  type SpotInstanceRequest,
} from '@aws-sdk/client-ec2';
import { ec2 } from '../aws/ec2';
import { page } from '../vpc/kinds';
import { Kind } from './kind';

export const spotRequests = new Kind<SpotInstanceRequest>({
  noun: 'Spot request',
  path: '/ec2/spot-requests',
  prefix: 'sir',
  idFilter: 'spot-instance-request-id',
  id: (request) => request.SpotInstanceRequestId,
  summary: (request) => [request.State],
  describe: (query, SpotInstanceRequestIds) =>
    ec2(DescribeSpotInstanceRequestsCommand, { ...query, SpotInstanceRequestIds }).map((out) =>
      page(out.SpotInstanceRequests, out.NextToken),
    ),
});

export const fleets = new Kind<FleetData>({
  noun: 'fleet',
  path: '/ec2/fleets',
  prefix: 'fleet',
  id: (fleet) => fleet.FleetId,
  summary: (fleet) => [fleet.FleetState],
  describe: (query, FleetIds) =>
    ec2(DescribeFleetsCommand, { ...query, FleetIds }).map((out) => page(out.Fleets, out.NextToken)),
});

export const spotFleets = new Kind<SpotFleetRequestConfig>({
  noun: 'Spot Fleet',
  path: '/ec2/spot-fleets',
  prefix: 'sfr',
  id: (fleet) => fleet.SpotFleetRequestId,
  summary: (fleet) => [fleet.SpotFleetRequestState],
  describe: (query, SpotFleetRequestIds) =>
    ec2(DescribeSpotFleetRequestsCommand, { ...query, SpotFleetRequestIds }).map((out) =>
      page(out.SpotFleetRequestConfigs, out.NextToken),
    ),
});
