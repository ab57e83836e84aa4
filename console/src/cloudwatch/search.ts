import { DescribeAlarmsCommand } from '@aws-sdk/client-cloudwatch';
import { cloudwatch } from '../aws/cloudwatch';
import type { Search } from '../section';
import { alarmURL } from './urls';

export const search: Search = (text) => ({
  Alarms: cloudwatch(DescribeAlarmsCommand, { AlarmNamePrefix: text.slice(0, 255), MaxRecords: 25 }).map((out) =>
    (out.MetricAlarms ?? []).map(({ AlarmName = '' }) => ({ id: AlarmName, href: alarmURL(AlarmName) })),
  ),
});
