import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { AttachRolePolicyCommand, CreateRoleCommand, IAMClient } from '@aws-sdk/client-iam';
import { CreateAliasCommand, CreateKeyCommand, KMSClient } from '@aws-sdk/client-kms';
import { type LifecycleRule, S3 } from '@aws-sdk/client-s3';
import { type Console, expect, markup, test } from './fixtures';
import { binary, type Server } from './server';

const Bucket = 'photos';

async function withBuckets(server: Server, ...others: string[]) {
  const s3 = new S3(server.config());
  for (const name of [Bucket, ...others]) await s3.createBucket({ Bucket: name });
  return s3;
}

async function createKey(server: Server) {
  const kms = new KMSClient(server.config());
  const { KeyMetadata } = await kms.send(new CreateKeyCommand());
  await kms.send(new CreateAliasCommand({ AliasName: 'alias/photos', TargetKeyId: KeyMetadata?.KeyId }));
  return KeyMetadata?.Arn ?? '';
}

/** Runs an action of a panel, and waits until the panel shows the change. */
async function change(ui: Console, title: string, name: string, shown: string | RegExp, fill?: () => Promise<unknown>) {
  await ui.act(name, ui.region(title));
  await fill?.();
  await ui.submit(name.startsWith('Edit') ? 'Save' : name, /^(Saved|Removed|Deleted): |are saved/);
  await expect(ui.region(title)).toContainText(shown);
}

const documentOf = async (ui: Console) =>
  JSON.parse(await ui.dialog.getByRole('figure', { name: 'document' }).locator('pre').innerText());

test('a lifecycle rule is edited, and all that the form does not touch stays @long', async ({ ui, page, server }) => {
  const s3 = await withBuckets(server);
  const stored = () => s3.getBucketLifecycleConfiguration({ Bucket });
  const dated: LifecycleRule = {
    ID: 'dated',
    Status: 'Enabled',
    Filter: { Tag: { Key: 'note', Value: 'old' } },
    Expiration: { Date: new Date('2040-01-01') },
    NoncurrentVersionTransitions: [{ NoncurrentDays: 5, NewerNoncurrentVersions: 2, StorageClass: 'GLACIER' }],
  };
  const other: LifecycleRule = { ID: markup, Status: 'Disabled', Filter: { Prefix: 'a/' }, Expiration: { Days: 1 } };
  const TransitionDefaultMinimumObjectSize = 'varies_by_storage_class';
  const put = (...Rules: LifecycleRule[]) =>
    s3.putBucketLifecycleConfiguration({
      Bucket,
      LifecycleConfiguration: { Rules },
      TransitionDefaultMinimumObjectSize,
    });
  await put(other, dated);

  await ui.open(`/s3/buckets/${Bucket}?tab=management`);
  await ui.select('dated');
  const edited = { ...dated, Filter: { And: { Prefix: 'logs/', Tags: [{ Key: 'note', Value: 'old' }] } } };
  await change(ui, 'Lifecycle rules', 'Edit lifecycle rule', 'logs/*, tag note=old', async () => {
    await ui.fill('Prefix', 'logs/');
    expect((await documentOf(ui)).Rules[1].Filter).toEqual(edited.Filter);
    await ui.inspect('lifecycle-rule');
  });
  expect((await stored()).Rules).toEqual([other, edited]);
  expect(await stored()).toMatchObject({ TransitionDefaultMinimumObjectSize });
  await ui.inspect('bucket-management');

  await ui.act('Delete lifecycle rule');
  await put(dated);
  await ui.submit('Delete lifecycle rule');
  await expect(ui.dialog).toContainText('Somebody has changed this setting in the meantime');
  expect((await stored()).Rules).toEqual([dated]);
  await ui.act('Cancel', ui.dialog);
  await expect(ui.row(markup)).toHaveCount(0);
  await change(ui, 'Lifecycle rules', 'Delete lifecycle rule', 'Objects stay until they are deleted');
  await expect(stored()).rejects.toMatchObject({ name: 'NoSuchLifecycleConfiguration' });

  await change(ui, 'Lifecycle rules', 'Create lifecycle rule', 'Expire after 400 days', async () => {
    await ui.fill('Name', 'new');
    await ui.fill('Expire after days', '4');
    await ui.act('Add transition', ui.dialog);
    await ui.submit('Create lifecycle rule');
    await expect(ui.dialog.getByRole('alert').filter({ hasText: 'must be greater' })).toBeInViewport();
    await ui.fill('Expire after days', '400');
    await ui.choose('Move to', 'DEEP_ARCHIVE');
    await ui.fill('Delete after days', '7');
    await ui.fill('Abort incomplete uploads after days', '2');
    await page.getByLabel('Enabled').uncheck();
  });
  expect((await stored()).Rules).toMatchObject([
    {
      ID: 'new',
      Status: 'Disabled',
      Expiration: { Days: 400 },
      Transitions: [{ Days: 30, StorageClass: 'DEEP_ARCHIVE' }],
      NoncurrentVersionExpiration: { NoncurrentDays: 7 },
      AbortIncompleteMultipartUpload: { DaysAfterInitiation: 2 },
    },
  ]);
});

