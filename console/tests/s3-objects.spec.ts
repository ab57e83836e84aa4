import { gzipSync } from 'node:zlib';
import { CreateKeyCommand, KMSClient } from '@aws-sdk/client-kms';
import { expect, markup, test } from './fixtures';
import { download, pick, TestBucket } from './s3';

test('a bucket is created, browsed, copied from, emptied and deleted', async ({ ui, page, server }) => {
  const bucket = new TestBucket(server, 'photos');
  const { s3, Bucket } = bucket;
  await ui.open('/s3/buckets');
  await ui.act('Create bucket');
  await ui.fill('Name', Bucket);
  await page.getByRole('checkbox', { name: 'Versioning' }).check();
  await ui.submit('Create bucket', 'photos is created');
  expect((await s3.getBucketVersioning({ Bucket })).Status).toBe('Enabled');

  const names = Array.from({ length: 30 }, (_, i) => `2026/${String(i).padStart(2, '0')}.jpg`);
  await bucket.putMany([...names, markup]);
  await ui.act('Create directory');
  await ui.fill('Name', 'new');
  await ui.submit('Create directory', 'new is created');
  await expect(ui.row(markup)).toBeVisible();
  await ui.inspect('objects');

  await page.getByRole('link', { name: '2026/' }).click();
  await page.getByRole('button', { name: 'Next page' }).click();
  await expect(ui.row('29.jpg')).toBeVisible();
  await ui.fill('Filter Objects', '07');
  await expect(ui.row('.jpg')).toHaveCount(1);
  await ui.select('2026/07.jpg');
  await ui.act('Share');
  await expect(ui.dialog).toContainText('expires with them');
  await ui.submit('Share');
  const link = await page.getByRole('figure', { name: 'link' }).locator('pre').innerText();
  expect(await (await fetch(link)).text()).toBe('2026/07.jpg');
  await ui.act('Done', ui.dialog);

  await page.getByRole('link', { name: 's3://photos' }).click();
  await ui.select('2026/');
  await ui.act('Copy');
  await expect(ui.dialog).toContainText('Choose a destination outside');
  await ui.fill('Destination directory', 'new');
  await ui.submit('Copy', 'Copied to s3://photos/new');
  await ui.act('Delete');
  await expect(ui.dialog).toContainText('all objects whose names begin with s3://photos/2026/');
  await ui.submit('Delete', 'Deleted: 30 objects');
  expect(await bucket.keys()).toEqual([markup, 'new/', ...names.map((name) => `new/${name}`)]);

  await page.goto(`${server.console}/search?for=s3://photos/new/2026/07`);
  await page.getByRole('link', { name: 's3://photos/new/2026/07.jpg' }).click();
  await expect(ui.region('Preview')).toContainText('2026/07.jpg');

  await s3.createMultipartUpload({ Bucket, Key: 'half done' });
  await page.getByRole('link', { name: 'Buckets' }).first().click();
  await ui.select(Bucket);
  await ui.act('Empty bucket');
  await ui.fill('Bucket name', Bucket);
  await ui.submit('Empty bucket', 'photos is empty');
  expect(await bucket.unfinished()).toEqual([]);
  await ui.act('Delete bucket');
  await ui.submit('Delete bucket', 'Deleted: photos');
  expect((await s3.listBuckets()).Buckets).toEqual([]);
});

test('script in the content of an object does not run', async ({ ui, page, server }) => {
  const bucket = await TestBucket.create(server, 'site');
  const script = '<script>alert(1)</script>';
  const svg = `<svg xmlns="http://www.w3.org/2000/svg" width="70" height="70" onload="alert(1)">${script}</svg>`;
  const html = `<h1>Welcome</h1>${script}${markup}<a href="javascript:alert(1)">Go</a>`;
  await bucket.put('a.html', html, { ContentType: 'text/html', Metadata: { note: markup } });
  await bucket.put('a.svg', svg, { ContentType: 'image/svg+xml' });

  await ui.open(bucket.url({ key: 'a.html' }));
  await page.getByTitle('Content').contentFrame().getByRole('link', { name: 'Go' }).click();
  await expect(page.getByTitle('Content').contentFrame().getByRole('heading')).toHaveText('Welcome');
  await ui.act('Source');
  await expect(ui.region('Preview')).toContainText(html);
  await ui.inspect('object');
  expect(await download(ui)).toEqual({ name: 'a.html', content: Buffer.from(html) });
  await page.getByRole('tab', { name: 'Properties' }).click();
  await expect(ui.row('x-amz-meta-note')).toContainText(markup);

  await page.getByRole('link', { name: 's3://site' }).click();
  await page.getByRole('link', { name: 'a.svg' }).click();
  const image = page.getByRole('img', { name: 'Content' });
  await expect(image).toHaveJSProperty('naturalWidth', 70);
  // "Open image in new tab" must not lead to the console's origin.
  expect(new URL((await image.getAttribute('src')) ?? '').origin).toBe(server.endpoint);
});

