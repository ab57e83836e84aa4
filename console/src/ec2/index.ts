import { lazy } from '../parts/lazy';
import type { Section } from '../section';

export const ec2: Section = {
  title: 'EC2',
  views: [
    { path: '/ec2/key-pairs', label: 'Key pairs', page: lazy(() => import('./key-pairs'), 'KeyPairs') },
    { path: '/ec2/key-pairs/:id', page: lazy(() => import('./key-pairs'), 'KeyPair') },
  ],
};
