import { lazy } from '../parts/lazy';
import type { Section } from '../section';

export const ssm: Section = {
  title: 'Parameter Store',
  views: [
    {
      path: '/ssm/parameters',
      label: 'Parameters',
      needs: 'ssm:DescribeParameters',
      page: lazy(() => import('./parameters'), 'Parameters'),
    },
    { path: '/ssm/parameters/:name', page: lazy(() => import('./parameters'), 'Parameter') },
  ],
  search: () => import('./search'),
};
