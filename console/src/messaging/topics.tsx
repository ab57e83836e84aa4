import {
  CreateTopicCommand,
  DeleteTopicCommand,
  GetTopicAttributesCommand,
  ListTagsForResourceCommand,
  PublishCommand,
  SetTopicAttributesCommand,
  TagResourceCommand,
  UntagResourceCommand,
} from '@aws-sdk/client-sns';
import { sns } from '../aws/sns';
import { Monitoring } from '../cloudwatch/monitoring';
import { duration } from '../parts/format';
import { deletion, useName } from '../parts/named';
import { DetailPage } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { TagsPanel, tagCalls, toTags } from '../parts/tags';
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
import { allTopics, nameOf, topicPage } from './search';
import { Subscriptions } from './subscriptions';

const settings = { DisplayName: 'Display name', KmsMasterKeyId: 'KMS key', DeliveryPolicy: 'Delivery policy' };

const remove = (arns: string[]) =>
  deletion(arns, {
    noun: 'topic',
    needs: 'sns:DeleteTopic',
    name: nameOf,
    call: (TopicArn) => sns(DeleteTopicCommand, { TopicArn }),
    next: '/sns/topics',
    note: 'All subscriptions are deleted too.',
  });

function retriesOf({ EffectiveDeliveryPolicy }: Attributes) {
  const retry = JSON.parse(EffectiveDeliveryPolicy ?? '{}').http?.defaultHealthyRetryPolicy;
  if (!retry) return undefined;
  const delays = new Set([duration(retry.minDelayTarget), duration(retry.maxDelayTarget)]);
  return `HTTP/S retries: ${retry.numRetries}, with a delay of ${[...delays].join(' to ')}`;
}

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
      creation('topic', 'sns:CreateTopic', (Name) =>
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
      properties={(a) => ({ ARN: TopicArn, ...labeled(settings, a), 'Delivery policy': retriesOf(a) })}
      actions={(a) => [
        sending('Publish message', 'sns:Publish', TopicArn, (Message, order) =>
          sns(PublishCommand, { TopicArn, Message, ...order }),
        ),
        editSettings('sns:SetTopicAttributes', settings, a, set),
        editPolicy('sns:SetTopicAttributes', a, set),
        remove([TopicArn]),
      ]}
      tabs={(a) => ({
        Subscriptions: <Subscriptions TopicArn={TopicArn} />,
        'Access policy': <PolicyPanel text={a.Policy} />,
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
            needs={['sns:TagResource', 'sns:UntagResource']}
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
