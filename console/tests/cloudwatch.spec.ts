import {
  CloudWatchClient,
  DescribeAlarmsCommand,
  PutCompositeAlarmCommand,
  PutMetricDataCommand,
} from '@aws-sdk/client-cloudwatch';
import { DescribeImagesCommand, EC2Client, RunInstancesCommand } from '@aws-sdk/client-ec2';
import { CreateBucketCommand, PutObjectCommand, S3Client } from '@aws-sdk/client-s3';
import { expect, markup, test } from './fixtures';

test('a metric is found and drawn, and gets an alarm that is edited and deleted', async ({ ui, page, server }) => {
  const client = new CloudWatchClient(server.config());
  const stored = async () => (await client.send(new DescribeAlarmsCommand())).MetricAlarms;
  const Dimensions = [{ Name: 'Queue', Value: markup }];
  const MetricData = Array.from({ length: 50 }, (_, i) => ({
    MetricName: i === 49 ? 'Other' : 'Depth',
    Dimensions,
    Timestamp: new Date(Date.now() - i * 60_000),
    Value: 400 + 300 * Math.sin(i / 4),
  }));
  await client.send(new PutMetricDataCommand({ Namespace: 'Shop', MetricData }));
  await ui.open('/cloudwatch/metrics?q=Depth');
  await expect(ui.row('Depth')).toContainText(markup);
  await expect(ui.row('Other')).toHaveCount(0);
  await page.getByRole('link', { name: 'Depth' }).click();
  await expect(ui.region('Chart')).toContainText('600'); // on the axis
  await ui.choose('Statistic', 'p99');
  await ui.act('Create alarm');
  await ui.fill('Name', 'deep/queue');
  await ui.fill('Threshold', '650.5');
  await ui.submit('Create alarm', 'The alarm deep/queue is saved');
  await expect(ui.region('Chart')).toContainText('Threshold');
  await ui.inspect('alarm');

  await ui.confirm('Disable actions', 'The actions are disabled');
  await expect(ui.region('Details')).toContainText('Actions enabledNo'); // the form keeps what the page shows
  await ui.act('Edit alarm');
  await ui.fill('Evaluation periods', '3');
  await ui.submit('Save');
  await expect(ui.region('Details')).toContainText('p99 of Depth > 650.5 in 1 of 3 periods of 5 min');
  expect(await stored()).toMatchObject([{ Dimensions, ExtendedStatistic: 'p99', ActionsEnabled: false }]);
  await ui.tab('History');
  await expect(ui.row('"deep/queue" updated')).toHaveCount(2);
  await ui.confirm('Delete', 'Deleted: deep/queue');
  expect(await stored()).toEqual([]);
});

test('a dashboard shows metrics, text and a composite alarm', async ({ ui, page, server }) => {
  const client = new CloudWatchClient(server.config());
  const MetricData = [612, 345].map((Value, i) => ({
    MetricName: 'Jobs',
    Dimensions: [{ Name: 'Host', Value: `host${i}` }],
    Value,
  }));
  await client.send(new PutMetricDataCommand({ Namespace: 'Board', MetricData }));
  await client.send(new PutCompositeAlarmCommand({ AlarmName: 'always', AlarmRule: 'NOT FALSE' }));
  const widgets = [
    { type: 'metric', properties: { title: 'Found', metrics: [[{ expression: "SEARCH('{Board,Host}', 'Sum')" }]] } },
    {
      type: 'metric',
      properties: {
        title: 'Latest',
        view: 'singleValue',
        metrics: [
          ['Board', 'Jobs', 'Host', 'host0'],
          ['...', 'host1'],
        ],
      },
    },
    { type: 'text', properties: { markdown: markup, title: {} } },
    { type: 'alarm', properties: { title: 'States', alarms: ['always'] } },
  ];
  await ui.open('/cloudwatch/dashboards');
  await ui.act('Create dashboard');
  await ui.fill('Name', 'ops');
  await ui.fill('Body', JSON.stringify({ widgets }));
  await ui.submit('Create dashboard', 'The dashboard ops is saved');
  await expect(ui.region('Found')).toContainText('host1');
  await expect(ui.region('Latest')).toContainText('345');
  await expect(ui.region('Text')).toContainText(markup);
  await ui.inspect('dashboard');
  await page.getByRole('link', { name: 'always' }).click();
  await expect(ui.region('Details')).toContainText('NOT FALSE');
  await ui.confirm('Delete', 'Deleted: always');
});

test('the pages of an instance, its volume and a bucket draw what the server measures @long', async ({
  ui,
  server,
}) => {
  test.setTimeout(240_000);
  const [ec2, s3] = [new EC2Client(server.config()), new S3Client(server.config())];
  await s3.send(new CreateBucketCommand({ Bucket: 'measured' }));
  await s3.send(new PutObjectCommand({ Bucket: 'measured', Key: 'k', Body: 'x'.repeat(50_000) }));
  await server.stop('SIGTERM'); // buckets are measured at the first full minute, and then hourly
  await server.start();
  const ImageId = (await ec2.send(new DescribeImagesCommand())).Images?.[0]?.ImageId;
  const [instance] = (await ec2.send(new RunInstancesCommand({ ImageId, MinCount: 1, MaxCount: 1 }))).Instances ?? [];
  await ui.open(`/ec2/instances/${instance?.InstanceId}?tab=monitoring`);
  await ui.act('Turn on detailed monitoring', ui.region('Monitoring'));
  await ui.submit('Turn on detailed monitoring', 'Detailed monitoring is on');
  await expect(ui.region('CPU utilization')).toContainText('0 %', { timeout: 170_000 });
  await ui.inspect('instance-monitoring');
  await ui.tab('Storage');
  await ui.page.getByRole('link', { name: /^vol-/ }).click();
  await ui.page.getByRole('heading', { name: /^vol-/ }).waitFor();
  await ui.tab('Monitoring');
  await expect(ui.region('Traffic')).toContainText('No data'); // simulated instances have no disks
  await ui.open('/s3/buckets/measured?tab=monitoring');
  await expect(ui.region('Size')).toContainText('KiB');
  await ui.inspect('bucket-monitoring');
});
