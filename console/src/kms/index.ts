import { lazy } from '../parts/lazy';
import type { Section } from '../section';

export const kms: Section = {
  title: 'KMS',
  views: [
    { path: '/kms/keys', label: 'Keys', needs: 'kms:ListKeys', page: lazy(() => import('./keys'), 'Keys') },
    { path: '/kms/keys/:id', page: lazy(() => import('./key'), 'Key') },
  ],
  search: () => import('./search'),
};