test('versions are undeleted, made current, locked and deleted', { tag: '@long' }, async ({ ui, page, server }) => {
  const bucket = new TestBucket(server, 'records');
  const { s3, Bucket } = bucket;
  const Key = 'report.txt';
  await ui.open('/s3/buckets');
  await ui.act('Create bucket');
  await ui.fill('Name', Bucket);
  await page.getByRole('checkbox', { name: 'Object Lock' }).check();
  await ui.submit('Create bucket', 'records is created');
  const { VersionId = '' } = await bucket.put(Key, 'first', { ServerSideEncryption: 'AES256' });
  await bucket.put(Key, 'second');
  await bucket.put(`${Key}.old`);
  await s3.deleteObject({ Bucket, Key });
  const marker = await s3.deleteObject({ Bucket, Key });

  await page.getByRole('checkbox', { name: 'Show versions' }).check();
  await ui.select(`${Key} ${marker.VersionId}`);
  await ui.inspect('versions');
  await ui.act('Undelete');
  await ui.submit('Undelete', 'Restored: 1 object');
  expect(await bucket.text(Key)).toBe('second');

  await ui.row(VersionId).getByRole('link').click();
  await expect(ui.region('Preview')).toContainText('first');
  await ui.act('Make current');
  await ui.submit('Make current', 'is now the current version');
  expect(await bucket.text(Key)).toBe('first');

  await page.getByRole('tab', { name: 'Tags' }).click();
  await ui.act('Edit tags', ui.region('Tags'));
  await ui.act('Add tag', ui.dialog);
  await ui.fill('Tag key', 'note');
  await ui.fill('Tag value', markup);
  await ui.submit('Save');
  await expect(ui.dialog.getByRole('alert')).toContainText('InvalidTag'); // S3 allows no markup in tags
  await ui.fill('Tag value', 'javascript:alert');
  await ui.submit('Save', 'The tags are saved');

  await page.getByRole('tab', { name: 'Properties' }).click();
  await ui.act('Edit metadata');
  await ui.act('Add metadata', ui.dialog);
  await ui.fill('Name', 'x-amz-meta-author');
  await ui.fill('Value', markup);
  await ui.submit('Save', 'The metadata is saved');
  const edited = await bucket.head(Key);
  expect(edited).toMatchObject({ Metadata: { author: markup }, ServerSideEncryption: 'AES256', TagCount: 1 });
  const arn = (await new KMSClient(server.config()).send(new CreateKeyCommand())).KeyMetadata?.Arn ?? '';
  await ui.act('Change key');
  await ui.fill('KMS key ARN', arn);
  await ui.submit('Change key', 'The key is changed');
  await expect(ui.region('Encryption').getByRole('link').getByTitle(arn)).toBeVisible();
  await ui.inspect('object-properties');

  await page.getByRole('tab', { name: 'Object Lock' }).click();
  await ui.act('Edit retention', ui.region('Retention'));
  await ui.fill('Retain until', '2099-01-31');
  await ui.submit('Save', 'The retention is saved');
  await ui.act('Place legal hold', ui.region('Legal hold'));
  await ui.submit('Place legal hold', 'hold is placed');
  expect(await bucket.head(Key)).toMatchObject({
    ObjectLockMode: 'GOVERNANCE',
    ObjectLockRetainUntilDate: new Date('2099-01-31'),
    ObjectLockLegalHoldStatus: 'ON',
  });
  await ui.act('Remove legal hold', ui.region('Legal hold'));
  await ui.submit('Remove legal hold', 'hold is removed');

  // DeleteObjects has status 200 even if it refuses a key.
  await page.getByRole('tab', { name: 'Versions' }).click();
  await ui.select(VersionId);
  await page.getByRole('checkbox', { name: 'Select all' }).check();
  await ui.act('Delete permanently', ui.region('Versions'));
  await ui.submit('Delete permanently');
  await expect(ui.dialog.getByRole('alert')).toContainText(/3 deleted, 1 not deleted.*report.txt.*request ID/s);
  await page.getByRole('checkbox', { name: 'Bypass governance retention' }).check();
  await ui.submit('Delete permanently', 'Deleted');
  await expect(page.getByRole('alert')).toContainText('NoSuchKey');
  expect((await s3.listObjectVersions({ Bucket })).Versions?.map((v) => v.Key)).toEqual([`${Key}.old`]);
});

