import { execFileSync } from 'node:child_process';
import { CloudWatchLogs } from '@aws-sdk/client-cloudwatch-logs';
import { CreateVolumeCommand, DescribeImagesCommand, EC2Client, RunInstancesCommand } from '@aws-sdk/client-ec2';
import { Route53 } from '@aws-sdk/client-route-53';
import { CreateBucketCommand, PutObjectCommand, S3Client } from '@aws-sdk/client-s3';
import { SecretsManager } from '@aws-sdk/client-secrets-manager';
import { expect, test } from './fixtures';
import { binary, type Server } from './server';

/** Creates a bucket with an object, a volume and three instances, and returns the ID of the instance shop-web. */
async function fill(server: Server) {
  const [s3, ec2] = [new S3Client(server.config()), new EC2Client(server.config())];
  await s3.send(new CreateBucketCommand({ Bucket: 'shop-photos' }));
  await s3.send(new PutObjectCommand({ Bucket: 'shop-photos', Key: 'a', Body: Buffer.alloc(3 << 20) }));
  const tags = (name: string, team: string) => [
    { Key: 'Name', Value: name },
    { Key: 'team', Value: team },
  ];
  await ec2.send(
    new CreateVolumeCommand({
      AvailabilityZone: 'us-east-1a',
      Size: 1,
      TagSpecifications: [{ ResourceType: 'volume', Tags: tags('ledger', 'sales') }],
    }),
  );
  const ImageId = (await ec2.send(new DescribeImagesCommand())).Images?.[0]?.ImageId;
  let id: string | undefined;
  for (const name of ['build', 'database', 'shop-web']) {
    const TagSpecifications = [
      { ResourceType: 'instance' as const, Tags: tags(name, name === 'build' ? 'ci' : 'sales') },
    ];
    const input = { ImageId, InstanceType: 't3.nano', MinCount: 1, MaxCount: 1, TagSpecifications } as const;
    id = (await ec2.send(new RunInstancesCommand(input))).Instances?.[0]?.InstanceId;
  }
  return id ?? '';
}

test('home leads an empty account on, and then shows what it has', async ({ ui, page, server }) => {
  await ui.open('/');
  await ui.act('Create your first bucket');
  await expect(ui.dialog.getByLabel('Name', { exact: true })).toBeFocused();
  await ui.act('Cancel', ui.dialog);
  await expect(ui.dialog).toHaveCount(0);
  await expect(page).toHaveURL(/\/s3\/buckets$/);
  await expect(page.getByRole('heading', { name: 'Buckets', level: 1 })).toBeVisible();
  await page.goBack();
  await ui.act('Launch your first instance');
  await expect(page).toHaveURL(/\/ec2\/launch/);

  await fill(server);
  const { account } = await server.signIn();
  execFileSync(binary, ['admin', 'quota', 'set', '--data', server.data, '--account', account, 'instances=3']);
  await page.getByRole('link', { name: 'Aureole' }).first().click();
  await expect(page.getByRole('link', { name: 'Instances: 3' })).toBeVisible();
  await expect(page.getByRole('link', { name: 'Stored: 3 MiB' })).toBeVisible();
  await expect(page.getByText('your first')).toHaveCount(0);
  await expect(ui.region('Needs attention')).toContainText('The quota “Instances” is used up: 3 of 3.');
  await expect(ui.region('Quotas').getByRole('progressbar', { name: /^Instances/ })).toHaveAttribute('value', '100');
  await expect(ui.region('Running instances').getByRole('row', { name: 'shop-web' })).toContainText('running');
  await expect(ui.region('Recent events')).toContainText('RunInstances');
  await expect(ui.region('Needs attention')).toContainText('There is no backup.');
  await ui.inspect('home');

  await page.getByRole('button', { name: 'Dark mode' }).click();
  await page.reload();
  await expect(page.getByRole('button', { name: 'Light mode' })).toBeVisible();
  await expect(page.locator('html')).toHaveCSS('color-scheme', 'dark');
});

test('the search finds resources by ID, name and tag, by keyboard alone @long', async ({ ui, page, server }) => {
  const id = await fill(server);
  const shopper = await server.user('shopper', { Effect: 'Allow', Action: 's3:*', Resource: '*' });
  const found = ui
    .region('Results')
    .getByRole('row')
    .filter({ has: page.getByRole('link') });
  const search = async (text: string) => {
    await page.getByRole('heading', { level: 1 }).waitFor();
    await page.keyboard.press('Alt+s');
    await page.keyboard.type(`${text}\n`);
    await page.getByRole('heading', { name: `Search for ${text}` }).waitFor();
  };
  await ui.open('/');
  await search('shop');
  await expect(found).toContainText([/shop-photos/, /shop-web/, /shopper/]);
  await ui.loaded();
  await expect(page.getByText('could not be searched')).toHaveCount(0);
  await ui.inspect('search');
  await search('sales');
  await expect(found).toHaveCount(3);
  await search(id);
  await found.getByRole('link', { name: 'shop-web' }).press('Enter');
  await expect(page).toHaveURL(`${server.console}/ec2/instances/${id}`);
  await expect(page.getByRole('heading', { level: 1 })).toHaveText('shop-web');

  await ui.open('/search?for=shop', shopper);
  await expect(found).toHaveText([/shop-photos/]);
  await expect(page.getByText(/You are not allowed to list these.*Instances/)).toBeVisible();
});

test('the keyboard skips the navigation, and a dialog starts in its first field', async ({ ui, page }) => {
  await ui.open('/s3/buckets');
  const create = page.getByRole('button', { name: 'Create bucket' });
  await create.waitFor();
  await page.keyboard.press('Tab');
  await expect(page.getByRole('link', { name: 'Skip the navigation' })).toBeInViewport();
  for (const key of ['Enter', 'Tab', 'Tab', 'Tab', 'Enter']) await page.keyboard.press(key);
  await expect(ui.dialog.getByRole('textbox', { name: 'Name' })).toBeFocused();
  await page.keyboard.press('Escape');
  await expect(create).toBeFocused();
});

test('the search shows secrets, zones and log groups while another service hangs', async ({ ui, page, server }) => {
  await new SecretsManager(server.config()).createSecret({ Name: 'shop-password', SecretString: 'x' });
  await new Route53(server.config()).createHostedZone({ Name: 'shop.example', CallerReference: '1' });
  await new CloudWatchLogs(server.config()).createLogGroup({ logGroupName: '/apps/shop' });
  // The test ends the hanging request by firing its timeout, and so does not depend on the clock.
  await page.addInitScript(() => {
    AbortSignal.timeout = () => {
      const timeout = new AbortController();
      addEventListener('expire', () => timeout.abort(new DOMException('', 'TimeoutError')));
      return timeout.signal;
    };
  });
  await page.route(/x-id=ListBuckets/, () => {});
  await ui.open('/search?for=shop');
  await expect(ui.region('Results').getByRole('link')).toHaveText(['shop.example.', '/apps/shop', 'shop-password']);
  await page.evaluate(() => dispatchEvent(new Event('expire')));
  await expect(page.getByRole('main')).toContainText(/could not be searched:.*Buckets.*The request timed out/);
});
