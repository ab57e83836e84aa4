import {
  DeleteBucketInventoryConfigurationCommand,
  GetBucketPolicyCommand,
  type InventoryConfiguration,
  InventoryOptionalField,
  ListBucketInventoryConfigurationsCommand,
  PutBucketInventoryConfigurationCommand,
  PutBucketPolicyCommand,
} from '@aws-sdk/client-s3';
import Link from '@cloudscape-design/components/link';
import StatusIndicator from '@cloudscape-design/components/status-indicator';
import { admin } from '../../aws/admin';
import { Call } from '../../aws/call';
import { quote } from '../../aws/cli';
import { s3 } from '../../aws/s3';
import { action } from '../../parts/action';
import { CheckField, MultiselectField, SelectField, TextField } from '../../parts/fields';
import { time, Wrapped } from '../../parts/format';
import { useCall } from '../../parts/load';
import { ResourceTable } from '../../parts/table';
import { getSession } from '../../session';
import { bucketURL } from '../keys';
import { bucketNames } from './choices';
import { Pair } from './draft';

/** See docs/reference/s3-inventory-and-metrics.md. */
interface Status {
  id: string;
  last?: string;
  manifest?: string;
  failure?: string;
}

const arn = 'arn:aws:s3:::';
const destinationOf = (c?: InventoryConfiguration) => c?.Destination?.S3BucketDestination;
const fields = Object.values(InventoryOptionalField).filter((name) => !/EventHold|ReferenceDate/.test(name));

/** Returns a call that lets S3 write the reports of `source` into a bucket, and keeps the rest of its policy. */
function allowDelivery(source: string, Bucket: string, prefix: string) {
  const statement = {
    Effect: 'Allow',
    Principal: { Service: 's3.amazonaws.com' },
    Action: 's3:PutObject',
    Resource: `${arn}${Bucket}/${prefix && `${prefix}/`}${source}/*`,
    Condition: {
      ArnLike: { 'aws:SourceArn': arn + source },
      StringEquals: { 'aws:SourceAccount': getSession()?.account },
    },
  };
  const text = JSON.stringify(statement);
  return Call.of(`# Add to the policy of the destination: ${quote(text)}`, async (signal) => {
    const old = await s3(GetBucketPolicyCommand, { Bucket })
      .run(signal)
      .catch((error: Error) => {
        if (error.name !== 'NoSuchBucketPolicy') throw error;
      });
    const policy = JSON.parse(old?.Policy ?? '{"Version": "2012-10-17"}');
    if (JSON.stringify(policy).includes(text)) return;
    policy.Statement = [policy.Statement ?? [], statement].flat();
    await s3(PutBucketPolicyCommand, { Bucket, Policy: JSON.stringify(policy) }).run(signal);
  });
}

function edit(label: string, Bucket: string, old?: InventoryConfiguration) {
  const to = destinationOf(old);
  return action({
    label,
    needs: 's3:PutInventoryConfiguration',
    wide: true,
    initial: {
      Id: old?.Id ?? '',
      IsEnabled: old?.IsEnabled ?? true,
      IncludedObjectVersions: old?.IncludedObjectVersions ?? 'Current',
      Frequency: old?.Schedule?.Frequency ?? 'Daily',
      Format: to?.Format ?? 'Parquet',
      scope: old?.Filter?.Prefix ?? '',
      destination: to?.Bucket?.slice(arn.length) ?? '',
      prefix: to?.Prefix ?? '',
      chosen: (old ? (old.OptionalFields ?? []) : ['Size', 'LastModifiedDate', 'StorageClass']) as string[],
      allow: !old,
    },
    fields: ({ bind }) => (
      <>
        {!old && <TextField label="Name" description="An inventory with the same name is replaced." {...bind('Id')} />}
        <Pair>
          <TextField label="Prefix" placeholder="All objects" {...bind('scope')} />
          <SelectField label="Versions" choices={['Current', 'All']} {...bind('IncludedObjectVersions')} />
        </Pair>
        <Pair>
          <SelectField label="Destination bucket" choices={bucketNames} {...bind('destination')} />
          <TextField label="Destination prefix" {...bind('prefix')} />
        </Pair>
        <CheckField
          label="Allow delivery"
          description="Adds a statement to the policy of the destination bucket."
          {...bind('allow')}
        />
        <Pair>
          <SelectField label="Format" choices={['Parquet', 'CSV']} {...bind('Format')} />
          <SelectField label="Frequency" choices={['Daily', 'Weekly']} {...bind('Frequency')} />
        </Pair>
        <MultiselectField label="Optional fields" choices={fields} {...bind('chosen')} />
        <CheckField label="Enabled" {...bind('IsEnabled')} />
      </>
    ),
    calls: ({ scope, destination, prefix, chosen, allow, Format, Frequency, ...rest }): Call<unknown>[] => {
      if (!rest.Id || !destination) throw new Error('Enter a name, and choose a destination bucket.');
      // The account ID prevents delivery to another account that reuses a deleted bucket's name.
      const AccountId = allow ? getSession()?.account : to?.AccountId;
      const S3BucketDestination = { ...to, AccountId, Bucket: arn + destination, Prefix: prefix || undefined, Format };
      const InventoryConfiguration = {
        ...rest,
        Filter: scope ? { Prefix: scope } : undefined,
        OptionalFields: chosen as InventoryOptionalField[],
        Schedule: { Frequency },
        Destination: { S3BucketDestination },
      };
      const put = s3(PutBucketInventoryConfigurationCommand, { Bucket, Id: rest.Id, InventoryConfiguration });
      return allow ? [allowDelivery(Bucket, destination, prefix), put] : [put];
    },
    done: 'The inventory is saved.',
  });
}

