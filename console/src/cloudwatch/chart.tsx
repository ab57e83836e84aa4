import { GetMetricDataCommand, type MetricDataQuery, type MetricDataResult } from '@aws-sdk/client-cloudwatch';
import Box from '@cloudscape-design/components/box';
import LineChart from '@cloudscape-design/components/line-chart';
import Link from '@cloudscape-design/components/link';
import SegmentedControl from '@cloudscape-design/components/segmented-control';
import * as tokens from '@cloudscape-design/design-tokens';
import { Call } from '../aws/call';
import { aws } from '../aws/cli';
import { cloudwatch } from '../aws/cloudwatch';
import { bytes } from '../parts/format';
import { Load } from '../parts/load';
import { Panel, Stack } from '../parts/page';
import { useParameter } from '../parts/url';
import type { ChartSpec, MonitoringProps } from './monitoring';
import { segments } from './segments';
import { metricURL } from './urls';

/** In seconds. The period keeps a chart to a few hundred points. */
const ranges = [
  { id: '1h', text: '1 hour', length: 3600, period: 60 },
  { id: '6h', text: '6 hours', length: 6 * 3600, period: 300 },
  { id: '1d', text: '1 day', length: 86400, period: 300 },
  { id: '2w', text: '2 weeks', length: 14 * 86400, period: 3600 },
] as const;

/** Returns the range of time that the URL names, and the control that changes it. `period` is that of the data. */
export function useRange(period: number) {
  const [id, setId] = useParameter('range');
  const range = ranges.find((r) => r.id === id) ?? ranges.find((r) => r.length >= 12 * period) ?? ranges[3];
  const control = (
    <SegmentedControl
      label="Time range"
      options={ranges}
      selectedId={range.id}
      onChange={(e) => setId(e.detail.selectedId)}
    />
  );
  return { length: range.length, period: Math.max(period, range.period), control };
}

/** Returns a call that reads the last `length` seconds whenever it is sent. */
export function recentData(MetricDataQueries: MetricDataQuery[], length: number, period: number) {
  const send = async (signal: AbortSignal) => {
    const EndTime = new Date();
    const StartTime = new Date(Math.floor((+EndTime / 1000 - length) / period) * period * 1000);
    const out = await cloudwatch(GetMetricDataCommand, { MetricDataQueries, StartTime, EndTime }).run(signal);
    // A dashboard's query can have a longer period than its widget. Its datapoints must not look like gaps.
    const longest = Math.max(period, ...MetricDataQueries.map((q) => q.MetricStat?.Period ?? q.Period ?? 0));
    return { results: out.MetricDataResults ?? [], domain: [StartTime, EndTime], period: longest };
  };
  return Call.of(`${aws} cloudwatch get-metric-data`, send, `metrics ${length} ${JSON.stringify(MetricDataQueries)}`);
}

const number = new Intl.NumberFormat(undefined, { notation: 'compact', maximumSignificantDigits: 4 });
const clock = new Intl.DateTimeFormat(undefined, { timeStyle: 'short' });
const date = new Intl.DateTimeFormat(undefined, { month: 'short', day: 'numeric' });

function format(value: number, unit: ChartSpec['unit']) {
  if (unit === 'Bytes') return bytes(value) ?? '';
  if (unit === 'Milliseconds') return `${number.format(value)} ms`;
  if (unit === 'Seconds' && value < 1) return `${number.format(value * 1000)} ms`;
  return number.format(value) + (unit === 'Percent' ? ' %' : unit === 'Seconds' ? ' s' : '');
}

interface ChartProps {
  title: string;
  results: MetricDataResult[];
  domain: Date[];
  period: number;
  unit?: ChartSpec['unit'];
  threshold?: number | undefined;
  height?: number;
}

const palette = [
  tokens.colorChartsPaletteCategorical1,
  tokens.colorChartsPaletteCategorical2,
  tokens.colorChartsPaletteCategorical3,
  tokens.colorChartsPaletteCategorical4,
  tokens.colorChartsPaletteCategorical5,
  tokens.colorChartsPaletteCategorical6,
  tokens.colorChartsPaletteCategorical7,
  tokens.colorChartsPaletteCategorical8,
  tokens.colorChartsPaletteCategorical9,
  tokens.colorChartsPaletteCategorical10,
];

const Legend = ({ of }: { of: { title: string; color: string | undefined }[] }) => (
  <ul aria-label="Legend" className="legend">
    {of.map(({ title, color }) => (
      <li key={`${title} ${color}`}>
        <span style={{ background: color }} />
        {title}
      </li>
    ))}
  </ul>
);

