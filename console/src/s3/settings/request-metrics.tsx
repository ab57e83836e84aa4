import {
  DeleteBucketMetricsConfigurationCommand,
  ListBucketMetricsConfigurationsCommand,
  type MetricsConfiguration,
  type MetricsFilter,
  PutBucketMetricsConfigurationCommand,
} from '@aws-sdk/client-s3';
import { useParams } from 'wouter';
import { s3 } from '../../aws/s3';
import { type ChartSpec, Monitoring } from '../../cloudwatch/monitoring';
import { action } from '../../parts/action';
import { TextField } from '../../parts/fields';
import { useCall } from '../../parts/load';
import { Stack } from '../../parts/page';
import { ResourceTable } from '../../parts/table';
import { type Tag, TagsField } from '../../parts/tags';
import { useParameter } from '../../parts/url';
import { bucketURL } from '../keys';
import { filterOf, scopeOf } from './filter';

const charts: ChartSpec[] = [
  { title: 'Requests', metrics: ['AllRequests', 'GetRequests', 'PutRequests', 'ListRequests'], statistic: 'Sum' },
  { title: 'Errors', metrics: ['4xxErrors', '5xxErrors'], statistic: 'Sum' },
  { title: 'Traffic', metrics: ['BytesDownloaded', 'BytesUploaded'], statistic: 'Sum', unit: 'Bytes' },
  { title: 'Latency', metrics: ['FirstByteLatency', 'TotalRequestLatency'], statistic: 'p99', unit: 'Milliseconds' },
];

export function RequestMetrics() {
  const { name: Bucket } = useParams<{ name: string }>();
  const list = (_: string, ContinuationToken?: string) =>
    s3(ListBucketMetricsConfigurationsCommand, { Bucket, ContinuationToken }).map((out) => ({
      items: out.MetricsConfigurationList ?? [],
      next: out.NextContinuationToken,
    }));
  const [[chosen], first] = [useParameter('filter'), useCall(list('')).data?.items[0]?.Id];
  const FilterId = chosen || first;
  const tab = (filter = '') => bucketURL(Bucket, { tab: 'request-metrics', filter });

  const create = action({
    label: 'Create filter',
    needs: 's3:PutMetricsConfiguration',
    initial: { Id: first ? '' : 'EntireBucket', Prefix: '', Tags: [] as Tag[] },
    fields: (form) => (
      <>
        <TextField label="Name" description="A filter with the same name is replaced." {...form.bind('Id')} />
        <TextField
          label="Prefix"
          description="With a prefix or tags, only requests for single objects count."
          {...form.bind('Prefix')}
        />
        <TagsField {...form.bind('Tags')} />
      </>
    ),
    calls: ({ Id, Prefix, Tags }) => {
      if (!Id) throw new Error('Enter a name.');
      const Filter = Prefix || Tags.length > 0 ? (filterOf({ Prefix, Tags }) as MetricsFilter) : undefined;
      return s3(PutBucketMetricsConfigurationCommand, { Bucket, Id, MetricsConfiguration: { Id, Filter } });
    },
    done: 'The filter is saved. Its metrics appear about a minute after a request.',
    next: (_, { Id }) => tab(Id),
  });

  const remove = (rows: MetricsConfiguration[]) =>
    action({
      label: 'Delete filter',
      needs: 's3:PutMetricsConfiguration',
      disabled: rows.length === 0,
      destroys: rows.map(({ Id }) => `filter ${Id}`),
      calls: () => rows.map(({ Id }) => s3(DeleteBucketMetricsConfigurationCommand, { Bucket, Id })),
      done: `Deleted: ${rows.map(({ Id }) => Id).join(', ')}.`,
      next: tab(),
    });

  return (
    <Stack>
      <ResourceTable<MetricsConfiguration>
        title="Filters"
        description="CloudWatch gets metrics of the requests that a filter selects."
        rows={list}
        filter={false}
        id={({ Id = '' }) => Id}
        href={({ Id }) => tab(Id)}
        columns={{ Name: ({ Id }) => Id, Scope: scopeOf }}
        actions={(rows) => [remove(rows), create]}
        empty="Requests are not measured."
      />
      {FilterId && (
        <Monitoring
          namespace="AWS/S3"
          dimensions={{ BucketName: Bucket, FilterId }}
          description={`The requests of the filter ${FilterId}.`}
          charts={charts}
        />
      )}
    </Stack>
  );
}