function LastReport({ status: { failure, last, manifest } }: { status: Status }) {
  if (failure)
    return (
      <>
        <StatusIndicator type="error">Failed</StatusIndicator>
        <Wrapped>{failure}</Wrapped>
      </>
    );
  const [, bucket, key] = manifest?.match(/^s3:\/\/([^/]+)\/(.*)$/s) ?? [];
  if (!bucket) return <StatusIndicator type="pending">None yet</StatusIndicator>;
  return (
    <Link variant="primary" href={bucketURL(bucket, { key })}>
      {time(last)}
    </Link>
  );
}

export function Inventory({ Bucket }: { Bucket: string }) {
  const list = (_: string, ContinuationToken?: string) =>
    s3(ListBucketInventoryConfigurationsCommand, { Bucket, ContinuationToken }).map((out) => ({
      items: out.InventoryConfigurationList ?? [],
      next: out.NextContinuationToken,
    }));
  const any = useCall(list('')).data?.items.length;
  const read = admin<Status[]>('GET', `/inventories?bucket=${encodeURIComponent(Bucket)}`);
  const { data: states, error } = useCall(any ? read : undefined, 3000);

  const remove = (rows: InventoryConfiguration[]) =>
    action({
      label: 'Delete inventory',
      needs: 's3:PutInventoryConfiguration',
      disabled: rows.length === 0,
      destroys: rows.map(({ Id }) => `inventory ${Id}; its reports stay`),
      calls: () => rows.map(({ Id }) => s3(DeleteBucketInventoryConfigurationCommand, { Bucket, Id })),
      done: `Deleted: ${rows.map(({ Id }) => Id).join(', ')}.`,
    });

  return (
    <ResourceTable<InventoryConfiguration>
      title="Inventories"
      description="Writes a list of the objects into a bucket: when it is saved, and then daily or weekly."
      rows={list}
      filter={false}
      id={({ Id = '' }) => Id}
      columns={{
        Name: ({ Id }) => Id,
        Scope: (c) => `${c.IncludedObjectVersions} versions${c.Filter?.Prefix ? ` of ${c.Filter.Prefix}*` : ''}`,
        Destination: (c) => `${destinationOf(c)?.Bucket?.slice(arn.length)}/${destinationOf(c)?.Prefix ?? ''}`,
        Format: (c) => destinationOf(c)?.Format,
        Frequency: (c) => (c.IsEnabled ? c.Schedule?.Frequency : 'Disabled'),
        'Last report': ({ Id, IsEnabled }) => {
          const status = states?.find(({ id }) => id === Id);
          return IsEnabled && (status ? <LastReport status={status} /> : error && `Unknown: ${error.message}`);
        },
      }}
      actions={(rows) => [
        remove(rows),
        { ...edit('Edit inventory', Bucket, rows[0]), disabled: rows.length !== 1 },
        edit('Create inventory', Bucket),
      ]}
      empty="No reports are written."
    />
  );
}
