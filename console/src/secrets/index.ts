import { lazy } from '../parts/lazy';
import type { Section } from '../section';

export const secrets: Section = {
  title: 'Secrets Manager',
  views: [
    {
      path: '/secretsmanager/secrets',
      label: 'Secrets',
      needs: 'secretsmanager:ListSecrets',
      page: lazy(() => import('./secrets'), 'Secrets'),
    },
    { path: '/secretsmanager/secrets/:name', page: lazy(() => import('./secrets'), 'Secret') },
  ],
  search: () => import('./search'),
};
