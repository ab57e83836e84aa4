import {
  GetBucketNotificationConfigurationCommand,
  type LambdaFunctionConfiguration,
  type NotificationConfiguration,
  PutBucketNotificationConfigurationCommand,
  type QueueConfiguration,
  type TopicConfiguration,
} from '@aws-sdk/client-s3';
import { s3 } from '../../aws/s3';
import { arnLinks } from '../../parts/arn';
import { MultiselectField, TextField } from '../../parts/fields';
import type { Draft } from './draft';
import { RulesTable } from './setting';

/** The three kinds of notifications differ only in the name of the member with the ARN. */
type Notification = Partial<QueueConfiguration & TopicConfiguration & LambdaFunctionConfiguration>;

/** The events that the server sends. */
const events = Object.entries({
  ObjectCreated: ['*', 'Put', 'Post', 'Copy', 'CompleteMultipartUpload'],
  ObjectRemoved: ['*', 'Delete', 'DeleteMarkerCreated'],
  ObjectRestore: ['*', 'Post', 'Completed'],
  ObjectTagging: ['*', 'Put', 'Delete'],
  ObjectAnnotation: ['*', 'Put', 'Delete'],
  ObjectAcl: ['Put'],
  ObjectRetention: ['Put'],
  LifecycleExpiration: ['*', 'Delete', 'DeleteMarkerCreated'],
  Replication: ['OperationFailedReplication'],
})
  .flatMap(([group, names]) => names.map((name) => `s3:${group}:${name}`))
  .concat('s3:LifecycleTransition');

type Affix = 'prefix' | 'suffix';

const affixOf = (rule: Notification | undefined, name: Affix) =>
  rule?.Filter?.Key?.FilterRules?.find((filter) => filter.Name?.toLowerCase() === name)?.Value ?? '';

function fields(rule: Draft<Notification>, _: unknown, list: keyof NotificationConfiguration) {
  const filters = rule.at('Filter').at('Key').at('FilterRules').list();
  const affix = (Name: Affix) => ({
    value: affixOf(rule.value, Name),
    onChange: (Value: string) =>
      filters.onChange([
        ...filters.value.filter((f) => f.Name?.toLowerCase() !== Name),
        ...(Value ? [{ Name, Value }] : []),
      ]),
  });
  const arn =
    list === 'QueueConfigurations' ? 'QueueArn' : list === 'TopicConfigurations' ? 'TopicArn' : 'LambdaFunctionArn';
  const chosen = rule.at('Events') as unknown as Draft<string[]>;
  return (
    <>
      <TextField label="Name" {...rule.at('Id').text()} />
      <TextField
        label="Target ARN"
        description="An SQS queue, an SNS topic, or an external target that the operator has registered for this account. Saving sends a test event."
        placeholder="arn:aureole:webhook:::NAME"
        {...rule.at(arn).text()}
      />
      <MultiselectField label="Events" choices={events} {...chosen.list()} />
      <TextField label="Prefix" placeholder="images/" {...affix('prefix')} />
      <TextField label="Suffix" placeholder=".jpg" {...affix('suffix')} />
    </>
  );
}

export function Notifications({ Bucket }: { Bucket: string }) {
  return (
    <RulesTable<NotificationConfiguration, Notification>
      title="Event notifications"
      name="notification"
      needs="s3:PutBucketNotification"
      description="Sends a message when objects change."
      read={s3(GetBucketNotificationConfigurationCommand, { Bucket }).map(({ $metadata, ...document }) => document)}
      write={(NotificationConfiguration) =>
        s3(PutBucketNotificationConfigurationCommand, { Bucket, NotificationConfiguration })
      }
      lists={['QueueConfigurations', 'TopicConfigurations', 'LambdaFunctionConfigurations']}
      newRule={() => ({ Events: ['s3:ObjectCreated:*'] })}
      idOf={(rule) => rule.Id}
      columns={{
        Name: (rule) => rule.Id,
        Events: (rule) => rule.Events?.join(', '),
        Keys: (rule) => `${affixOf(rule, 'prefix')}*${affixOf(rule, 'suffix')}`,
        Target: (rule) => arnLinks(rule.QueueArn ?? rule.TopicArn ?? rule.LambdaFunctionArn),
      }}
      fields={fields}
      empty="No messages are sent."
    />
  );
}
