import { KMS } from '@aws-sdk/client-kms';
import { S3 } from '@aws-sdk/client-s3';
import { expect, markup, test } from './fixtures';
import { Network } from './network';

const idOf = (url: string) => new URL(url).pathname.split('/').at(-1) ?? '';

test('a volume is created, attached, grown, snapshotted, detached and deleted @long', async ({ ui, page, server }) => {
  const net = new Network(server);
  const instance = await net.instance('db', { Placement: { AvailabilityZone: 'us-east-1b' } });
  await ui.open('/ec2/volumes');
  await ui.act('Create volume');
  await ui.fill('Name', markup);
  await ui.choose('Availability Zone', 'us-east-1b');
  await ui.fill('Size (GiB)', '2');
  await ui.submit('Create volume', 'is created');
  const id = idOf(page.url());
  const stored = async () => (await net.ec2.describeVolumes({ VolumeIds: [id] })).Volumes?.[0];
  const details = ui.region('Details');
  await expect(details).toContainText('available');
  await net.waitUntilRunning(instance);
  await ui.act('Attach');
  await ui.choose('Instance', 'db');
  await expect(ui.dialog).toContainText('In use: /dev/');
  await ui.submit('Attach', 'is being attached');
  await expect(ui.row(instance)).toContainText('/dev/sdfattached');
  await ui.act('Modify');
  await ui.fill('Size (GiB)', '3');
  await ui.submit('Modify', 'is being modified');
  await expect(details).toContainText('3 GiB');
  expect(await stored()).toMatchObject({ Size: 3, Attachments: [{ InstanceId: instance, Device: '/dev/sdf' }] });

  await ui.act('Create snapshot');
  await ui.fill('Name', 'nightly');
  await ui.submit('Create snapshot', 'is started');
  await expect(details).toContainText('completed');
  const { Snapshots } = await net.ec2.describeSnapshots({ SnapshotIds: [idOf(page.url())] });
  expect(Snapshots).toMatchObject([{ VolumeId: id, VolumeSize: 3 }]);

  await page.getByRole('link', { name: 'Volumes', exact: true }).click();
  await ui.select(id);
  await ui.inspect('volumes');
  await ui.act('Detach');
  await ui.submit('Detach', 'is being detached');
  await expect(ui.row(markup)).toContainText('available');
  await ui.act('Delete');
  await expect(ui.dialog).toContainText(`volume ${id} (${markup})`);
  await ui.submit('Delete', `Deleted: ${markup}`);
  await expect(ui.row(markup)).toHaveCount(0);
  await expect(stored()).rejects.toThrow('does not exist');
});

