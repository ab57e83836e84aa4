import { CloudWatchLogsClient, CreateLogStreamCommand, PutLogEventsCommand } from '@aws-sdk/client-cloudwatch-logs';
import { expect, markup, test } from './fixtures';

test('a log group is created, searched and deleted', async ({ ui, page, server }) => {
  const logs = new CloudWatchLogsClient(server.config());
  await ui.open('/cloudwatch/log-groups');
  await ui.act('Create log group');
  await ui.fill('Name', '/shop/web');
  await ui.submit('Create log group', 'is created');
  const stream = { logGroupName: '/shop/web', logStreamName: 'web-1' };
  const logEvents = [`ERROR ${markup}`, 'all is well'].map((message) => ({ message, timestamp: Date.now() }));
  await logs.send(new CreateLogStreamCommand(stream));
  await logs.send(new PutLogEventsCommand({ ...stream, logEvents }));
  await page.getByRole('link', { name: '/shop/web' }).click();
  await ui.tab('Streams');
  await page.getByRole('link', { name: 'web-1' }).click();
  await expect(page.getByText('all is well')).toBeVisible();
  await page.getByPlaceholder('Find by a filter pattern').fill('ERROR');
  await expect(page.getByText('all is well')).toBeHidden();
  await expect(page.getByText(markup)).toBeVisible();
  await ui.inspect('log-group');
  await ui.confirm('Delete', 'Deleted');
});
