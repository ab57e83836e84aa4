import { DescribeLogGroupsCommand } from '@aws-sdk/client-cloudwatch-logs';
import { logs } from '../aws/logs';
import type { Search } from '../section';
import { describeAlarms, listDashboards } from './lists';
import { alarmURL, dashboardURL, logGroupURL } from './urls';

export const search: Search = (text) => ({
  Alarms: describeAlarms({ AlarmNamePrefix: text.slice(0, 255), MaxRecords: 25 }).map(({ items }) =>
    items.map(({ AlarmName = '' }) => ({ id: AlarmName, href: alarmURL(AlarmName) })),
  ),
  'Log groups': logs(DescribeLogGroupsCommand, { logGroupNamePattern: text, limit: 25 })
    .optional('InvalidParameterException', 'ValidationException') // for characters that no name may have
    .map((out) => (out?.logGroups ?? []).map(({ logGroupName: id = '' }) => ({ id, href: logGroupURL(id) }))),
  Dashboards: listDashboards(text.slice(0, 255)).map(({ items }) =>
    items.map(({ DashboardName = '' }) => ({ id: DashboardName, href: dashboardURL(DashboardName) })),
  ),
});
