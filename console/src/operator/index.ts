import { lazy } from '../parts/lazy';
import type { Section } from '../section';

export const operator: Section = {
  title: 'Operator',
  views: [
    { path: '/operator/status', label: 'Status', page: lazy(() => import('./status'), 'StatusPage') },
    { path: '/operator/charts', label: 'Charts', page: lazy(() => import('./charts'), 'Charts') },
    { path: '/operator/nodes', label: 'Nodes', page: lazy(() => import('./nodes'), 'Nodes') },
    { path: '/operator/nodes/:name', page: lazy(() => import('./nodes'), 'NodePage') },
    { path: '/operator/hosts', label: 'Hosts', page: lazy(() => import('./hosts'), 'Hosts') },
    { path: '/operator/ring', label: 'Ring and devices', page: lazy(() => import('./ring'), 'RingPage') },
    { path: '/operator/repair', label: 'Repair', page: lazy(() => import('./repair'), 'Repair') },
    { path: '/operator/accounts', label: 'Accounts', page: lazy(() => import('./accounts'), 'Accounts') },
    { path: '/operator/accounts/:id', page: lazy(() => import('./accounts'), 'AccountPage') },
    { path: '/operator/quotas', label: 'Bucket quotas', page: lazy(() => import('./quotas'), 'BucketQuotas') },
    { path: '/operator/region', label: 'Paired region', page: lazy(() => import('./region'), 'PairedRegion') },
    { path: '/operator/migrations', label: 'Migrations', page: lazy(() => import('./migrations'), 'Migrations') },
    { path: '/operator/migrations/:id', page: lazy(() => import('./migrations'), 'MigrationPage') },
  ],
  search: () => import('./search'),
};