/**
 * Draws the results of recentData as lines, with gaps where there is no data. LineChart cannot interrupt a line, so
 * each segment is a series. Its own legend would list every segment.
 */
export function Chart({ title, results, domain, period, unit, threshold, height = 160 }: ChartProps) {
  const valueFormatter = (value: number) => format(value, unit);
  const [start = 0, end = 0] = domain.map(Number);
  const metrics = results.map(({ Label = '', Timestamps = [], Values = [] }, index) => ({
    title: Label,
    color: palette[index % palette.length],
    points: Timestamps.map((x, i) => ({ x, y: Values[i] ?? 0 })).reverse(),
  }));
  const lines = metrics.flatMap(({ points, ...metric }) =>
    segments(points, period, end).map((data) => ({ ...metric, type: 'line' as const, data, valueFormatter })),
  );
  const limits = threshold === undefined ? [] : [threshold];
  const values = results.flatMap((result) => result.Values ?? []);
  const extreme = (pick: typeof Math.max) => 1.1 * values.concat(limits).reduce((a, b) => pick(a, b), 0);
  const thresholds = limits.map((y) => ({
    type: 'threshold' as const,
    title: 'Threshold',
    y,
    color: tokens.colorChartsThresholdNegative,
  }));
  return (
    <div className="chart">
      <LineChart
        ariaLabel={title}
        series={values.length > 0 ? [...lines, ...thresholds] : []}
        height={height}
        hideFilter
        hideLegend
        xScaleType="time"
        xDomain={domain}
        yDomain={[extreme(Math.min), extreme(Math.max) || 1]}
        xTickFormatter={(at) => (end - start > 2 * 86400_000 ? `${date.format(at)}\n` : '') + clock.format(at)}
        yTickFormatter={valueFormatter}
        i18nStrings={{
          legendAriaLabel: 'Legend',
          detailPopoverDismissAriaLabel: 'Close',
          chartAriaRoleDescription: 'line chart',
        }}
        empty={<Box color="text-body-secondary">No data in this time range.</Box>}
      />
      {values.length > 0 && metrics.length + limits.length > 1 && <Legend of={[...metrics, ...thresholds]} />}
    </div>
  );
}

export const periodText = (seconds: number) =>
  seconds % 3600 === 0 ? `${seconds / 3600} h` : seconds % 60 === 0 ? `${seconds / 60} min` : `${seconds} s`;

const orPresent =
  ({ present }: ChartSpec, { domain, period }: Pick<ChartProps, 'domain' | 'period'>) =>
  (result: MetricDataResult): MetricDataResult =>
    present === undefined || result.Values?.length
      ? result
      : { ...result, Values: [present], Timestamps: [new Date(Number(domain[1]) - period * 1000)] };

/** See Monitoring, which loads this module when it is first shown. */
export function Charts({
  namespace,
  dimensions,
  charts,
  period: dataPeriod = 60,
  description,
  actions,
}: MonitoringProps) {
  const { length, period, control } = useRange(dataPeriod);
  const metricOf = (chart: ChartSpec, MetricName: string) => ({
    Namespace: chart.namespace ?? namespace,
    MetricName,
    Dimensions: Object.entries({ ...dimensions, ...chart.dimensions }).map(([Name, Value]) => ({ Name, Value })),
  });
  const queries = charts.flatMap((chart, c) =>
    chart.metrics.map((name, m) => ({
      Id: `c${c}_${m}`,
      MetricStat: { Metric: metricOf(chart, name), Period: period, Stat: chart.statistic },
    })),
  );
  return (
    <Panel title="Monitoring" description={description} actions={actions}>
      <Stack>
        {control}
        <Load call={recentData(queries, length, period)} refresh={30_000}>
          {({ results, ...range }) => (
            <div
              style={{
                display: 'grid',
                gap: 28,
                gridTemplateColumns: 'repeat(auto-fit, minmax(min(100%, 400px), 1fr))',
              }}
            >
              {charts.map((chart, c) => (
                <section key={chart.title} aria-label={chart.title} style={{ minWidth: 0 }}>
                  <Box variant="h3" padding="n">
                    <Link fontSize="heading-s" href={metricURL(metricOf(chart, chart.metrics[0]), chart.statistic)}>
                      {chart.title}
                    </Link>
                  </Box>
                  <Box variant="small" display="block" padding={{ bottom: 's' }}>
                    {chart.statistic} over {periodText(period)}
                  </Box>
                  <Chart
                    {...range}
                    title={chart.title}
                    unit={chart.unit}
                    results={results.filter((r) => r.Id?.startsWith(`c${c}_`)).map(orPresent(chart, range))}
                  />
                </section>
              ))}
            </div>
          )}
        </Load>
      </Stack>
    </Panel>
  );
}
