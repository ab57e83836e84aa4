import { lazy } from '../parts/lazy';
import type { Section } from '../section';

export const cloudwatch: Section = {
  title: 'CloudWatch',
  views: [
    { path: '/cloudwatch/dashboards', label: 'Dashboards', page: lazy(() => import('./dashboards'), 'Dashboards') },
    { path: '/cloudwatch/dashboards/details', page: lazy(() => import('./dashboards'), 'DashboardPage') },
    { path: '/cloudwatch/alarms', label: 'Alarms', page: lazy(() => import('./alarms'), 'Alarms') },
    { path: '/cloudwatch/alarms/details', page: lazy(() => import('./alarms'), 'AlarmPage') },
    { path: '/cloudwatch/metrics', label: 'Metrics', page: lazy(() => import('./metrics'), 'Metrics') },
    { path: '/cloudwatch/metrics/details', page: lazy(() => import('./metrics'), 'MetricPage') },
    { path: '/cloudwatch/log-groups', label: 'Log groups', page: lazy(() => import('./log-groups'), 'LogGroups') },
    { path: '/cloudwatch/log-groups/:name', page: lazy(() => import('./log-groups'), 'LogGroupPage') },
  ],
  search: () => import('./search'),
};
