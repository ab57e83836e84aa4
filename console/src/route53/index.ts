import { lazy } from '../parts/lazy';
import type { Section } from '../section';

export const route53: Section = {
  title: 'Route 53',
  views: [
    { path: '/route53/zones', label: 'Hosted zones', page: lazy(() => import('./zones'), 'Zones') },
    { path: '/route53/zones/:name', page: lazy(() => import('./zones'), 'Zone') },
    { path: '/route53/checks', label: 'Health checks', page: lazy(() => import('./checks'), 'Checks') },
  ],
};
