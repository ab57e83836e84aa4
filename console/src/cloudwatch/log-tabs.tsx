import {
  DeleteLogStreamCommand,
  DeleteMetricFilterCommand,
  DescribeLogStreamsCommand,
  DescribeMetricFiltersCommand,
  type FilteredLogEvent,
  FilterLogEventsCommand,
  type LogStream,
  type MetricFilter,
  PutMetricFilterCommand,
} from '@aws-sdk/client-cloudwatch-logs';
import { logs } from '../aws/logs';
import { action } from '../parts/action';
import { TextField } from '../parts/fields';
import { time, Wrapped } from '../parts/format';
import { deletion } from '../parts/named';
import { pageSize, ResourceTable } from '../parts/table';
import { useParameter } from '../parts/url';
import { logGroupURL } from './urls';

type Of = { logGroupName: string };

export const moment = (milliseconds?: number) => (milliseconds ? time(new Date(milliseconds)) : undefined);

export function Events(of: Of) {
  const [stream] = useParameter('stream');
  const query = { ...of, logStreamNames: stream ? [stream] : undefined, startFromHead: false, limit: pageSize };
  return (
    <ResourceTable<FilteredLogEvent>
      title="Events"
      description={`From ${stream ? `the stream ${stream}` : 'all streams'}, newest first.`}
      filter="Find by a filter pattern"
      rows={(filterPattern, nextToken) =>
        logs(FilterLogEventsCommand, { ...query, filterPattern, nextToken }).map((out) => ({
          items: out.events ?? [],
          next: out.nextToken,
        }))
      }
      id={(e) => e.eventId ?? ''}
      columns={{
        Time: (e) => new Date(e.timestamp ?? 0).toISOString(),
        Stream: (e) => e.logStreamName,
        Message: (e) => <Wrapped>{e.message}</Wrapped>,
      }}
    />
  );
}

export const Streams = (of: Of) => (
  <ResourceTable<LogStream>
    title="Streams"
    filter="Find by prefix"
    rows={(prefix, nextToken) =>
      logs(DescribeLogStreamsCommand, {
        ...of,
        ...(prefix ? { logStreamNamePrefix: prefix } : { orderBy: 'LastEventTime' as const, descending: true }),
        limit: pageSize,
        nextToken,
      }).map((out) => ({ items: out.logStreams ?? [], next: out.nextToken }))
    }
    id={(s) => s.logStreamName ?? ''}
    href={(s) => `${logGroupURL(of.logGroupName)}?stream=${encodeURIComponent(s.logStreamName ?? '')}`}
    columns={{ Name: (s) => s.logStreamName, 'Last event': (s) => moment(s.lastEventTimestamp) }}
    actions={(rows) => [
      deletion(rows, {
        noun: 'stream',
        needs: 'logs:DeleteLogStream',
        name: (s) => s.logStreamName,
        call: ({ logStreamName }) => logs(DeleteLogStreamCommand, { ...of, logStreamName }),
      }),
    ]}
  />
);

const putFilter = (of: Of) =>
  action({
    label: 'Create metric filter',
    needs: 'logs:PutMetricFilter',
    initial: { filterName: '', filterPattern: '', metricNamespace: '', metricName: '', metricValue: '1' },
    fields: ({ bind }) => (
      <>
        <TextField label="Filter name" description="A filter with the same name is replaced." {...bind('filterName')} />
        <TextField label="Pattern" placeholder="ERROR" {...bind('filterPattern')} />
        <TextField label="Namespace" {...bind('metricNamespace')} />
        <TextField label="Metric name" {...bind('metricName')} />
        <TextField label="Value" description="A number, or a field such as $.bytes." {...bind('metricValue')} />
      </>
    ),
    calls: ({ filterName, filterPattern, ...metric }) => [
      logs(PutMetricFilterCommand, { ...of, filterName, filterPattern, metricTransformations: [metric] }),
    ],
    done: 'The metric filter is saved.',
  });

export const MetricFilters = (of: Of) => (
  <ResourceTable<MetricFilter>
    title="Metric filters"
    filter={false}
    rows={(_, nextToken) =>
      logs(DescribeMetricFiltersCommand, { ...of, limit: pageSize, nextToken }).map((out) => ({
        items: out.metricFilters ?? [],
        next: out.nextToken,
      }))
    }
    id={(f) => f.filterName ?? ''}
    columns={{
      Name: (f) => f.filterName,
      Pattern: (f) => f.filterPattern,
      Metric: (f) => f.metricTransformations?.map((t) => `${t.metricNamespace}/${t.metricName}`),
      Value: (f) => f.metricTransformations?.[0]?.metricValue,
    }}
    actions={(rows) => [
      deletion(rows, {
        noun: 'metric filter',
        needs: 'logs:DeleteMetricFilter',
        name: (f) => f.filterName,
        call: ({ filterName }) => logs(DeleteMetricFilterCommand, { ...of, filterName }),
      }),
      putFilter(of),
    ]}
  />
);
