import { lazy } from '../parts/lazy';
import type { Section } from '../section';

export const vpc: Section = {
  title: 'VPC',
  views: [
    { path: '/vpc/vpcs', label: 'VPCs', page: lazy(() => import('./vpcs'), 'Vpcs') },
    { path: '/vpc/vpcs/:id', page: lazy(() => import('./vpcs'), 'VpcPage') },
    { path: '/vpc/subnets', label: 'Subnets', page: lazy(() => import('./subnets'), 'Subnets') },
    { path: '/vpc/subnets/:id', page: lazy(() => import('./subnets'), 'SubnetPage') },
    { path: '/vpc/route-tables', label: 'Route tables', page: lazy(() => import('./route-tables'), 'RouteTables') },
    { path: '/vpc/route-tables/:id', page: lazy(() => import('./route-tables'), 'RouteTablePage') },
    { path: '/vpc/internet-gateways', label: 'Internet gateways', page: lazy(() => import('./gateways'), 'Gateways') },
    { path: '/vpc/internet-gateways/:id', page: lazy(() => import('./gateways'), 'GatewayPage') },
    { path: '/ec2/security-groups', label: 'Security groups', page: lazy(() => import('./groups'), 'Groups') },
    { path: '/ec2/security-groups/:id', page: lazy(() => import('./groups'), 'GroupPage') },
    { path: '/vpc/network-acls', label: 'Network ACLs', page: lazy(() => import('./acls'), 'Acls') },
    { path: '/vpc/network-acls/:id', page: lazy(() => import('./acls'), 'AclPage') },
    { path: '/ec2/addresses', label: 'Elastic IP addresses', page: lazy(() => import('./addresses'), 'Addresses') },
    { path: '/ec2/addresses/:id', page: lazy(() => import('./addresses'), 'AddressPage') },
    {
      path: '/ec2/network-interfaces',
      label: 'Network interfaces',
      page: lazy(() => import('./interfaces'), 'Interfaces'),
    },
    { path: '/ec2/network-interfaces/:id', page: lazy(() => import('./interfaces'), 'InterfacePage') },
  ],
  search: () => import('./search'),
};
