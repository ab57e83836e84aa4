import { lazy } from '../parts/lazy';
import type { Section } from '../section';

export const messaging: Section = {
  title: 'SQS and SNS',
  views: [
    {
      path: '/sqs/queues',
      label: 'Queues',
      needs: 'sqs:ListQueues arn:aws:sqs:REGION:ACCOUNT:',
      page: lazy(() => import('./queues'), 'Queues'),
    },
    { path: '/sqs/queues/:name', page: lazy(() => import('./queues'), 'Queue') },
    {
      path: '/sns/topics',
      label: 'Topics',
      needs: 'sns:ListTopics arn:aws:sns:REGION:ACCOUNT:*',
      page: lazy(() => import('./topics'), 'Topics'),
    },
    { path: '/sns/topics/:arn', page: lazy(() => import('./topics'), 'Topic') },
  ],
  search: () => import('./search'),
};
