import {
  GetSubscriptionAttributesCommand,
  ListSubscriptionsByTopicCommand,
  SubscribeCommand,
  type Subscription,
  UnsubscribeCommand,
} from '@aws-sdk/client-sns';
import { GetQueueAttributesCommand, GetQueueUrlCommand, SetQueueAttributesCommand } from '@aws-sdk/client-sqs';
import StatusIndicator from '@cloudscape-design/components/status-indicator';
import { allPages, Call } from '../aws/call';
import { quote } from '../aws/cli';
import { sns } from '../aws/sns';
import { sqs } from '../aws/sqs';
import { action } from '../parts/action';
import { arnLinks } from '../parts/arn';
import { CheckField, SelectField, TextField } from '../parts/fields';
import { State, time, Wrapped } from '../parts/format';
import { useCall } from '../parts/load';
import { deletion } from '../parts/named';
import { ResourceTable } from '../parts/table';
import { nameOf, queueChoices } from './search';

/** Adds a statement to a queue's access policy that lets the topic send, and keeps the other statements. */
function allowTopic(topic: string, queue: string) {
  const statement = {
    Effect: 'Allow',
    Principal: { Service: 'sns.amazonaws.com' },
    Action: 'sqs:SendMessage',
    Resource: queue,
    Condition: { ArnEquals: { 'aws:SourceArn': topic } },
  };
  const text = JSON.stringify(statement);
  return Call.of(`# Add to the access policy of the queue: ${quote(text)}`, async (signal) => {
    const name = { QueueName: nameOf(queue), QueueOwnerAWSAccountId: queue.split(':')[4] };
    const { QueueUrl } = await sqs(GetQueueUrlCommand, name).run(signal);
    const { Attributes } = await sqs(GetQueueAttributesCommand, { QueueUrl, AttributeNames: ['Policy'] }).run(signal);
    const policy = JSON.parse(Attributes?.Policy || '{"Version": "2012-10-17"}');
    if (JSON.stringify(policy).includes(text)) return;
    policy.Statement = [policy.Statement ?? [], statement].flat();
    await sqs(SetQueueAttributesCommand, { QueueUrl, Attributes: { Policy: JSON.stringify(policy) } }).run(signal);
  });
}

const protocols = [
  { value: 'own queue', label: 'SQS' },
  { value: 'sqs', label: 'SQS in another account', hint: "The queue's ARN. Its access policy must allow this topic." },
  { value: 'https', label: 'HTTPS', hint: 'A URL.' },
  { value: 'http', label: 'HTTP', hint: 'A URL.' },
  { value: 'email', label: 'Email', hint: 'An email address.' },
  { value: 'email-json', label: 'Email-JSON', hint: 'An email address.' },
];

const subscribe = (TopicArn: string) =>
  action({
    label: 'Create subscription',
    needs: 'sns:Subscribe',
    initial: { protocol: 'own queue', Endpoint: '', allow: true, raw: false, filter: '' },
    fields: ({ values, set, bind }) => (
      <>
        <SelectField
          label="Protocol"
          choices={protocols}
          value={values.protocol}
          onChange={(protocol) => set({ protocol, Endpoint: '' })}
        />
        {values.protocol === 'own queue' ? (
          <>
            <SelectField label="Queue ARN" choices={queueChoices} {...bind('Endpoint')} />
            <CheckField
              label="Allow this topic to send messages to the queue"
              description="Adds a statement to the queue's access policy. Without that permission, messages are dropped."
              {...bind('allow')}
            />
          </>
        ) : (
          <TextField
            label="Endpoint"
            description={protocols.find((p) => p.value === values.protocol)?.hint}
            {...bind('Endpoint')}
          />
        )}
        <CheckField label="Enable raw message delivery" {...bind('raw')} />
        <TextField label="Filter policy" placeholder='{"kind": ["order"]}' rows={3} {...bind('filter')} />
      </>
    ),
    calls: ({ protocol, Endpoint, allow, raw, filter }): Call<unknown>[] => {
      const own = protocol === 'own queue';
      if (!Endpoint) throw new Error(own ? 'Choose a queue.' : 'Enter an endpoint.');
      const create = sns(SubscribeCommand, {
        TopicArn,
        Protocol: own ? 'sqs' : protocol,
        Endpoint,
        Attributes: { ...(raw && { RawMessageDelivery: 'true' }), ...(filter && { FilterPolicy: filter }) },
      });
      // The policy comes first, so that no message is dropped between the two calls.
      return own && allow ? [allowTopic(TopicArn, Endpoint), create] : [create];
    },
    done: 'The subscription is created.',
  });

const isConfirmed = (s: Subscription) => s.SubscriptionArn?.startsWith('arn:');

function LastFailure({ SubscriptionArn }: Subscription) {
  const { data, error } = useCall(sns(GetSubscriptionAttributesCommand, { SubscriptionArn }), 5000);
  if (error) return `Unknown (${error.name})`;
  const { LastDeliveryFailure: reason, LastDeliveryFailureTime: at } = data?.Attributes ?? {};
  if (!reason) return '–';
  return (
    <>
      <StatusIndicator type="error">{time(at)}</StatusIndicator>
      <Wrapped>{reason}</Wrapped>
    </>
  );
}

export const Subscriptions = ({ TopicArn }: { TopicArn: string }) => (
  <ResourceTable<Subscription>
    title="Subscriptions"
    rows={allPages((NextToken) =>
      sns(ListSubscriptionsByTopicCommand, { TopicArn, NextToken }).map((out) => ({
        items: out.Subscriptions ?? [],
        next: out.NextToken,
      })),
    )}
    id={(s) => `${s.Protocol} ${s.Endpoint}`}
    columns={{
      Endpoint: (s) => arnLinks(s.Endpoint),
      Protocol: (s) => s.Protocol,
      Status: (s) => <State value={isConfirmed(s) ? 'Confirmed' : 'Pending'} />,
      Owner: (s) => s.Owner,
      'Last delivery failure': (s) => isConfirmed(s) && <LastFailure {...s} />,
    }}
    actions={(rows) => [
      deletion(rows.filter(isConfirmed), {
        noun: 'subscription',
        needs: 'sns:Unsubscribe',
        name: (s) => s.Endpoint,
        call: ({ SubscriptionArn }) => sns(UnsubscribeCommand, { SubscriptionArn }),
      }),
      subscribe(TopicArn),
    ]}
  />
);