test('the properties of a bucket are set and removed @long', async ({ ui, page, server }) => {
  const [s3, key] = [await withBuckets(server, 'logs'), await createKey(server)];
  const keyId = key.replace(/.*\//, '');
  await ui.open(`/s3/buckets/${Bucket}`);
  await page.getByRole('tab', { name: 'Properties' }).click();
  await change(ui, 'Versioning', 'Edit versioning', 'Suspended', () => ui.choose('Status', /^Suspended/));
  await change(ui, 'Versioning', 'Edit versioning', 'Enabled', () => ui.choose('Status', 'Enabled'));
  await change(ui, 'Default encryption', 'Edit encryption', keyId, async () => {
    await ui.choose('Method', /^SSE-KMS/);
    await ui.choose('KMS key', 'alias/photos');
    await page.getByLabel('Block customer-provided keys').check();
    await ui.inspect('bucket-encryption');
  });
  await expect(ui.region('Default encryption')).toContainText('SSE-C blockedYes');
  await change(ui, 'Object Lock', 'Edit object lock', '2 years', async () => {
    await ui.choose('Default retention', 'Governance');
    await ui.fill('Or years', '2');
  });
  await s3.putObject({ Bucket, Key: 'a', Body: 'a' });
  const head = await s3.headObject({ Bucket, Key: 'a' });
  expect(head).toMatchObject({ SSEKMSKeyId: key, ObjectLockMode: 'GOVERNANCE', VersionId: expect.any(String) });

  await change(ui, 'Tags', 'Edit tags', 'team', async () => {
    await ui.act('Add tag', ui.dialog);
    await ui.fill('Tag key', 'team');
  });
  expect((await s3.getBucketTagging({ Bucket })).TagSet).toEqual([{ Key: 'team', Value: '' }]);
  await change(ui, 'Server access logging', 'Edit logging', markup, async () => {
    await ui.choose('Target bucket', 'logs');
    await ui.fill('Target prefix', markup);
    await page.getByLabel('Partition by date').last().check();
  });
  expect((await s3.getBucketLogging({ Bucket })).LoggingEnabled).toMatchObject({
    TargetBucket: 'logs',
    TargetObjectKeyFormat: { PartitionedPrefix: {} },
  });

  await change(ui, 'Static website', 'Edit website', 'index.html');
  await change(ui, 'Routing rules', 'Create routing rule', 'new/', async () => {
    await ui.fill('Key prefix equals', 'old/');
    await ui.fill('Replace the prefix with', 'new/');
  });
  await change(ui, 'Static website', 'Edit website', '404.html', () => ui.fill('Error document', '404.html'));
  expect(await s3.getBucketWebsite({ Bucket })).toMatchObject({
    ErrorDocument: { Key: '404.html' },
    RoutingRules: [{ Condition: { KeyPrefixEquals: 'old/' }, Redirect: { ReplaceKeyPrefixWith: 'new/' } }],
  });
  await page.evaluate(() => scrollTo(0, 0));
  await ui.inspect('bucket-properties');
  await ui.select('number 1');
  await change(ui, 'Routing rules', 'Delete routing rule', 'No requests are redirected');
  await change(ui, 'Static website', 'Edit website', 'www.example', async () => {
    await page.getByLabel('Redirect all requests').check();
    await ui.fill('Host name', 'www.example');
  });

  await change(ui, 'Static website', 'Remove website', 'not a website');
  await change(ui, 'Server access logging', 'Remove logging', 'not logged');
  await change(ui, 'Tags', 'Edit tags', 'There are none', () => ui.act('Remove', ui.dialog));
  await change(ui, 'Object Lock', 'Edit object lock', 'None', () => ui.choose('Default retention', 'None'));
  await page.getByRole('link', { name: keyId }).click();
  await expect(ui.region('Details')).toContainText('alias/photos');
  await page.goBack();
  await change(ui, 'Default encryption', 'Remove encryption', 'only if their writer asks');
  expect((await s3.putObject({ Bucket, Key: 'b', Body: 'b' })).ServerSideEncryption).toBeUndefined();
});

test('a bucket is made public, opened to another site, and blocked @long', async ({ ui, page, server }) => {
  const s3 = await withBuckets(server);
  await s3.putObject({ Bucket, Key: 'a', Body: 'a' });
  const anonymous = (path: string) =>
    fetch(`${server.endpoint}/${Bucket}${path}`, { headers: { Origin: 'https://b.example' } });
  await ui.open(`/s3/buckets/${Bucket}?tab=permissions`);
  await change(ui, 'Bucket policy', 'Edit policy', 'This policy is public', async () => {
    await expect(ui.dialog.getByRole('log')).toContainText('A policy needs a Statement');
    await ui.choose('Add an example statement', 'Let everybody read');
    await ui.choose('Add an example statement', 'Receive access logs');
    await expect(ui.dialog.getByRole('log')).toHaveText('No errors found');
  });
  expect((await anonymous('/a')).status).toBe(200);

  const cors = 'Cross-origin resource sharing';
  await change(ui, cors, 'Create CORS rule', 'https://a.example, https://b.example', async () => {
    await ui.fill('Name', markup);
    await ui.fill('Allowed origins', 'https://a.example\n\nhttps://b.example\n');
    await ui.choose('Allowed methods', 'PUT');
    await ui.fill('Exposed headers', 'ETag');
  });
  expect(Object.fromEntries((await anonymous('/a')).headers)).toMatchObject({
    'access-control-allow-origin': 'https://b.example',
    'access-control-expose-headers': 'ETag',
  });

  const acl = 'Access control list';
  await expect(ui.region(acl).getByRole('button')).toHaveCount(0);
  await change(ui, 'Object ownership', 'Edit ownership', 'ACLs are enabled', () =>
    ui.choose('Ownership', 'Object writer'),
  );
  await change(ui, acl, 'Create grant', 'Everyone', () => ui.choose('Grantee', 'Everyone'));
  expect((await anonymous('')).status).toBe(200);
  await page.evaluate(() => scrollTo(0, 0));
  await ui.inspect('bucket-permissions');
  await ui.row('Everyone').getByRole('checkbox').check();
  await change(ui, acl, 'Edit grant', 'READ_ACP', () => ui.choose('Permission', 'READ_ACP'));
  expect([(await anonymous('')).status, (await anonymous('?acl')).status]).toEqual([403, 200]);
  await change(ui, acl, 'Delete grant', '(1)');
  expect((await s3.getBucketAcl({ Bucket })).Grants).toMatchObject([{ Permission: 'FULL_CONTROL' }]);

  await change(ui, 'Public access block', 'Edit public access block', 'Block public ACLsNo', () =>
    page.getByLabel('Block public ACLs').uncheck(),
  );
  expect((await anonymous('/a')).status).toBe(403);
  await change(ui, 'Bucket policy', 'Remove policy', 'has no policy');
  await ui.select(markup);
  await change(ui, cors, 'Delete CORS rule', 'cannot call the bucket');

  const reader = await server.user('reader', { Effect: 'Allow', Action: 's3:GetBucketCORS', Resource: '*' });
  await ui.open(`/s3/buckets/${Bucket}?tab=permissions`, reader);
  await expect(ui.region(cors)).toContainText('cannot call the bucket');
  await expect(ui.region('Bucket policy')).toContainText('You are not allowed to do this');
});

test('new objects are replicated and announced by the rules of the forms @long', async ({ ui, page, server }) => {
  const [s3, key] = [await withBuckets(server, 'copies'), await createKey(server)];
  for (const name of [Bucket, 'copies']) {
    await s3.putBucketVersioning({ Bucket: name, VersioningConfiguration: { Status: 'Enabled' } });
  }
  const [iam, RoleName] = [new IAMClient(server.config()), 'replication'];
  const Statement = { Effect: 'Allow', Principal: { Service: 's3.amazonaws.com' }, Action: 'sts:AssumeRole' };
  await iam.send(new CreateRoleCommand({ RoleName, AssumeRolePolicyDocument: JSON.stringify({ Statement }) }));
  await iam.send(new AttachRolePolicyCommand({ RoleName, PolicyArn: 'arn:aws:iam::aws:policy/AmazonS3FullAccess' }));
  let messages = '';
  const hook = createServer((request, response) => {
    request.on('data', (text) => {
      messages += text;
    });
    request.on('end', () => response.end());
  });
  await once(hook.listen(0, '127.0.0.1').unref(), 'listening');
  const address = `http://127.0.0.1:${(hook.address() as AddressInfo).port}`;
  execFileSync(binary, ['admin', 'target', 'put', 'hook', '--kind', 'webhook', '--url', address], {
    env: { AUREOLE_DATA: server.data },
  });
  const topic = { Id: 'topic', TopicArn: 'arn:aureole:webhook:::hook', Events: ['s3:ObjectRemoved:*' as const] };
  await s3.putBucketNotificationConfiguration({ Bucket, NotificationConfiguration: { TopicConfigurations: [topic] } });

  await ui.open(`/s3/buckets/${Bucket}?tab=management`);
  await change(ui, 'Replication rules', 'Create replication rule', 'copies', async () => {
    await ui.fill('Name', 'images');
    await ui.fill('Destination', 'copies');
    await ui.choose('Role', RoleName);
    await ui.fill('Prefix', 'images/');
    await ui.choose('Storage class', 'ONEZONE_IA');
    await ui.choose('Key for replicas', 'alias/photos');
    await page.getByLabel('Replicate delete markers').check();
    await ui.inspect('replication-rule');
  });
  expect((await s3.getBucketReplication({ Bucket })).ReplicationConfiguration?.Rules).toMatchObject([
    {
      Destination: { EncryptionConfiguration: { ReplicaKmsKeyID: key } },
      DeleteMarkerReplication: { Status: 'Enabled' },
    },
  ]);
  await page.getByRole('tab', { name: 'Properties' }).click();
  await change(ui, 'Event notifications', 'Create notification', '*.jpg', async () => {
    await ui.fill('Name', 'uploads');
    await ui.fill('Target ARN', topic.TopicArn);
    await ui.choose('Events', 's3:ObjectTagging:Put');
    await ui.fill('Suffix', '.jpg');
  });
  await s3.putObject({ Bucket, Key: 'images/a.jpg', Body: 'a' });
  await expect.poll(() => messages).toMatch(/"configurationId":"uploads".*a\.jpg/);
  const replicas = async () => (await s3.listObjectsV2({ Bucket: 'copies' })).Contents ?? [];
  await expect.poll(replicas).toMatchObject([{ Key: 'images/a.jpg', StorageClass: 'ONEZONE_IA' }]);

  await ui.select('uploads');
  await change(ui, 'Event notifications', 'Delete notification', '(1)');
  await ui.select('topic');
  await change(ui, 'Event notifications', 'Edit notification', 'b/*', () => ui.fill('Prefix', 'b/'));
  const { QueueConfigurations, TopicConfigurations } = await s3.getBucketNotificationConfiguration({ Bucket });
  expect([QueueConfigurations, TopicConfigurations]).toMatchObject([undefined, [topic]]);
  await page.getByRole('tab', { name: 'Management' }).click();
  await expect(ui.region('Replication backlog')).toContainText('No pending or failed');
  await page.getByRole('button', { name: 'Sync replicas' }).click();
  await ui.submit('Sync replicas', 'Versions: 1 equal, 0 queued.');
  await ui.select('images');
  await change(ui, 'Replication rules', 'Delete replication rule', 'Nothing is replicated');
});

test('a backup target has a lock, a quota and a key that deletes no version @long', async ({ ui, server }) => {
  const root = await withBuckets(server);
  await ui.open('/s3/buckets');
  await ui.act('Create backup target');
  const submit = () => ui.dialog.getByRole('button', { name: 'Create backup target' }).click();
  await ui.fill('Name', Bucket);
  await submit();
  await expect(ui.dialog).toContainText('The bucket photos exists.');
  await ui.fill('Name', 'vault');
  await ui.fill('Quota (GiB)', '1');
  await submit();
  const text = await ui.dialog.getByRole('figure', { name: 'settings' }).locator('pre').innerText();
  const value = (name: string) => text.match(`AWS_${name}='?([^'\\s]+)`)?.[1] ?? '';
  const credentials = { accessKeyId: value('ACCESS_KEY_ID'), secretAccessKey: value('SECRET_ACCESS_KEY') };
  const [tool, object] = [new S3({ ...server.config(), credentials }), { Bucket: 'vault', Key: 'k' }];
  const { VersionId } = await tool.putObject({ ...object, Body: 'x' });
  await expect(tool.deleteObject({ ...object, VersionId, BypassGovernanceRetention: true })).rejects.toThrow();
  expect((await root.headObject(object)).ObjectLockMode).toBe('GOVERNANCE');
  await ui.open('/operator/quotas');
  await expect(ui.row('vault')).toContainText('GiB');
});