test('no odd key reaches another object', { tag: '@long' }, async ({ ui, page, server }) => {
  test.slow(); // 16 keys, each with a page load and three actions
  const [bucket, other] = [await TestBucket.create(server, 'odd'), await TestBucket.create(server, 'other')];
  const odd = [' a b ', '100%', '%2F', 'a+b', 'a#b?versionId=c&d', 'ü/日本😀', 'a//b', '/b', 'a/../b', './b', 'a/.'];
  odd.push('../other/b', 'a\\..\\b', 'a\r\nb', 'a\u0001b', "$&'(*)");
  const bystanders = ['a b', 'a/', 'a/b', 'b'];
  await bucket.putMany(bystanders);
  await other.put('b');
  await ui.open(bucket.url());
  for (const key of odd) {
    await bucket.put(key, `<${key}>`);
    await page.goto(server.console + bucket.url({ prefix: key.replace(/[^/]*$/, '') }));
    const row = page.getByRole('row').filter({ has: page.locator(`a[href$="?${new URLSearchParams({ key })}"]`) });
    await row.getByRole('link').click();
    await expect(ui.region('Preview')).toContainText(`<${key}>`);
    expect((await download(ui)).content.toString()).toBe(`<${key}>`);
    await ui.act('Copy');
    await ui.fill('Destination key', './copy');
    await ui.submit('Copy', 'Copied');
    expect(await bucket.text('./copy')).toBe(`<${key}>`);
    await ui.act('Delete');
    await ui.submit('Delete', 'Deleted: 1 object');
  }

  await page.goto(server.console + bucket.url({ prefix: '../other/' }));
  await ui.act('Upload');
  await pick(ui, 'Add files', { name: 'b', mimeType: 'text/plain', buffer: Buffer.from('uploaded') });
  await ui.submit('Upload', '1 completed');
  expect(await bucket.text('../other/b')).toBe('uploaded');

  // No URL names these two keys, but a document of DeleteObjects does.
  await bucket.putMany(['.', '..']);
  await page.goto(server.console + bucket.url({ key: '..' }));
  await expect(page.getByRole('alert')).toContainText('No browser can address');
  await page.getByRole('link', { name: 's3://odd' }).click();
  for (const key of ['.', '..']) await page.getByRole('checkbox', { name: `Select ${key}`, exact: true }).check();
  await ui.act('Delete');
  await ui.submit('Delete', 'Deleted: 2 objects');

  expect(await bucket.keys()).toEqual(['../other/b', './copy', ...bystanders]);
  for (const key of bystanders) expect(await bucket.text(key)).toBe(key);
  expect(await other.text('b')).toBe('b');
});

/** Returns a second of silence as a WAV file. */
const wave = () =>
  Buffer.concat([
    Buffer.from('52494646641f000057415645666d74201000000001000100401f0000401f00000100080064617461401f0000', 'hex'),
    Buffer.alloc(8000, 128),
  ]);

test('a user who may read one bucket previews what it has', { tag: '@long' }, async ({ ui, page, server }) => {
  const bucket = await TestBucket.create(server, 'media');
  const log = gzipSync('line\n'.repeat(100_000));
  await bucket.put('log', log, { ContentEncoding: 'gzip' });
  await bucket.put('sound', wave(), { ContentType: 'audio/wav' });
  await bucket.put('binary', wave());
  await bucket.put('empty', Buffer.alloc(0));
  await bucket.put('archived', 'thawed', { StorageClass: 'GLACIER' });
  await bucket.put('secret');
  const keys = await server.user(
    'reader',
    { Effect: 'Allow', Action: ['s3:ListBucket', 's3:GetObject', 's3:RestoreObject'], Resource: 'arn:aws:s3:::media*' },
    { Effect: 'Deny', Action: 's3:GetObject', Resource: 'arn:aws:s3:::media/secret' },
  );
  const show = async (key: string) => {
    await page.getByRole('link', { name: 's3://media' }).click();
    await page.getByRole('link', { name: key }).click();
  };
  await ui.open('/s3/buckets', keys);
  await expect(ui.region('Buckets')).toContainText('The buckets of this account that you may list');
  await ui.act('Open by name');
  await ui.fill('Name', 'media');
  await ui.submit('Open by name');

  await page.getByRole('link', { name: 'log' }).last().click();
  await expect(ui.region('Preview')).toContainText('These are the first 256 KiB');
  expect((await download(ui)).content).toEqual(log);
  await show('sound');
  await expect(page.getByLabel('Content', { exact: true })).toHaveJSProperty('duration', 1);
  await show('binary');
  await expect(ui.region('Preview')).toContainText('There is no preview');
  await show('empty');
  await expect(ui.region('Preview')).toContainText('The object is empty');
  expect((await download(ui)).content).toHaveLength(0);
  await show('archived');
  await expect(ui.region('Preview')).toContainText('InvalidObjectState');
  await ui.act('Restore from archive');
  await ui.submit('Restore from archive', 'is requested');
  await expect(ui.region('Preview')).toContainText('thawed');
  await show('secret');
  await expect(page.getByRole('alert')).toContainText(/You are not allowed.*why\?.*AccessDenied, request ID/s);
});

