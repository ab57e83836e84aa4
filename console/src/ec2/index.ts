import { lazy } from '../parts/lazy';
import type { Section } from '../section';

export const ec2: Section = {
  title: 'EC2',
  views: [
    {
      path: '/ec2/instances',
      label: 'Instances',
      needs: 'ec2:DescribeInstances',
      page: lazy(() => import('./instances'), 'Instances'),
    },
    { path: '/ec2/instances/:id', page: lazy(() => import('./instance'), 'InstancePage') },
    { path: '/ec2/launch', page: lazy(() => import('./launch'), 'Launch') },
    {
      path: '/ec2/launch-templates',
      label: 'Launch templates',
      needs: 'ec2:DescribeLaunchTemplates',
      page: lazy(() => import('./templates'), 'Templates'),
    },
    { path: '/ec2/launch-templates/:id', page: lazy(() => import('./templates'), 'Template') },
    {
      path: '/ec2/spot-requests',
      label: 'Spot requests',
      needs: 'ec2:DescribeSpotInstanceRequests',
      page: lazy(() => import('./spot-requests'), 'SpotRequests'),
    },
    { path: '/ec2/spot-requests/:id', page: lazy(() => import('./spot-requests'), 'SpotRequestPage') },
    {
      path: '/ec2/fleets',
      label: 'Fleets',
      needs: 'ec2:DescribeFleets',
      page: lazy(() => import('./fleets'), 'Fleets'),
    },
    { path: '/ec2/fleets/:id', page: lazy(() => import('./fleets'), 'FleetPage') },
    {
      path: '/ec2/spot-fleets',
      label: 'Spot Fleets',
      needs: 'ec2:DescribeSpotFleetRequests',
      page: lazy(() => import('./spot-fleets'), 'SpotFleets'),
    },
    { path: '/ec2/spot-fleets/:id', page: lazy(() => import('./spot-fleets'), 'SpotFleetPage') },
    {
      path: '/ec2/reservations',
      label: 'Capacity reservations',
      needs: 'ec2:DescribeCapacityReservations',
      page: lazy(() => import('./reservations'), 'Reservations'),
    },
    {
      path: '/ec2/key-pairs',
      label: 'Key pairs',
      needs: 'ec2:DescribeKeyPairs',
      page: lazy(() => import('./key-pairs'), 'KeyPairs'),
    },
    { path: '/ec2/key-pairs/:id', page: lazy(() => import('./key-pairs'), 'KeyPair') },
  ],
  search: () => import('./search'),
};
