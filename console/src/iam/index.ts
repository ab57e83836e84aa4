import { lazy } from '../parts/lazy';
import type { Section } from '../section';

export const iam: Section = {
  title: 'IAM',
  views: [
    { path: '/iam/users', label: 'Users', page: lazy(() => import('./users'), 'Users') },
    { path: '/iam/users/:name', page: lazy(() => import('./users'), 'User') },
    { path: '/iam/groups', label: 'Groups', page: lazy(() => import('./groups'), 'Groups') },
    { path: '/iam/groups/:name', page: lazy(() => import('./groups'), 'Group') },
    { path: '/iam/roles', label: 'Roles', page: lazy(() => import('./roles'), 'Roles') },
    { path: '/iam/roles/:name', page: lazy(() => import('./roles'), 'Role') },
    { path: '/iam/policies', label: 'Policies', page: lazy(() => import('./policies'), 'Policies') },
    { path: '/iam/policies/:name', page: lazy(() => import('./policies'), 'Policy') },
    { path: '/iam/providers', label: 'Identity providers', page: lazy(() => import('./providers'), 'Providers') },
    { path: '/iam/providers/:name', page: lazy(() => import('./providers'), 'Provider') },
    { path: '/iam/simulator', label: 'Policy simulator', page: lazy(() => import('./simulator'), 'Simulator') },
    { path: '/iam/why/:requestId', page: lazy(() => import('./why'), 'Why') },
    { path: '/iam/audit', label: 'Audit', page: lazy(() => import('./audit'), 'Audit') },
    { path: '/iam/audit/:id', page: lazy(() => import('./audit'), 'AuditEvent') },
    { path: '/iam/account', label: 'Account settings', page: lazy(() => import('./account'), 'Account') },
  ],
  search: () => import('./search'),
};