test('a directory with several pages of versions is deleted', { tag: '@long' }, async ({ ui, page, server }) => {
  const bucket = await TestBucket.create(server, 'logs');
  const { s3, Bucket } = bucket;
  await bucket.putMany([...Array.from({ length: 1100 }, (_, i) => `old/${i} +%`), 'older']);
  await s3.putBucketVersioning({ Bucket, VersioningConfiguration: { Status: 'Enabled' } });
  await ui.open(bucket.url());
  await ui.select('old/');
  await ui.act('Delete');
  await ui.submit('Delete', 'Deleted: 1,100 objects');
  await page.getByRole('checkbox', { name: 'Show versions' }).check();
  await ui.select('old/');
  await ui.act('Delete permanently');
  await ui.submit('Delete permanently', 'Deleted: 2,200 versions');
  const { Versions, DeleteMarkers } = await s3.listObjectVersions({ Bucket });
  expect([Versions?.map((version) => version.Key), DeleteMarkers]).toEqual([['older'], undefined]);
});

test('an object above 5 GiB is copied in parts', { tag: '@long' }, async ({ ui, page, server }) => {
  test.setTimeout(900_000);
  const bucket = await TestBucket.create(server, 'large');
  const { s3, Bucket } = bucket;
  // The period of the content is a prime, so a part from a wrong offset has other bytes.
  const period = Buffer.from(Array.from({ length: 251 }, (_, i) => i));
  const block = 251 << 18;
  await bucket.put('block', Buffer.alloc(block, period));
  const source = { Bucket, Key: 'disk' };
  const settings = { ContentType: 'application/x-raw-disk-image', Metadata: { os: 'debian' } };
  const { UploadId } = await s3.createMultipartUpload({ ...source, ...settings, Tagging: 'team=a%20b' });
  const Parts = [];
  for (let PartNumber = 1; PartNumber <= 82; PartNumber++) {
    const part = await s3.uploadPartCopy({ ...source, UploadId, PartNumber, CopySource: 'large/block' });
    Parts.push({ PartNumber, ETag: part.CopyPartResult?.ETag });
  }
  await s3.completeMultipartUpload({ ...source, UploadId, MultipartUpload: { Parts } });

  await ui.open(bucket.url({ key: 'disk' }));
  await ui.act('Copy');
  await ui.fill('Destination key', 'copy');
  await ui.submit('Copy');
  await expect(page.getByText('Copied to s3://large/copy').first()).toBeVisible({ timeout: 600_000 });
  expect(await bucket.head('copy')).toMatchObject({ ...settings, ContentLength: 82 * block });
  expect((await s3.getObjectTagging({ Bucket, Key: 'copy' })).TagSet).toEqual([{ Key: 'team', Value: 'a b' }]);
  for (let start = 0; start < 82 * block; start += 251 << 20) {
    const { Body } = await s3.getObject({ Bucket, Key: 'copy', Range: `bytes=${start}-${start + 250}` });
    expect(Buffer.from((await Body?.transformToByteArray()) ?? []), `at ${start}`).toEqual(period);
  }
});

test('a bucket is restored to a point in time after a preview', async ({ ui, page, server }) => {
  const bucket = await TestBucket.create(server, 'attacked', true);
  await bucket.put('letter', 'good');
  const before = new Date().toISOString();
  await ui.open(bucket.url({ versions: 'true' }));
  await bucket.putMany(['letter', 'note']);
  for (const preview of [true, false]) {
    await ui.act('Restore to time');
    await ui.fill('Point in time', before);
    await page.getByRole('checkbox', { name: 'Preview only' }).setChecked(preview);
    await ui.submit('Restore to time');
    await expect(ui.dialog).toContainText('hide "note"');
    await ui.act('Done', ui.dialog);
    expect(await bucket.text('letter')).toBe(preview ? 'letter' : 'good');
  }
});
