import { S3 } from '@aws-sdk/client-s3';
import { expect, test } from './fixtures';
import { navigationURLs } from './views';

test('a key for one bucket takes one dialog, and its user meets no refusal', async ({ ui, page, server }) => {
  const [s3, Bucket] = [new S3(server.config()), 'reports'];
  for (const name of [Bucket, 'payroll']) await s3.createBucket({ Bucket: name });
  await s3.putObject({ Bucket, Key: 'march.csv', Body: Buffer.alloc(2048) });
  await ui.open('/s3/buckets');
  await expect(ui.row(Bucket).getByRole('cell')).toContainText(['1', '2 KiB']);
  await expect(page.getByRole('link', { name: 'Instances' })).toBeHidden(); // its section is folded
  await ui.act(Bucket);
  await expect(page.getByText('1 object, 2 KiB')).toBeVisible();
  await page.getByRole('tab', { name: 'Monitoring' }).click();
  await expect(page.getByRole('application', { name: 'Number of objects' })).toBeAttached(); // absent without data
  await page.getByRole('button', { name: 'Create access key' }).click();
  await page.getByRole('radio', { name: 'Write without delete' }).check();
  await expect(ui.dialog).toContainText(`aws --endpoint-url ${server.endpoint} iam create-user`);
  await ui.inspect('bucket-key');
  await ui.submit('Create access key');
  const shown = await ui.dialog.getByRole('figure', { name: 'settings' }).innerText();
  const [, accessKeyId = '', secretAccessKey = ''] = shown.match(/KEY_ID=(\S+)\s.*KEY=(\S+)/) ?? [];
  const own = new S3(server.config({ accessKeyId, secretAccessKey }));
  await expect(own.deleteObject({ Bucket, Key: 'march.csv' })).rejects.toHaveProperty('name', 'AccessDenied');
  await expect(own.listObjectsV2({ Bucket: 'payroll' })).rejects.toHaveProperty('name', 'AccessDenied');

  await ui.open('/', { accessKeyId, secretAccessKey });
  await expect(ui.region('Your buckets')).toContainText('2 KiB');
  expect(await navigationURLs(page)).toEqual(['/', '/s3/buckets', '/s3/uploads']);
  await ui.inspect('one-bucket');
  await ui.act(Bucket);
  await ui.region('Objects').getByRole('button', { name: 'Actions' }).click();
  await expect(page.getByRole('menuitem')).toHaveText(['Download', 'Share', 'Copy', 'Create directory']);
  await page.keyboard.press('Escape');
  await expect(page.getByRole('button', { name: /Delete bucket|Empty bucket|Create access key/ })).toHaveCount(0);
  await page.getByRole('button', { name: 'Upload', exact: true }).click();
  const file = { name: 'april.csv', mimeType: 'text/csv', buffer: Buffer.alloc(1024) };
  await ui.dialog.locator('input[type=file]').first().setInputFiles(file);
  await ui.submit('Upload', 'Uploads: 1 completed');
  await page.getByRole('navigation', { name: 'Services' }).getByRole('link', { name: 'Buckets' }).click();
  await expect(ui.row(Bucket)).toContainText('3 KiB');
  await expect(page.getByText(/payroll|not allowed|Show uploads/)).toHaveCount(0);
});

test('a user of one directory, and one who is denied all but S3, find their way @long', async ({ ui, server }) => {
  const s3 = new S3(server.config());
  await s3.createBucket({ Bucket: 'homes' });
  await s3.putObject({ Bucket: 'homes', Key: 'ann/notes', Body: 'x' });
  const allow = { Effect: 'Allow', Action: 's3:*', Resource: '*' };
  await ui.open('/', await server.user('ann', { ...allow, Condition: { StringLike: { 's3:prefix': 'ann/*' } } }));
  await ui.act('Open buckets');
  await ui.page.getByRole('button', { name: 'Open by name' }).click();
  await ui.fill('Name', 'homes/ann');
  await ui.submit('Open by name');
  await expect(ui.row('notes')).toBeVisible();

  await ui.open('/s3/buckets', await server.user('bob', allow, { Effect: 'Deny', NotAction: 's3:*', Resource: '*' }));
  await expect(ui.row('homes')).toBeVisible();
  expect(await navigationURLs(ui.page)).toContain('/s3/buckets');
});

test('a user whose access comes from a bucket policy is offered its actions', async ({ ui, server }) => {
  const s3 = new S3(server.config());
  const keys = await server.user('guest');
  const Principal = { AWS: (await server.signIn(keys)).arn };
  const Statement = { Effect: 'Allow', Principal, Action: 's3:*', Resource: 'arn:aws:s3:::shared' };
  await s3.createBucket({ Bucket: 'shared' });
  await s3.putBucketPolicy({ Bucket: 'shared', Policy: JSON.stringify({ Statement }) });
  await ui.open('/s3/buckets/shared', keys);
  await ui.page.getByRole('button', { name: 'Delete bucket' }).click();
  await ui.submit('Delete bucket', 'Deleted: shared');
});
