import {
  CreateLogGroupCommand,
  DeleteLogGroupCommand,
  DeleteRetentionPolicyCommand,
  DescribeLogGroupsCommand,
  ListTagsForResourceCommand,
  type LogGroup,
  PutRetentionPolicyCommand,
  TagResourceCommand,
  UntagResourceCommand,
} from '@aws-sdk/client-cloudwatch-logs';
import type { Call } from '../aws/call';
import { logs } from '../aws/logs';
import { action } from '../parts/action';
import { kmsKeyLink } from '../parts/arn';
import { SelectField, TextField } from '../parts/fields';
import { bytes, yesNo } from '../parts/format';
import { deletion, useName } from '../parts/named';
import { DetailPage } from '../parts/page';
import { pageSize, ResourceTable } from '../parts/table';
import { TagsPanel } from '../parts/tags';
import { Events, MetricFilters, moment, Streams } from './log-tabs';
import { logGroupURL } from './urls';

const retention = (days?: number) => (days ? `${days} day${days > 1 ? 's' : ''}` : 'Never expire');
const retentions = [
  0, 1, 3, 5, 7, 14, 30, 60, 90, 120, 150, 180, 365, 400, 545, 731, 1096, 1827, 2192, 2557, 2922, 3288, 3653,
].map((days) => ({ value: String(days), label: retention(days) }));

const create = () =>
  action({
    label: 'Create log group',
    needs: 'logs:CreateLogGroup',
    primary: true,
    initial: { name: '', key: '' },
    fields: (form) => (
      <>
        <TextField label="Name" {...form.bind('name')} />
        <TextField label="KMS key" description="Optional: the ARN of a key." {...form.bind('key')} />
      </>
    ),
    calls: ({ name, key }) => [logs(CreateLogGroupCommand, { logGroupName: name, kmsKeyId: key || undefined })],
    done: 'The log group is created.',
  });

const editRetention = ({ logGroupName, retentionInDays = 0 }: LogGroup) =>
  action({
    label: 'Edit retention',
    needs: ['logs:DeleteRetentionPolicy', 'logs:PutRetentionPolicy'],
    initial: { days: String(retentionInDays) },
    fields: (form) => (
      <SelectField
        label="Retention"
        description="Older events are deleted at once."
        choices={retentions}
        {...form.bind('days')}
      />
    ),
    calls: ({ days }): Call<unknown>[] => [
      days === '0'
        ? logs(DeleteRetentionPolicyCommand, { logGroupName })
        : logs(PutRetentionPolicyCommand, { logGroupName, retentionInDays: Number(days) }),
    ],
    done: 'The retention is saved.',
  });

const remove = (rows: LogGroup[]) =>
  deletion(rows, {
    noun: 'log group',
    needs: 'logs:DeleteLogGroup',
    name: (g) => g.logGroupName,
    call: ({ logGroupName }) => logs(DeleteLogGroupCommand, { logGroupName }),
    next: '/cloudwatch/log-groups',
    note: 'All its events are deleted.',
  });

export const LogGroups = () => (
  <ResourceTable<LogGroup>
    page
    title="Log groups"
    filter="Find by prefix"
    rows={(prefix, nextToken) =>
      logs(DescribeLogGroupsCommand, { logGroupNamePrefix: prefix || undefined, limit: pageSize, nextToken }).map(
        (out) => ({ items: out.logGroups ?? [], next: out.nextToken }),
      )
    }
    id={(g) => g.logGroupName ?? ''}
    href={(g) => logGroupURL(g.logGroupName)}
    columns={{
      Name: (g) => g.logGroupName,
      Retention: (g) => retention(g.retentionInDays),
      Stored: (g) => bytes(g.storedBytes),
    }}
    empty="There are no log groups yet. A log group holds log events from applications and flow logs."
    actions={(selected) => [remove(selected), create()]}
  />
);

const Tags = (of: { resourceArn: string | undefined }) => (
  <TagsPanel
    needs={['logs:UntagResource', 'logs:TagResource']}
    tags={logs(ListTagsForResourceCommand, of).map(({ tags = {} }) =>
      Object.entries(tags).map(([Key, Value]) => ({ Key, Value })),
    )}
    save={({ changed, removed }) => [
      ...(removed.length > 0 ? [logs(UntagResourceCommand, { ...of, tagKeys: removed })] : []),
      ...(changed.length > 0
        ? [logs(TagResourceCommand, { ...of, tags: Object.fromEntries(changed.map((t) => [t.Key, t.Value])) })]
        : []),
    ]}
  />
);

export function LogGroupPage() {
  const of = { logGroupName: useName() };
  const call = logs(DescribeLogGroupsCommand, { logGroupNamePrefix: of.logGroupName, limit: 1 }).map((out) => {
    const group = out.logGroups?.find((g) => g.logGroupName === of.logGroupName);
    if (!group) throw new Error(`The log group ${of.logGroupName} does not exist.`);
    return group;
  });
  return (
    <DetailPage
      title={of.logGroupName}
      call={call}
      properties={(g) => ({
        ARN: g.logGroupArn,
        Retention: retention(g.retentionInDays),
        Stored: bytes(g.storedBytes),
        'KMS key': kmsKeyLink(g.kmsKeyId),
        'Deletion protection': yesNo(g.deletionProtectionEnabled),
        Created: moment(g.creationTime),
      })}
      actions={(g) => [editRetention(g), remove([g])]}
      tabs={(g) => ({
        Events: <Events {...of} />,
        Streams: <Streams {...of} />,
        'Metric filters': <MetricFilters {...of} />,
        Tags: <Tags resourceArn={g.logGroupArn} />,
      })}
    />
  );
}
