import { lazy } from '../parts/lazy';
import type { Section } from '../section';

export const route53: Section = {
  title: 'Route 53',
  views: [
    {
      path: '/route53/zones',
      label: 'Hosted zones',
      needs: 'route53:ListHostedZones',
      page: lazy(() => import('./zones'), 'Zones'),
    },
    { path: '/route53/zones/:name', page: lazy(() => import('./zones'), 'Zone') },
    {
      path: '/route53/checks',
      label: 'Health checks',
      needs: 'route53:ListHealthChecks',
      page: lazy(() => import('./checks'), 'Checks'),
    },
  ],
  search: () => import('./search'),
};
