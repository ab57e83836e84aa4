import type { Search } from '../section';
import { acls, addresses, gateways, groups, interfaces, routeTables, subnets, vpcs } from './kinds';

export const search: Search = (text) => ({
  VPCs: vpcs.search(text),
  Subnets: subnets.search(text),
  'Route tables': routeTables.search(text),
  'Internet gateways': gateways.search(text),
  'Security groups': groups.search(text),
  'Network ACLs': acls.search(text),
  'Elastic IP addresses': addresses.search(text),
  'Network interfaces': interfaces.search(text),
});
