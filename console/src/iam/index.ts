import { lazy } from '../parts/lazy';
import type { Section } from '../section';

export const iam: Section = {
  title: 'IAM',
  views: [
    {
      path: '/iam/users',
      label: 'Users',
      needs: 'iam:ListUsers arn:aws:iam::ACCOUNT:user/',
      page: lazy(() => import('./users'), 'Users'),
    },
    { path: '/iam/users/:name', page: lazy(() => import('./users'), 'User') },
    {
      path: '/iam/groups',
      label: 'Groups',
      needs: 'iam:ListGroups arn:aws:iam::ACCOUNT:group/',
      page: lazy(() => import('./groups'), 'Groups'),
    },
    { path: '/iam/groups/:name', page: lazy(() => import('./groups'), 'Group') },
    {
      path: '/iam/roles',
      label: 'Roles',
      needs: 'iam:ListRoles arn:aws:iam::ACCOUNT:role/',
      page: lazy(() => import('./roles'), 'Roles'),
    },
    { path: '/iam/roles/:name', page: lazy(() => import('./roles'), 'Role') },
    {
      path: '/iam/policies',
      label: 'Policies',
      needs: 'iam:ListPolicies arn:aws:iam::ACCOUNT:policy/',
      page: lazy(() => import('./policies'), 'Policies'),
    },
    { path: '/iam/policies/:name', page: lazy(() => import('./policies'), 'Policy') },
    {
      path: '/iam/providers',
      label: 'Identity providers',
      needs: 'iam:ListOpenIDConnectProviders arn:aws:iam::ACCOUNT:oidc-provider/',
      page: lazy(() => import('./providers'), 'Providers'),
    },
    { path: '/iam/providers/:name', page: lazy(() => import('./providers'), 'Provider') },
    { path: '/iam/simulator', label: 'Policy simulator', page: lazy(() => import('./simulator'), 'Simulator') },
    { path: '/iam/why/:requestId', page: lazy(() => import('./why'), 'Why') },
    {
      path: '/iam/audit',
      label: 'Audit log',
      needs: 'cloudtrail:LookupEvents',
      page: lazy(() => import('./audit'), 'Audit'),
    },
    { path: '/iam/audit/:id', page: lazy(() => import('./audit'), 'AuditEvent') },
    {
      path: '/iam/account',
      label: 'Account settings',
      needs: 'iam:ListAccountAliases',
      page: lazy(() => import('./account'), 'Account'),
    },
  ],
  search: () => import('./search'),
};
