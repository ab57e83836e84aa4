import { lazy } from '../parts/lazy';
import type { Section } from '../section';

export const autoscaling: Section = {
  title: 'Auto Scaling',
  views: [
    {
      path: '/autoscaling/groups',
      label: 'Auto Scaling groups',
      needs: 'autoscaling:DescribeAutoScalingGroups',
      page: lazy(() => import('./groups'), 'Groups'),
    },
    { path: '/autoscaling/groups/:name', page: lazy(() => import('./group'), 'GroupPage') },
    {
      path: '/autoscaling/configurations',
      label: 'Launch configurations',
      needs: 'autoscaling:DescribeLaunchConfigurations',
      page: lazy(() => import('./configurations'), 'Configurations'),
    },
    { path: '/autoscaling/configurations/:name', page: lazy(() => import('./configurations'), 'ConfigurationPage') },
  ],
  search: () => import('./search'),
};
