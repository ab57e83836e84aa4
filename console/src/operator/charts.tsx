import Box from '@cloudscape-design/components/box';
import SegmentedControl from '@cloudscape-design/components/segmented-control';
import StatusIndicator from '@cloudscape-design/components/status-indicator';
import { useState } from 'react';
import { admin } from '../aws/admin';
import { Call } from '../aws/call';
import { Chart, useRange } from '../cloudwatch/chart';
import type { ChartSpec } from '../cloudwatch/monitoring';
import { MultiselectField } from '../parts/fields';
import { bytes } from '../parts/format';
import { Load } from '../parts/load';
import { Page, PageTabs, Panel, Properties, Stack } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { cluster } from './api';
import { count } from './gauges';

// docs/reference/charts-and-traces.md describes these responses.
interface History {
  start: number;
  end: number;
  series: Record<string, { time: number; value: number }[]>;
}

interface Forecast {
  outlook: 'unknown' | 'steady' | 'distant' | 'filling' | 'full';
  full?: string;
  bytesPerDay: number;
  hours: number;
  devices: number;
  usedBytes: number;
  leftBytes: number;
}

interface Holder {
  account: string;
  accountName: string;
  bucket?: string;
  bytes: number;
  objects: number;
}

interface Spec {
  title: string;
  /** The labels by the names of the series. In the charts of hosts, each line has the name of its host instead. */
  lines: Record<string, string>;
  unit?: ChartSpec['unit'];
  /** The chart is left out without data, because not every server runs instances. */
  optional?: boolean;
}

const latency = (name: string) => ({ [`${name}P50`]: 'Median', [`${name}P99`]: '99th percentile' });

const requestCharts: Spec[] = [
  { title: 'Requests per second', lines: { requests: 'Requests' } },
  { title: 'Errors per second', lines: { clientErrors: 'Client (4xx)', serverErrors: 'Server (5xx)' } },
  { title: 'Throughput per second', lines: { bytesIn: 'Received', bytesOut: 'Sent' }, unit: 'Bytes' },
  { title: 'S3 latency', lines: latency('s3Latency'), unit: 'Seconds' },
  { title: 'Latency of other services', lines: latency('apiLatency'), unit: 'Seconds' },
];

const capacityCharts: Spec[] = [
  { title: 'Used disk space', lines: { usedBytes: 'Used' }, unit: 'Bytes' },
  { title: 'Free disk space', lines: { freeBytes: 'Free' }, unit: 'Bytes' },
  {
    title: 'Reserved by instances',
    lines: { reservedCpu: 'vCPUs', reservedMemory: 'Memory' },
    unit: 'Percent',
    optional: true,
  },
];

const hostCharts: Spec[] = [
  { title: 'CPU utilization', lines: { cpu: '' }, unit: 'Percent' },
  { title: 'Memory utilization', lines: { memory: '' }, unit: 'Percent' },
  { title: 'Requests per second', lines: { requests: '' } },
  { title: 'vCPUs reserved by instances', lines: { reservedCpu: '' }, unit: 'Percent', optional: true },
  { title: 'Memory reserved by instances', lines: { reservedMemory: '' }, unit: 'Percent', optional: true },
  { title: 'Free space for volumes', lines: { volumeFreeBytes: '' }, unit: 'Bytes', optional: true },
];

/** A node by its id, or the whole region. */
type Source = { value: string; label: string };
const region: Source[] = [{ value: '', label: '' }];

const minute = 60_000;
const grid = { display: 'grid', gap: 28, gridTemplateColumns: 'repeat(auto-fit, minmax(min(100%, 300px), 1fr))' };

function ChartPanel({ title, charts, sources }: { title: string; charts: Spec[]; sources: Source[] }) {
  const { length, period, control } = useRange(60);
  const calls = sources.map(({ value }) =>
    admin<History>('GET', `/history?node=${encodeURIComponent(value)}&seconds=${length}&period=${period}`),
  );
  const all = Call.of(calls.map((c) => c.cli).join('\n'), (signal) => Promise.all(calls.map((c) => c.run(signal))));

  function draw({ title, lines, unit, optional }: Spec, histories: History[]) {
    const results = histories.flatMap(({ series }, i) =>
      Object.entries(lines).map(([name, label]) => {
        const points = series[name]?.toReversed() ?? []; // as CloudWatch orders them
        return {
          Label: label || sources[i]?.label,
          Timestamps: points.map((p) => new Date(p.time * 1000)),
          Values: points.map((p) => p.value),
        };
      }),
    );
    if (optional && results.every((line) => line.Values.length === 0)) return null;
    // The history of a new server is shorter than the range.
    const firsts = histories.flatMap(({ series }) => Object.values(series).flatMap((points) => points[0]?.time ?? []));
    const domain = [Math.min(...firsts, (histories[0]?.end ?? 0) - 10 * period), histories[0]?.end].map(
      (seconds = 0) => new Date(seconds * 1000),
    );
    return (
      <section key={title} aria-label={title} style={{ minWidth: 0 }}>
        <Box variant="h3" fontSize="heading-s" padding={{ top: 'n', bottom: 's' }}>
          {title}
        </Box>
        <Chart {...{ title, results, domain, period, unit }} />
      </section>
    );
  }

  return (
    <Panel title={title}>
      <Stack>
        {control}
        <Load call={all} refresh={(period / 60) * minute}>
          {(histories) => <div style={grid}>{charts.map((chart) => draw(chart, histories))}</div>}
        </Load>
      </Stack>
    </Panel>
  );
}

