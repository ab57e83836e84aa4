import { DescribeAlarmsForMetricCommand, ListMetricsCommand } from '@aws-sdk/client-cloudwatch';
import SpaceBetween from '@cloudscape-design/components/space-between';
import { useSearch } from 'wouter/use-browser-location';
import { cloudwatch } from '../aws/cloudwatch';
import { SelectField } from '../parts/fields';
import { Load } from '../parts/load';
import { Page, Panel, Stack } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { useParameter } from '../parts/url';
import { putAlarm, statistics } from './alarm-form';
import { alarmColumns } from './alarms';
import { Chart, periodText, recentData, useRange } from './chart';
import { alarmURL, dimensionsOf, metricOf, metricURL } from './urls';

/** The server matches only whole names. A text without = is tried as a namespace, and then as the name of a metric. */
function listMetrics(filter: string, token = '') {
  const text = filter.trim() || undefined;
  const [, Name, Value] = text?.match(/^([^=]+)=(.*)$/) ?? [];
  const list = (by: 'Namespace' | 'MetricName') =>
    cloudwatch(ListMetricsCommand, {
      ...(Name ? { Dimensions: [{ Name, Value: Value || undefined }] } : { [by]: text }),
      NextToken: token.slice(by.length) || undefined,
    }).map((out) => ({ items: out.Metrics ?? [], next: out.NextToken && by + out.NextToken }));
  if (token.startsWith('MetricName')) return list('MetricName');
  return list('Namespace').chain('or by name', async (page, signal) =>
    page.items.length > 0 || token || Name || !text ? page : list('MetricName').run(signal),
  );
}

export function Metrics() {
  return (
    <ResourceTable
      page
      title="Metrics"
      description="The metrics that have had data in the last two weeks."
      filter="Find by namespace, name or Dimension=value"
      rows={listMetrics}
      id={(m) => metricURL(m)}
      href={(m) => metricURL(m)}
      columns={{ Name: (m) => m.MetricName, Namespace: (m) => m.Namespace, Dimensions: dimensionsOf }}
    />
  );
}

export function MetricPage() {
  const Metric = metricOf(new URLSearchParams(useSearch()));
  const [chosen, setStatistic] = useParameter('statistic');
  const Stat = chosen || 'Average';
  const { length, period, control } = useRange(Metric.Namespace === 'AWS/S3' ? 3600 : 60);
  const data = recentData([{ Id: 'm1', MetricStat: { Metric, Stat, Period: period } }], length, period);
  return (
    <Page
      title={Metric.MetricName}
      description={`${Metric.Namespace} ${dimensionsOf(Metric)}`}
      actions={[putAlarm(Metric, Stat)]}
    >
      <Panel title="Chart" description={`${Stat} over ${periodText(period)}`}>
        <Stack>
          <SpaceBetween direction="horizontal" size="l" alignItems="end">
            <SelectField label="Statistic" choices={statistics} value={Stat} onChange={setStatistic} />
            {control}
          </SpaceBetween>
          <Load call={data} refresh={30_000}>
            {(loaded) => <Chart {...loaded} title={Metric.MetricName} height={280} />}
          </Load>
        </Stack>
      </Panel>
      <ResourceTable
        title="Alarms"
        rows={cloudwatch(DescribeAlarmsForMetricCommand, Metric).map((out) => out.MetricAlarms ?? [])}
        id={(a) => a.AlarmName ?? ''}
        href={(a) => alarmURL(a.AlarmName)}
        columns={alarmColumns}
      />
    </Page>
  );
}
