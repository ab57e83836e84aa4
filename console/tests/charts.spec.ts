import { CloudWatch } from '@aws-sdk/client-cloudwatch';
import {
  CreateBucketCommand,
  DeleteBucketPolicyCommand,
  ListBucketInventoryConfigurationsCommand,
  PutObjectCommand,
  S3Client,
} from '@aws-sdk/client-s3';
import { expect, test } from './fixtures';

test('a bucket gets an inventory, and shows its report and a failure @long', async ({ ui, server }) => {
  const s3 = new S3Client(server.config());
  for (const Bucket of ['photos', 'reports']) await s3.send(new CreateBucketCommand({ Bucket }));
  await ui.open('/s3/buckets/photos?tab=management');
  const table = ui.region('Inventories');
  await ui.act('Create inventory', table);
  await ui.fill('Name', 'everything');
  await ui.choose('Destination bucket', 'reports');
  await expect(ui.dialog.getByText('StorageClass', { exact: true })).toBeVisible();
  await ui.inspect('inventory-form');
  await ui.submit('Create inventory', 'The inventory is saved');
  await expect(ui.row('everything').getByRole('link')).toHaveAttribute('href', /reports\?key=photos.*manifest\.json/);

  await s3.send(new DeleteBucketPolicyCommand({ Bucket: 'reports' }));
  await ui.select('everything');
  await ui.act('Edit inventory', table);
  await ui.choose('Format', 'CSV');
  await ui.submit('Save', 'The inventory is saved');
  await expect(ui.row('everything')).toContainText(/CSV.*must allow s3.amazonaws.com/);
  await ui.inspect('inventory');

  await ui.act('Delete inventory', table);
  await ui.submit('Delete inventory', 'Deleted: everything');
  const left = await s3.send(new ListBucketInventoryConfigurationsCommand({ Bucket: 'photos' }));
  expect(left.InventoryConfigurationList ?? []).toEqual([]);
});

test('requests appear in the charts of their bucket and of the operator @long', async ({ ui, server, page }) => {
  test.setTimeout(400_000); // metrics are recorded once a minute
  const s3 = new S3Client(server.config());
  for (const Bucket of ['notes', 'videos']) await s3.send(new CreateBucketCommand({ Bucket }));
  await ui.open('/s3/buckets/videos?tab=request-metrics');
  await ui.confirm('Create filter', 'The filter is saved');
  await s3.send(new PutObjectCommand({ Bucket: 'videos', Key: 'a', Body: Buffer.alloc(3 << 20) }));
  for (const Key of ['a', 'b']) await s3.send(new PutObjectCommand({ Bucket: 'notes', Key, Body: 'x' }));
  const drawn = (title: string) =>
    expect(async () => {
      await page.getByRole('button', { name: 'Reload' }).first().click();
      await expect(ui.region(title).getByRole('application').first()).toBeVisible({ timeout: 5000 });
    }).toPass();
  await drawn('Traffic');
  await ui.inspect('request-metrics');

  await ui.open('/operator/charts');
  for (const title of ['Requests per second', 'Errors per second', 'Throughput per second', 'S3 latency']) {
    await drawn(title);
  }
  await ui.inspect('charts');
  await ui.tab('Capacity');
  await drawn('Used disk space');
  await expect(ui.region('Forecast')).toContainText('a forecast needs 24 hours of history, and has 0');
  await ui.inspect('charts-capacity');
  await ui.tab('Hosts');
  await drawn('Memory utilization');
  await ui.tab('Top usage');
  const largest = ui.region('Largest buckets').getByRole('row').nth(1);
  await expect(largest).toContainText(/videos.*3(\.0)? MiB/);
  await page.getByRole('button', { name: 'By objects' }).click();
  await expect(largest).toContainText('notes');
  await ui.inspect('charts-top');
});

test('a chart leaves a gap where there is no data', async ({ ui, server }) => {
  const now = Date.now();
  const MetricData = [40, 39, 38, 25, 10, 9].map((minutes) => ({
    MetricName: 'Depth',
    Value: minutes,
    Timestamp: new Date(now - minutes * 60_000),
  }));
  await new CloudWatch(server.config()).putMetricData({ Namespace: 'App', MetricData });
  await ui.open('/cloudwatch/metrics/details?namespace=App&name=Depth');
  await expect(ui.region('Chart').locator('g[aria-label=Depth] > path')).toHaveCount(3);
});
