import {
  CreateTopicCommand,
  DeleteTopicCommand,
  GetTopicAttributesCommand,
  ListSubscriptionsByTopicCommand,
  ListTagsForResourceCommand,
  PublishCommand,
  SetTopicAttributesCommand,
  SubscribeCommand,
  type Subscription,
  TagResourceCommand,
  UnsubscribeCommand,
  UntagResourceCommand,
} from '@aws-sdk/client-sns';
import { allPages } from '../aws/call';
import { sns } from '../aws/sns';
import { Monitoring } from '../cloudwatch/monitoring';
import { action } from '../parts/action';
import { CheckField, SelectField, TextField } from '../parts/fields';
import { deletion, useName } from '../parts/named';
import { DetailPage } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { TagsPanel, tagCalls, toTags } from '../parts/tags';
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
import { allTopics, nameOf, topicPage } from './search';

const settings = { DisplayName: 'Display name', KmsMasterKeyId: 'KMS key', DeliveryPolicy: 'Delivery policy' };

const remove = (arns: string[]) =>
  deletion(arns, {
    noun: 'topic',
    name: nameOf,
    call: (TopicArn) => sns(DeleteTopicCommand, { TopicArn }),
    next: '/sns/topics',
    note: 'All subscriptions are deleted too.',
  });

const subscribe = (TopicArn: string) =>
  action({
    label: 'Subscribe',
    initial: { Protocol: 'sqs', Endpoint: '', raw: false, filter: '' },
    fields: (form) => (
      <>
        <SelectField
          label="Protocol"
          choices={['sqs', 'https', 'http', 'email', 'email-json']}
          {...form.bind('Protocol')}
        />
        <TextField
          label="Endpoint"
          description="A URL, a mail address, or the ARN of a queue whose policy lets this topic send."
          {...form.bind('Endpoint')}
        />
        <CheckField label="Deliver without the JSON envelope" {...form.bind('raw')} />
        <TextField label="Filter policy" placeholder='{"kind": ["order"]}' rows={3} {...form.bind('filter')} />
      </>
    ),
    calls: ({ raw, filter, ...to }) => [
      sns(SubscribeCommand, {
        TopicArn,
        ...to,
        Attributes: { ...(raw && { RawMessageDelivery: 'true' }), ...(filter && { FilterPolicy: filter }) },
      }),
    ],
    done: 'The subscription is created.',
  });

const isConfirmed = (s: Subscription) => s.SubscriptionArn?.startsWith('arn:');

const Subscriptions = ({ TopicArn }: { TopicArn: string }) => (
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
      Endpoint: (s) => s.Endpoint,
      Protocol: (s) => s.Protocol,
      State: (s) => (isConfirmed(s) ? 'Confirmed' : 'Pending'),
      Owner: (s) => s.Owner,
    }}
    actions={(rows) => [
      deletion(rows.filter(isConfirmed), {
        noun: 'subscription',
        name: (s) => s.Endpoint,
        call: ({ SubscriptionArn }) => sns(UnsubscribeCommand, { SubscriptionArn }),
      }),
      subscribe(TopicArn),
    ]}
  />
);

export const Topics = () => (
  <ResourceTable<string>
    page
    title="Topics"
    rows={allTopics()}
    id={nameOf}
    href={topicPage}
    columns={{ Name: nameOf, Type: typeOf, ARN: (arn) => arn }}
    empty="There are no topics yet. A topic sends each message to all its subscribers."
    actions={(arns) => [
      remove(arns),
      creation('topic', (Name) =>
        sns(CreateTopicCommand, { Name, Attributes: isFifo(Name) ? { FifoTopic: 'true' } : undefined }),
      ),
    ]}
  />
);

export function Topic() {
  const TopicArn = useName();
  const of = { ResourceArn: TopicArn };
  const set: Setter = (AttributeName, AttributeValue) =>
    sns(SetTopicAttributesCommand, { TopicArn, AttributeName, AttributeValue });
  return (
    <DetailPage
      title={nameOf(TopicArn)}
      call={sns(GetTopicAttributesCommand, { TopicArn }).map((out) => out.Attributes ?? {})}
      properties={(a) => ({ ARN: TopicArn, ...labeled(settings, a) })}
      actions={(a) => [
        sending('Publish', TopicArn, (Message, order) => sns(PublishCommand, { TopicArn, Message, ...order })),
        editSettings(settings, a, set),
        editPolicy(a, set),
        remove([TopicArn]),
      ]}
      tabs={(a) => ({
        Subscriptions: <Subscriptions TopicArn={TopicArn} />,
        Policy: <PolicyPanel text={a.Policy} />,
        Monitoring: (
          <Monitoring
            namespace="AWS/SNS"
            dimensions={{ TopicName: nameOf(TopicArn) }}
            charts={[
              { title: 'Messages', metrics: ['NumberOfMessagesPublished'], statistic: 'Sum' },
              {
                title: 'Deliveries',
                metrics: ['NumberOfNotificationsDelivered', 'NumberOfNotificationsFailed'],
                statistic: 'Sum',
              },
            ]}
          />
        ),
        Tags: (
          <TagsPanel
            tags={sns(ListTagsForResourceCommand, of).map((out) => toTags(out.Tags))}
            save={tagCalls(
              (Tags) => sns(TagResourceCommand, { ...of, Tags }),
              (TagKeys) => sns(UntagResourceCommand, { ...of, TagKeys }),
            )}
          />
        ),
      })}
    />
  );
}
