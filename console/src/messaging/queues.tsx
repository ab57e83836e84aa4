import {
  CreateQueueCommand,
  DeleteQueueCommand,
  GetQueueAttributesCommand,
  GetQueueUrlCommand,
  ListQueueTagsCommand,
  PurgeQueueCommand,
  ReceiveMessageCommand,
  SendMessageCommand,
  SetQueueAttributesCommand,
  StartMessageMoveTaskCommand,
  TagQueueCommand,
  UntagQueueCommand,
} from '@aws-sdk/client-sqs';
import { sqs } from '../aws/sqs';
import { Monitoring } from '../cloudwatch/monitoring';
import { action } from '../parts/action';
import { Code } from '../parts/format';
import { Load } from '../parts/load';
import { deletion, useName } from '../parts/named';
import { DetailPage } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { TagsPanel, tagCalls } from '../parts/tags';
import {
  creation,
  editPolicy,
  editSettings,
  isFifo,
  labeled,
  PolicyPanel,
  type Setter,
  sending,
  typeOf,
} from './parts';
import { findQueues, nameOf, queuePage } from './search';

const settings = {
  VisibilityTimeout: 'Visibility timeout in seconds',
  MessageRetentionPeriod: 'Retention in seconds',
  DelaySeconds: 'Delay in seconds',
  ReceiveMessageWaitTimeSeconds: 'Wait of a receive in seconds',
  MaximumMessageSize: 'Largest message in bytes',
  KmsMasterKeyId: 'KMS key',
  RedrivePolicy: 'Redrive policy',
};

const remove = (urls: string[]) =>
  deletion(urls, {
    noun: 'queue',
    name: nameOf,
    call: (QueueUrl) => sqs(DeleteQueueCommand, { QueueUrl }),
    next: '/sqs/queues',
    note: 'All messages are deleted too.',
  });

const receive = (QueueUrl: string) =>
  action({
    label: 'Show messages',
    fields: () =>
      'Up to ten messages are received and stay visible. This counts towards the limit of a redrive policy.',
    calls: () =>
      sqs(ReceiveMessageCommand, { QueueUrl, MaxNumberOfMessages: 10, VisibilityTimeout: 0, WaitTimeSeconds: 2 }),
    done: '',
    result: ({ Messages }) =>
      Messages?.length
        ? Messages.map((m) => <Code key={m.MessageId} name="message" text={m.Body ?? ''} />)
        : 'No message is visible.',
  });

const purge = (QueueUrl: string) =>
  action({
    label: 'Purge',
    destroys: [`all messages of ${nameOf(QueueUrl)}`],
    calls: () => sqs(PurgeQueueCommand, { QueueUrl }),
    done: 'The queue is empty.',
  });

const redrive = (SourceArn?: string) =>
  action({
    label: 'Return dead letters',
    fields: () => 'Each message moves back to the queue that it came from.',
    calls: () => sqs(StartMessageMoveTaskCommand, { SourceArn }),
    done: 'The messages are being moved.',
  });

export const Queues = () => (
  <ResourceTable<string>
    page
    title="Queues"
    filter="Find by prefix"
    rows={findQueues}
    id={nameOf}
    href={queuePage}
    columns={{ Name: nameOf, Type: typeOf, URL: (url) => url }}
    empty="There are no queues yet. A queue keeps messages until a program has processed them."
    actions={(urls) => [
      remove(urls),
      creation('queue', (QueueName) =>
        sqs(CreateQueueCommand, { QueueName, Attributes: isFifo(QueueName) ? { FifoQueue: 'true' } : undefined }),
      ),
    ]}
  />
);

function Details({ QueueUrl }: { QueueUrl: string }) {
  const set: Setter = (name, value) => sqs(SetQueueAttributesCommand, { QueueUrl, Attributes: { [name]: value } });
  return (
    <DetailPage
      title={nameOf(QueueUrl)}
      call={sqs(GetQueueAttributesCommand, { QueueUrl, AttributeNames: ['All'] }).map((out) => out.Attributes ?? {})}
      properties={(a) => ({
        URL: QueueUrl,
        ARN: a.QueueArn,
        'Visible messages': a.ApproximateNumberOfMessages,
        'Messages in flight': a.ApproximateNumberOfMessagesNotVisible,
        'Delayed messages': a.ApproximateNumberOfMessagesDelayed,
        ...labeled(settings, a),
      })}
      actions={(a) => [
        sending('Send message', QueueUrl, (MessageBody, order) =>
          sqs(SendMessageCommand, { QueueUrl, MessageBody, ...order }),
        ),
        receive(QueueUrl),
        editSettings(settings, a, set),
        editPolicy(a, set),
        redrive(a.QueueArn),
        purge(QueueUrl),
        remove([QueueUrl]),
      ]}
      tabs={(a) => ({
        Policy: <PolicyPanel text={a.Policy} />,
        Monitoring: (
          <Monitoring
            namespace="AWS/SQS"
            dimensions={{ QueueName: nameOf(QueueUrl) }}
            charts={[
              { title: 'Visible messages', metrics: ['ApproximateNumberOfMessagesVisible'], statistic: 'Maximum' },
              {
                title: 'Oldest message',
                metrics: ['ApproximateAgeOfOldestMessage'],
                statistic: 'Maximum',
                unit: 'Seconds',
              },
              { title: 'Traffic', metrics: ['NumberOfMessagesSent', 'NumberOfMessagesDeleted'], statistic: 'Sum' },
            ]}
          />
        ),
        Tags: (
          <TagsPanel
            tags={sqs(ListQueueTagsCommand, { QueueUrl }).map(({ Tags = {} }) =>
              Object.entries(Tags).map(([Key, Value]) => ({ Key, Value })),
            )}
            save={tagCalls(
              (tags) => sqs(TagQueueCommand, { QueueUrl, Tags: Object.fromEntries(tags.map((t) => [t.Key, t.Value])) }),
              (TagKeys) => sqs(UntagQueueCommand, { QueueUrl, TagKeys }),
            )}
          />
        ),
      })}
    />
  );
}

export const Queue = () => (
  <Load call={sqs(GetQueueUrlCommand, { QueueName: useName() })}>
    {({ QueueUrl = '' }) => <Details QueueUrl={QueueUrl} />}
  </Load>
);
