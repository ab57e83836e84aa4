import { SQS } from '@aws-sdk/client-sqs';
import { expect, markup, test } from './fixtures';

test('a topic delivers to a new queue, and explains a dropped message', async ({ ui, page, server }) => {
  const sqs = new SQS(server.config());
  await ui.open('/sqs/queues');
  await ui.act('Create queue');
  await ui.fill('Name', 'jobs');
  await ui.submit('Create queue', 'is created');
  const { QueueUrl } = await sqs.getQueueUrl({ QueueName: 'jobs' });
  const stored = async () => (await sqs.getQueueAttributes({ QueueUrl, AttributeNames: ['All'] })).Attributes ?? {};
  const Statement = { Sid: 'Earlier', Effect: 'Deny', Principal: '*', Action: 'sqs:PurgeQueue', Resource: '*' };
  const Attributes = { Policy: JSON.stringify({ Statement }) };
  await sqs.setQueueAttributes({ QueueUrl, Attributes });
  const publish = async () => {
    await ui.act('Publish message');
    await ui.fill('Message body', markup);
    await ui.submit('Publish message', 'is published');
  };

  await page.getByRole('link', { name: 'Topics' }).click();
  await ui.act('Create topic');
  await ui.fill('Name', 'news');
  await ui.submit('Create topic', 'topic is created');
  await page.getByRole('link', { name: 'news' }).click();
  await expect(page.getByRole('navigation', { name: 'Breadcrumbs' })).not.toContainText('arn:');
  await ui.act('Create subscription');
  await ui.choose('Queue ARN', 'jobs');
  await page.getByLabel('Enable raw').check();
  await ui.submit('Create subscription', 'subscription is created');
  await publish();
  await expect
    .poll(stored)
    .toMatchObject({ ApproximateNumberOfMessages: '1', Policy: expect.stringContaining('Earlier') });

  await sqs.setQueueAttributes({ QueueUrl, Attributes });
  await publish();
  await expect(ui.row('jobs')).toContainText(/does not allow sqs:SendMessage.*was dropped/);
  await expect.poll(() => server.log).toMatch(/WARN.*SNS delivery failed.*:jobs .*was dropped/);
  await ui.inspect('topic');
  await ui.act('jobs');
  await expect(page).toHaveURL(/sqs\/queues\/jobs$/);
});

test('a queue shows units, its dead-letter queue and its messages', async ({ ui, server }) => {
  const sqs = new SQS(server.config());
  await sqs.createQueue({ QueueName: 'failed' });
  const { QueueUrl } = await sqs.createQueue({ QueueName: 'jobs' });
  const MessageAttributes = { kind: { DataType: 'String', StringValue: 'order' } };
  const { MessageId = '' } = await sqs.sendMessage({ QueueUrl, MessageBody: markup, MessageAttributes });
  await ui.open('/sqs/queues/jobs');
  await ui.act('Edit settings');
  await ui.fill('Delivery delay (seconds)', '90');
  await ui.submit('Save', 'are saved');
  const details = ui.region('Details');
  await expect(details).toContainText(/period4 days.*Delivery delay1 minute 30 seconds.*message size1 MiB/);
  await ui.act('Edit dead-letter queue');
  await ui.choose('Dead-letter queue', 'failed');
  await ui.submit('Save', 'is saved');
  await expect(details.getByRole('link', { name: 'failed' })).toHaveAttribute('href', '/sqs/queues/failed');
  await ui.act('Poll for messages');
  await ui.submit('Poll for messages');
  await expect(ui.row(MessageId).getByRole('cell')).toContainText([/second|minute/, '1', 'kind: order', markup]);
  await ui.inspect('queue-messages');
});
