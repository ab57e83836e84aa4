import { lazy } from '../parts/lazy';
import type { Section } from '../section';

export const operator: Section = {
  title: 'Operator',
  views: [
    {
      path: '/operator/status',
      label: 'Status',
      needs: 'aureole:GetStatus',
      page: lazy(() => import('./status'), 'StatusPage'),
    },
    {
      path: '/operator/charts',
      label: 'Charts',
      needs: 'aureole:GetHistory',
      page: lazy(() => import('./charts'), 'Charts'),
    },
    {
      path: '/operator/nodes',
      label: 'Nodes',
      needs: 'aureole:GetCluster',
      page: lazy(() => import('./nodes'), 'Nodes'),
    },
    { path: '/operator/nodes/:name', page: lazy(() => import('./nodes'), 'NodePage') },
    {
      path: '/operator/hosts',
      label: 'Hosts',
      needs: 'aureole:GetCluster',
      page: lazy(() => import('./hosts'), 'Hosts'),
    },
    {
      path: '/operator/ceph',
      label: 'Ceph pools',
      needs: 'aureole:ListCephPools',
      page: lazy(() => import('./volumes'), 'CephPools'),
    },
    {
      path: '/operator/volumes',
      label: 'Unprotected volumes',
      needs: 'aureole:ListUnprotectedVolumes',
      page: lazy(() => import('./volumes'), 'UnprotectedVolumes'),
    },
    {
      path: '/operator/ring',
      label: 'Ring and devices',
      needs: 'aureole:GetRing',
      page: lazy(() => import('./ring'), 'RingPage'),
    },
    {
      path: '/operator/repair',
      label: 'Repair',
      needs: 'aureole:GetRing',
      page: lazy(() => import('./repair'), 'Repair'),
    },
    {
      path: '/operator/accounts',
      label: 'Accounts',
      needs: 'aureole:ListAccounts',
      page: lazy(() => import('./accounts'), 'Accounts'),
    },
    { path: '/operator/accounts/:id', page: lazy(() => import('./accounts'), 'AccountPage') },
    {
      path: '/operator/quotas',
      label: 'Bucket quotas',
      needs: 'aureole:GetQuotas',
      page: lazy(() => import('./quotas'), 'BucketQuotas'),
    },
    {
      path: '/operator/region',
      label: 'Paired region',
      needs: 'aureole:GetRegion',
      page: lazy(() => import('./region'), 'PairedRegion'),
    },
    {
      path: '/operator/migrations',
      label: 'Migrations',
      needs: 'aureole:ListMigrations',
      page: lazy(() => import('./migrations'), 'Migrations'),
    },
    { path: '/operator/migrations/:id', page: lazy(() => import('./migrations'), 'MigrationPage') },
  ],
  search: () => import('./search'),
};
