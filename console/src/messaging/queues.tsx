import {
  CreateQueueCommand,
  DeleteQueueCommand,
  GetQueueAttributesCommand,
  GetQueueUrlCommand,
  ListMessageMoveTasksCommand,
  ListQueueTagsCommand,
  type Message,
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
import { arnLinks } from '../parts/arn';
import { SelectField, TextField } from '../parts/fields';
import { age, bytes, Code, State, time, Wrapped } from '../parts/format';
import { Load } from '../parts/load';
import { deletion, useName } from '../parts/named';
import { DetailPage } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { TagsPanel, tagCalls } from '../parts/tags';
import {
  type Attributes,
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
import { findQueues, nameOf, queueChoices, queuePage } from './search';

const settings = {
  VisibilityTimeout: 'Visibility timeout (seconds)',
  MessageRetentionPeriod: 'Message retention period (seconds)',
  DelaySeconds: 'Delivery delay (seconds)',
  ReceiveMessageWaitTimeSeconds: 'Receive message wait time (seconds)',
  MaximumMessageSize: 'Maximum message size (bytes)',
  KmsMasterKeyId: 'KMS key',
};

const remove = (urls: string[]) =>
  deletion(urls, {
    noun: 'queue',
    needs: 'sqs:DeleteQueue',
    name: nameOf,
    call: (QueueUrl) => sqs(DeleteQueueCommand, { QueueUrl }),
    next: '/sqs/queues',
    note: 'All messages are deleted too.',
  });

const redrivePolicy = (a: Attributes): { deadLetterTargetArn?: string; maxReceiveCount?: number } =>
  JSON.parse(a.RedrivePolicy || '{}');

function editDeadLetterQueue(attributes: Attributes, set: Setter) {
  const { deadLetterTargetArn = '', maxReceiveCount = 10 } = redrivePolicy(attributes);
  const choices = (prefix: string) =>
    queueChoices(prefix).map((all) => [
      { value: '', label: 'None' },
      ...all.filter((q) => q.value !== attributes.QueueArn),
    ]);
  return action({
    label: 'Edit dead-letter queue',
    needs: 'sqs:SetQueueAttributes',
    initial: { arn: deadLetterTargetArn, receives: `${maxReceiveCount}` },
    fields: ({ values, bind }) => (
      <>
        <SelectField label="Dead-letter queue" choices={choices} {...bind('arn')} />
        {values.arn && <TextField label="Maximum receives" type="number" {...bind('receives')} />}
      </>
    ),
    calls: ({ arn, receives }) =>
      set('RedrivePolicy', arn && JSON.stringify({ deadLetterTargetArn: arn, maxReceiveCount: Number(receives) })),
    done: 'The dead-letter queue is saved.',
  });
}

const attributesOf = ({ MessageAttributes = {} }: Message) =>
  Object.entries(MessageAttributes)
    .map(([name, value]) => `${name}: ${value.StringValue ?? `${bytes(value.BinaryValue?.length)} of binary data`}`)
    .join('\n');

const MessageTable = ({ messages }: { messages: Message[] }) => (
  <ResourceTable
    title="Messages"
    rows={messages}
    id={(m) => m.MessageId ?? ''}
    columns={{
      ID: (m) => <Wrapped>{m.MessageId}</Wrapped>,
      Age: (m) => age(Number(m.Attributes?.SentTimestamp)),
      'Receive count': (m) => m.Attributes?.ApproximateReceiveCount,
      Attributes: (m) => <Wrapped>{attributesOf(m) || '–'}</Wrapped>,
      Body: (m) => (
        <Wrapped>
          <Code name="message" text={m.Body ?? ''} />
        </Wrapped>
      ),
    }}
    empty="No messages are available."
  />
);

const RedriveTasks = ({ SourceArn }: { SourceArn: string | undefined }) => (
  <ResourceTable
    title="Redrive tasks"
    rows={sqs(ListMessageMoveTasksCommand, { SourceArn, MaxResults: 10 }).map((out) => out.Results ?? [])}
    refresh={5000}
    id={(task) => `${task.StartedTimestamp}`}
    columns={{
      Started: (task) => time(new Date(task.StartedTimestamp ?? 0)),
      Status: (task) => <State value={task.Status} reason={task.FailureReason} />,
      'Messages moved': (task) => task.ApproximateNumberOfMessagesMoved,
      Destination: (task) => arnLinks(task.DestinationArn) ?? 'Source queues',
    }}
  />
);

const receive = (QueueUrl: string) =>
  action({
    label: 'Poll for messages',
    wide: 'very',
    needs: 'sqs:ReceiveMessage',
    fields: () =>
      'Receives up to 10 messages and leaves them in the queue. This raises their receive count, which can move them to a dead-letter queue.',
    calls: () =>
      sqs(ReceiveMessageCommand, {
        QueueUrl,
        MaxNumberOfMessages: 10,
        VisibilityTimeout: 0,
        WaitTimeSeconds: 2,
        MessageSystemAttributeNames: ['All'],
        MessageAttributeNames: ['All'],
      }),
    done: '',
    result: ({ Messages }) => <MessageTable messages={Messages ?? []} />,
  });

const purge = (QueueUrl: string) =>
  action({
    label: 'Purge',
    needs: 'sqs:PurgeQueue',
    destroys: [`all messages of ${nameOf(QueueUrl)}`],
    calls: () => sqs(PurgeQueueCommand, { QueueUrl }),
    done: 'The queue is empty.',
  });

const redrive = (SourceArn?: string) =>
  action({
    label: 'Start DLQ redrive',
    needs: 'sqs:StartMessageMoveTask',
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
    empty="There are no queues yet. A queue keeps messages until a consumer has processed them."
    actions={(urls) => [
      remove(urls),
      creation('queue', 'sqs:CreateQueue', (QueueName) =>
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
        'Messages available': a.ApproximateNumberOfMessages,
        'Messages in flight': a.ApproximateNumberOfMessagesNotVisible,
        'Messages delayed': a.ApproximateNumberOfMessagesDelayed,
        ...labeled(settings, a),
        'Dead-letter queue': arnLinks(redrivePolicy(a).deadLetterTargetArn),
        'Maximum receives': redrivePolicy(a).maxReceiveCount,
      })}
      actions={(a) => [
        sending('Send message', 'sqs:SendMessage', QueueUrl, (MessageBody, order) =>
          sqs(SendMessageCommand, { QueueUrl, MessageBody, ...order }),
        ),
        receive(QueueUrl),
        editSettings('sqs:SetQueueAttributes', settings, a, set),
        editDeadLetterQueue(a, set),
        editPolicy('sqs:SetQueueAttributes', a, set),
        redrive(a.QueueArn),
        purge(QueueUrl),
        remove([QueueUrl]),
      ]}
      tabs={(a) => ({
        'Access policy': <PolicyPanel text={a.Policy} />,
        'Redrive tasks': <RedriveTasks SourceArn={a.QueueArn} />,
        Monitoring: (
          <Monitoring
            namespace="AWS/SQS"
            dimensions={{ QueueName: nameOf(QueueUrl) }}
            charts={[
              { title: 'Messages available', metrics: ['ApproximateNumberOfMessagesVisible'], statistic: 'Maximum' },
              {
                title: 'Age of oldest message',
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
            needs={['sqs:TagQueue', 'sqs:UntagQueue']}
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
