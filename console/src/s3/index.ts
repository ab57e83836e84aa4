import { lazy } from '../parts/lazy';
import type { Section } from '../section';

export const s3: Section = {
  title: 'S3',
  views: [
    {
      path: '/s3/buckets',
      label: 'Buckets',
      needs: 's3:ListAllMyBuckets arn:aws:s3:::*',
      page: lazy(() => import('./buckets'), 'Buckets'),
    },
    { path: '/s3/buckets/:name', page: lazy(() => import('./bucket'), 'Bucket') },
    { path: '/s3/uploads', label: 'Uploads', page: lazy(() => import('./upload/progress'), 'Uploads') },
  ],
  search: () => import('./search'),
};
