import {
  GetQueueAttributesCommand,
  ListQueuesCommand,
  SetQueueAttributesCommand,
  SQSClient,
} from '@aws-sdk/client-sqs';
import { expect, markup, test } from './fixtures';

test('a message goes from a new topic to a new queue', async ({ ui, page, server }) => {
  const sqs = new SQSClient(server.config());
  await ui.open('/sqs/queues');
  await ui.act('Create queue');
  await ui.fill('Name', 'jobs');
  await ui.submit('Create queue', 'is created');
  const QueueUrl = (await sqs.send(new ListQueuesCommand())).QueueUrls?.[0];
  const stored = async () =>
    (await sqs.send(new GetQueueAttributesCommand({ QueueUrl, AttributeNames: ['All'] }))).Attributes ?? {};
  const Policy = '{"Statement":{"Effect":"Allow","Principal":"*","Action":"sqs:SendMessage","Resource":"*"}}';
  await sqs.send(new SetQueueAttributesCommand({ QueueUrl, Attributes: { Policy } }));

  await page.getByRole('link', { name: 'Topics' }).click();
  await ui.act('Create topic');
  await ui.fill('Name', 'news');
  await ui.submit('Create topic', 'topic is created');
  await page.getByRole('link', { name: 'news' }).click();
  await ui.act('Subscribe');
  await ui.fill('Endpoint', (await stored()).QueueArn ?? '');
  await page.getByLabel('Deliver without').check();
  await ui.submit('Subscribe', 'subscription is created');
  await ui.act('Publish');
  await ui.fill('Body', markup);
  await ui.submit('Publish', 'is sent');
  await expect.poll(stored).toMatchObject({ ApproximateNumberOfMessages: '1' });

  await page.getByRole('link', { name: 'Queues' }).click();
  await page.getByRole('link', { name: 'jobs' }).click();
  await ui.act('Edit settings');
  await ui.fill('Delay in seconds', '5');
  await ui.submit('Save', 'are saved');
  expect((await stored()).DelaySeconds).toBe('5');
  await ui.act('Show messages');
  await page.getByRole('button', { name: 'Show messages' }).click();
  await expect(page.getByText(markup)).toBeVisible();
});
