import { CreateFlowLogsCommand, DeleteFlowLogsCommand, type FlowLog, type TrafficType } from '@aws-sdk/client-ec2';
import Link from '@cloudscape-design/components/link';
import { useParams } from 'wouter';
import { ec2 } from '../aws/ec2';
import { logGroupURL } from '../cloudwatch/urls';
import { required, throwFirst } from '../ec2/kind';
import { EC2Tags, named } from '../ec2/tags';
import { action } from '../parts/action';
import { CheckField, SelectField, TextField } from '../parts/fields';
import { duration, State, yesNo } from '../parts/format';
import { DetailPage } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { bucketURL } from '../s3/keys';
import { flowLogs, interfaces, linkTo, subnets, vpcs } from './kinds';

const resources = { VPC: vpcs, Subnet: subnets, NetworkInterface: interfaces };

/** What a flow log observes. */
interface Resource {
  type: keyof typeof resources;
  id: string;
}

const bucketARN = 'arn:aws:s3:::';

const intervals = [
  { value: '60', label: '1 minute' },
  { value: '600', label: '10 minutes' },
];

const createLog = (of: Resource | undefined) =>
  action({
    label: 'Create flow log',
    needs: 'ec2:CreateFlowLogs',
    primary: !of,
    initial: {
      name: '',
      type: of?.type ?? 'VPC',
      id: of?.id ?? '',
      traffic: 'ALL' as TrafficType,
      bucket: '',
      interval: '600',
      format: '',
      hourly: false,
      hive: false,
    },
    fields: ({ values: { type }, set, bind }) => (
      <>
        <TextField label="Name" {...bind('name')} />
        {!of && (
          <>
            <SelectField
              label="Resource type"
              choices={Object.entries(resources).map(([value, kind]) => ({ value, label: kind.title }))}
              value={type}
              onChange={(value) => set({ type: value, id: '' })}
            />
            <SelectField key={type} label={resources[type].title} choices={resources[type].choices()} {...bind('id')} />
          </>
        )}
        <SelectField label="Traffic" choices={['ALL', 'ACCEPT', 'REJECT']} {...bind('traffic')} />
        <TextField
          label="Bucket"
          description="BUCKET or BUCKET/PREFIX. If necessary, the bucket's policy gets a statement that allows the delivery."
          {...bind('bucket')}
        />
        <SelectField label="Aggregation interval" choices={intervals} {...bind('interval')} />
        <TextField
          label="Fields"
          description="Names such as srcaddr, dstport and action, separated by spaces."
          placeholder="The default format"
          {...bind('format')}
        />
        <CheckField label="Partition logs by hour" {...bind('hourly')} />
        <CheckField label="Hive-compatible S3 prefix" {...bind('hive')} />
      </>
    ),
    calls: ({ hourly, hive, ...values }) =>
      ec2(CreateFlowLogsCommand, {
        ResourceType: values.type,
        ResourceIds: [required(values.id, 'Choose a resource.')],
        TrafficType: values.traffic,
        LogDestinationType: 's3',
        LogDestination: bucketARN + required(values.bucket, 'Enter a bucket.').replace(bucketARN, ''),
        MaxAggregationInterval: Number(values.interval),
        LogFormat: values.format
          .match(/[\w-]+/g)
          ?.map((field) => `\${${field}}`)
          .join(' '),
        DestinationOptions: hourly || hive ? { PerHourPartition: hourly, HiveCompatiblePartitions: hive } : undefined,
        TagSpecifications: named('vpc-flow-log', values.name),
      }).map((out) => {
        throwFirst(out.Unsuccessful);
        return out.FlowLogIds?.[0];
      }),
    done: 'The flow log is created.',
    next: of ? undefined : (id) => flowLogs.url(id),
  });

const deleteLogs = (rows: FlowLog[]) =>
  flowLogs.deletion(
    'ec2:DeleteFlowLogs',
    rows,
    (id) => ec2(DeleteFlowLogsCommand, { FlowLogIds: [id] }).map((out) => throwFirst(out.Unsuccessful)),
    'Log files in the bucket are kept.',
  );

function destination(log: FlowLog) {
  if (log.LogGroupName) return <Link href={logGroupURL(log.LogGroupName)}>{log.LogGroupName}</Link>;
  const path = log.LogDestination?.replace(bucketARN, '').replace(/\/$/, '') ?? '';
  const [bucket = '', ...folders] = path.split('/');
  return <Link href={bucketURL(bucket, { prefix: [...folders, ''].join('/') })}>{path}</Link>;
}

/** Lists the flow logs of a resource, or as a page all of them. */
export function FlowLogTable({ of }: { of?: Resource }) {
  return (
    <ResourceTable
      page={!of}
      title="Flow logs"
      description="A flow log writes the accepted and rejected connections of network interfaces to a bucket or a log group."
      rows={flowLogs.pages(of && { 'resource-id': of.id })}
      filter={!of && flowLogs.hint}
      id={flowLogs.id}
      href={flowLogs.href}
      name={flowLogs.name}
      columns={{
        ...(!of && { Resource: (log: FlowLog) => linkTo(log.ResourceId) }),
        Traffic: (log) => log.TrafficType,
        Destination: destination,
        Delivery: (log) => <State value={log.DeliverLogsStatus} reason={log.DeliverLogsErrorMessage} />,
      }}
      actions={(rows) => (of ? [createLog(of)] : [deleteLogs(rows), createLog(of)])}
    />
  );
}

export const FlowLogs = () => <FlowLogTable />;

export function FlowLogPage() {
  const { id } = useParams<{ id: string }>();
  return (
    <DetailPage
      title={id}
      call={flowLogs.one(id)}
      properties={(log) => ({
        Name: flowLogs.name(log),
        Resource: linkTo(log.ResourceId),
        Traffic: log.TrafficType,
        Destination: destination(log),
        Delivery: <State value={log.DeliverLogsStatus} reason={log.DeliverLogsErrorMessage} />,
        'Aggregation interval': duration(log.MaxAggregationInterval),
        'Partition logs by hour': yesNo(log.DestinationOptions?.PerHourPartition),
        'Hive-compatible S3 prefix': yesNo(log.DestinationOptions?.HiveCompatiblePartitions),
        Format: log.LogFormat,
      })}
      actions={(log) => [deleteLogs([log])]}
      tabs={(log) => ({ Tags: <EC2Tags id={id} tags={log.Tags} /> })}
    />
  );
}
