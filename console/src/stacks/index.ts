import { lazy } from '../parts/lazy';
import type { Section } from '../section';

export const stacks: Section = {
  title: 'CloudFormation',
  views: [
    {
      path: '/cloudformation/stacks',
      label: 'Stacks',
      needs: 'cloudformation:ListStacks',
      page: lazy(() => import('./stacks'), 'Stacks'),
    },
    { path: '/cloudformation/stacks/:id', page: lazy(() => import('./stacks'), 'StackPage') },
    { path: '/cloudformation/change-sets/:id', page: lazy(() => import('./change-sets'), 'ChangeSet') },
    {
      path: '/cloudformation/exports',
      label: 'Exports',
      needs: 'cloudformation:ListExports',
      page: lazy(() => import('./stacks'), 'Exports'),
    },
  ],
  search: () => import('./search'),
};