test('a snapshot is shared, copied with encryption, restored and deleted @long', async ({ ui, page, server }) => {
  const [{ ec2 }, kms] = [new Network(server), new KMS(server.config())];
  const key = (await kms.createKey({})).KeyMetadata;
  await kms.createAlias({ AliasName: 'alias/disks', TargetKeyId: key?.KeyId });
  const { VolumeId = '' } = await ec2.createVolume({ AvailabilityZone: 'us-east-1a', Size: 1 });
  const details = ui.region('Details');
  await ui.open('/ec2/snapshots');
  await ui.act('Create snapshot');
  await ui.choose('Volume', VolumeId);
  await ui.fill('Name', 'first');
  await ui.fill('Description', markup);
  await ui.submit('Create snapshot', 'is started');
  await expect(details).toContainText('completed');
  const SnapshotId = idOf(page.url());
  const shared = async () =>
    (await ec2.describeSnapshotAttribute({ SnapshotId, Attribute: 'createVolumePermission' })).CreateVolumePermissions;
  await ui.act('Share');
  await ui.fill('Account ID', '123456789012');
  await ui.submit('Share', 'Shared with 123456789012');
  expect(await shared()).toEqual([{ UserId: '123456789012' }]);
  await ui.select('123456789012');
  await ui.inspect('snapshot');
  await ui.act('Stop sharing');
  await ui.submit('Stop sharing', 'No longer shared');
  expect(await shared()).toEqual([]);

  await ui.act('Copy');
  await ui.fill('Name', 'secret');
  await page.getByRole('checkbox', { name: 'Encrypt' }).check();
  await ui.choose('KMS key', 'alias/disks');
  await ui.submit('Copy', 'The copy');
  await expect(details).toContainText(/secret.*completed/);
  const copy = idOf(page.url());
  await ui.act('Create volume');
  await ui.submit('Create volume', 'is created');
  const restored = async () => (await ec2.describeVolumes({ VolumeIds: [idOf(page.url())] })).Volumes;
  expect(await restored()).toMatchObject([{ SnapshotId: copy, Size: 1, KmsKeyId: key?.Arn }]);
  await page.getByRole('tab', { name: 'Status checks' }).click();
  await expect(ui.region('Status checks')).toContainText('io-enabled');
  await ui.inspect('volume');

  await ui.open('/ec2/volumes');
  await ui.act('Create volume');
  await ui.choose('Snapshot', 'first');
  await ui.fill('IOPS', '4000');
  await page.getByRole('checkbox', { name: 'Encrypt' }).check();
  await ui.inspect('create-volume');
  await ui.submit('Create volume');
  await expect(ui.dialog.getByRole('alert')).toContainText('Iops to volume size ratio');
  await expect(ui.dialog.getByRole('alert')).toBeInViewport({ ratio: 0.9 });
  await ui.fill('Size (GiB)', '8');
  await ui.submit('Create volume', 'is created');
  expect(await restored()).toMatchObject([{ SnapshotId, Size: 8, Iops: 4000, Encrypted: true }]);

  await ui.open('/ec2/snapshots');
  await ui.select(SnapshotId);
  await ui.select(copy);
  await ui.inspect('snapshots');
  await ui.act('Delete');
  await ui.submit('Delete', 'Deleted:');
  const left = await ec2.describeSnapshots({ Filters: [{ Name: 'snapshot-id', Values: [SnapshotId, copy] }] });
  expect(left.Snapshots).toEqual([]);
});

test('an image is registered, shared, copied and deregistered @long', async ({ ui, page, server }) => {
  const [{ ec2 }, s3] = [new Network(server), new S3(server.config())];
  await s3.createBucket({ Bucket: 'disks' });
  await s3.putObject({ Bucket: 'disks', Key: 'disk.raw', Body: Buffer.alloc(1 << 20, 1) });
  const details = ui.region('Details');
  await ui.open('/ec2/images');
  await expect(ui.row('aureole-simulated')).toBeVisible();
  await ui.act('Register image');
  await ui.fill('Name', 'mine');
  await ui.fill('Disk file', 's3://disks/disk.raw');
  await ui.submit('Register image', 'is being imported');
  await expect(details).toContainText('available');
  const id = idOf(page.url());
  await expect(page.getByRole('link', { name: 'Launch instance' })).toHaveAttribute('href', `/ec2/launch?image=${id}`);
  await ui.inspect('image');

  await ui.act('Copy');
  await ui.fill('Description', markup);
  await ui.submit('Copy', 'The copy');
  await expect(details).toContainText(/mine-copy.*available/);
  await page.getByRole('tab', { name: 'Sharing' }).click();
  await ui.act('Share');
  await page.getByRole('checkbox', { name: 'Make public' }).check();
  await ui.submit('Share', 'Shared with all accounts');
  const { Images } = await ec2.describeImages({ ImageIds: [idOf(page.url())] });
  expect(Images).toMatchObject([{ Name: 'mine-copy', Description: markup, Public: true }]);

  await ui.open('/ec2/images');
  await ui.act('Public');
  await expect(ui.row('mine')).toHaveText([/mine-copy/]);
  await ui.act('All');
  await expect(ui.row('ami-')).toHaveCount(3);
  await ui.select('all');
  await ui.inspect('images');
  await ui.act('Deregister');
  await page.getByRole('checkbox', { name: 'Also delete the snapshots' }).check();
  await ui.submit('Deregister', 'Deregistered:');
  await expect(page.getByText('aureole image pull debian-12')).toBeVisible();
  await ui.inspect('no-images');
  expect((await ec2.describeImages()).Images).toEqual([]);
  expect((await ec2.describeSnapshots()).Snapshots).toEqual([]);
});