function outlookOf({ outlook, full = '', hours, devices }: Forecast) {
  switch (outlook) {
    case 'unknown':
      return devices ? `Not known yet: a forecast needs 24 hours of history, and has ${hours}.` : 'No disk is healthy.';
    case 'steady':
      return 'Not at this rate: the disks are not filling.';
    case 'distant':
      return 'Not within five years at this rate.';
    case 'full':
      return <StatusIndicator type="error">A disk is full now.</StatusIndicator>;
    case 'filling':
      return (
        <StatusIndicator type={Date.parse(full) < Date.now() + 30 * 86400_000 ? 'warning' : 'info'}>
          Around {new Date(full).toLocaleDateString(undefined, { dateStyle: 'long' })}
        </StatusIndicator>
      );
  }
}

const Capacity = () => (
  <Stack>
    <Panel title="Forecast" description="From the last 7 days. Sizes include replicas and parity.">
      <Load call={admin<Forecast>('GET', '/history/forecast')} refresh={10 * minute}>
        {(f) => (
          <Properties
            of={{
              'Disks will be full': outlookOf(f),
              'Growth per day': f.bytesPerDay > 0 && `${bytes(f.bytesPerDay)}, over ${f.hours} hours`,
              'Space until the first disk is full': bytes(f.leftBytes),
            }}
          />
        )}
      </Load>
    </Panel>
    <ChartPanel title="Disks and instances" charts={capacityCharts} sources={region} />
  </Stack>
);

/** More lines could not be told apart. */
const maxHosts = 8;

function Hosts({ nodes }: { nodes: Source[] }) {
  const [chosen, choose] = useState(nodes.slice(0, maxHosts).map((node) => node.value));
  const sources = nodes.filter((node) => chosen.includes(node.value));
  return (
    <Stack>
      {nodes.length > 1 && (
        <MultiselectField
          label={`Up to ${maxHosts} hosts`}
          choices={nodes}
          value={chosen}
          onChange={(ids) => choose(ids.slice(-maxHosts))}
        />
      )}
      {sources.length > 0 && <ChartPanel title="Each host" charts={hostCharts} sources={sources} />}
    </Stack>
  );
}

const nodes = cluster.map(({ members }) =>
  members?.length
    ? members.map(({ id, name }) => ({ value: id, label: name }))
    : [{ value: 'self', label: 'This server' }],
);

function Largest() {
  const [by, setBy] = useState('bytes');
  const columns = {
    Account: (row: Holder) => `${row.accountName} (${row.account})`,
    Size: (row: Holder) => bytes(row.bytes),
    Objects: (row: Holder) => count(row.objects),
  };
  const options = [
    { id: 'bytes', text: 'By size' },
    { id: 'objects', text: 'By objects' },
  ];
  return (
    <Stack>
      <SegmentedControl label="Order" options={options} selectedId={by} onChange={(e) => setBy(e.detail.selectedId)} />
      <Load call={admin<{ accounts: Holder[]; buckets: Holder[]; partial: boolean }>('GET', `/largest?by=${by}`)}>
        {({ accounts, buckets, partial }) => (
          <>
            {partial && <StatusIndicator type="warning">Only the first 50,000 buckets were read.</StatusIndicator>}
            <ResourceTable
              title="Largest accounts"
              description="Current S3 usage, including all versions and incomplete multipart uploads."
              rows={accounts}
              filter={false}
              id={(row) => row.account}
              href={(row) => `/operator/accounts/${row.account}`}
              columns={columns}
            />
            <ResourceTable
              title="Largest buckets"
              rows={buckets}
              filter={false}
              id={(row) => row.bucket ?? ''}
              columns={{ Bucket: (row) => row.bucket, ...columns }}
            />
          </>
        )}
      </Load>
    </Stack>
  );
}

export const Charts = () => (
  <Page title="Charts" description="Measured once a minute, and kept for 15 days.">
    <PageTabs
      tabs={{
        Requests: <ChartPanel title="All accounts and services" charts={requestCharts} sources={region} />,
        Capacity: <Capacity />,
        Hosts: <Load call={nodes}>{(all) => <Hosts nodes={all} />}</Load>,
        'Top usage': <Largest />,
      }}
    />
  </Page>
);
