import { ListTopicsCommand } from '@aws-sdk/client-sns';
import { ListQueuesCommand } from '@aws-sdk/client-sqs';
import { allPages } from '../aws/call';
import { sns } from '../aws/sns';
import { sqs } from '../aws/sqs';
import type { Search } from '../section';
import { getSession } from '../session';
import { settings } from '../settings';

/** Returns the name in the URL of a queue or in the ARN of a topic. */
export const nameOf = (id: string) => id.split(/[/:]/).at(-1) ?? '';
export const queuePage = (url: string) => `/sqs/queues/${nameOf(url)}`;
export const topicPage = (arn: string) => `/sns/topics/${encodeURIComponent(arn)}`;

export const findQueues = (prefix: string, NextToken?: string) =>
  sqs(ListQueuesCommand, { QueueNamePrefix: prefix || undefined, MaxResults: 25, NextToken }).map((out) => ({
    items: out.QueueUrls ?? [],
    next: out.NextToken,
  }));

export const allTopics = () =>
  allPages((NextToken) =>
    sns(ListTopicsCommand, { NextToken }).map((out) => ({
      items: (out.Topics ?? []).map((t) => t.TopicArn ?? ''),
      next: out.NextToken,
    })),
  );

export const search: Search = (text) => ({
  Queues: findQueues(text).map(({ items }) => items.map((url) => ({ id: nameOf(url), href: queuePage(url) }))),
  Topics: allTopics().map((all) =>
    all.map((arn) => ({ id: nameOf(arn), href: topicPage(arn) })).filter((t) => t.id.includes(text)),
  ),
});

/** Lists this account's queues as the choices of a field. The values are ARNs. */
export const queueChoices = (prefix: string) =>
  findQueues(prefix).map(({ items }) =>
    items
      .map(nameOf)
      .map((label) => ({ label, value: `arn:aws:sqs:${settings.region}:${getSession()?.account}:${label}` })),
  );
