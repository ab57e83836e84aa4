import { lazy } from '../parts/lazy';
import type { Section } from '../section';

export const cloudwatch: Section = {
  title: 'CloudWatch',
  views: [
    {
      path: '/cloudwatch/dashboards',
      label: 'Dashboards',
      needs: 'cloudwatch:ListDashboards',
      page: lazy(() => import('./dashboards'), 'Dashboards'),
    },
    { path: '/cloudwatch/dashboards/details', page: lazy(() => import('./dashboards'), 'DashboardPage') },
    {
      path: '/cloudwatch/alarms',
      label: 'Alarms',
      needs: 'cloudwatch:DescribeAlarms arn:aws:cloudwatch:REGION:ACCOUNT:alarm:*',
      page: lazy(() => import('./alarms'), 'Alarms'),
    },
    { path: '/cloudwatch/alarms/details', page: lazy(() => import('./alarms'), 'AlarmPage') },
    {
      path: '/cloudwatch/metrics',
      label: 'Metrics',
      needs: 'cloudwatch:ListMetrics',
      page: lazy(() => import('./metrics'), 'Metrics'),
    },
    { path: '/cloudwatch/metrics/details', page: lazy(() => import('./metrics'), 'MetricPage') },
    {
      path: '/cloudwatch/log-groups',
      label: 'Log groups',
      needs: 'logs:DescribeLogGroups arn:aws:logs:REGION:ACCOUNT:log-group::log-stream:',
      page: lazy(() => import('./log-groups'), 'LogGroups'),
    },
    { path: '/cloudwatch/log-groups/:name', page: lazy(() => import('./log-groups'), 'LogGroupPage') },
  ],
  search: () => import('./search'),
};
