import type { Search } from '../section';
import { acls, addresses, gateways, groups, interfaces, routeTables, subnets, vpcs } from './kinds';

export const search: Search = (text) => ({
  ...vpcs.search('VPCs', text),
  ...subnets.search('Subnets', text),
  ...routeTables.search('Route tables', text),
  ...gateways.search('Internet gateways', text),
  ...groups.search('Security groups', text),
  ...acls.search('Network ACLs', text),
  ...addresses.search('Elastic IP addresses', text),
  ...interfaces.search('Network interfaces', text),
});
