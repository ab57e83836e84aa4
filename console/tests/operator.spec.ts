import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { DescribeImagesCommand, EC2Client, RunInstancesCommand } from '@aws-sdk/client-ec2';
import {
  CreateBucketCommand,
  GetObjectCommand,
  ListBucketsCommand,
  PutObjectCommand,
  S3Client,
} from '@aws-sdk/client-s3';
import { type Console, expect, markup, test } from './fixtures';
import { binary, Server } from './server';

/** Runs a command through the socket of a server. */
const aureole = (server: Server, ...args: string[]) =>
  execFileSync(binary, [...args, '--data', server.data], { encoding: 'utf8', env: {}, stdio: 'pipe' });

/** Runs the command line that the open dialog shows, as on a machine that has only the root's keys. */
async function runShownCommand({ page, server }: Console) {
  const line = await page.getByRole('figure', { name: 'command line' }).locator('pre').innerText();
  const { accessKeyId, secretAccessKey } = server.root;
  return execFileSync('/bin/sh', ['-ec', `aureole() { "$0" "$@"; }; ${line}`, binary], {
    encoding: 'utf8',
    env: { AWS_ACCESS_KEY_ID: accessKeyId, AWS_SECRET_ACCESS_KEY: secretAccessKey },
  });
}

/** Stores objects that are large enough for the devices, and returns a function that checks them. */
async function fill(server: Server, objects: number, Key = (i: number) => `${i}`) {
  const [s3, Bucket, Body] = [new S3Client(server.config()), 'photos', randomBytes(600_000)];
  await s3.send(new CreateBucketCommand({ Bucket }));
  for (let i = 0; i < objects; i++) await s3.send(new PutObjectCommand({ Bucket, Key: Key(i), Body }));
  return async () => {
    for (let i = 0; i < objects; i++) {
      const object = await s3.send(new GetObjectCommand({ Bucket, Key: Key(i) }));
      expect(Body.equals((await object.Body?.transformToByteArray()) ?? new Uint8Array())).toBe(true);
    }
  };
}

test('the operator creates an account, limits it and closes it @long', async ({ ui, server }) => {
  await ui.open('/operator/accounts');
  await ui.act('Create account');
  await ui.fill('Name', 'red');
  await expect(ui.dialog).toContainText(`aureole admin account create red --endpoint-url ${server.endpoint}`);
  await ui.submit('Create account');
  const shown = await ui.dialog.getByRole('figure', { name: 'access key' }).locator('pre').innerText();
  const [, accessKeyId = '', secretAccessKey = ''] = shown.match(/KEY_ID=(\S+)\s.*KEY=(\S+)/) ?? [];
  await ui.act('Done', ui.dialog);
  const s3 = new S3Client(server.config({ accessKeyId, secretAccessKey }));
  const put = (size: number) =>
    s3.send(new PutObjectCommand({ Bucket: 'red', Key: `${size}`, Body: Buffer.alloc(size) }));
  await s3.send(new CreateBucketCommand({ Bucket: 'red' }));
  await put(1024);

  await ui.select('quota bytes');
  await ui.act('Set quota');
  await ui.fill('bytes', 'much');
  await expect(ui.dialog).toContainText('a size such as 10GiB');
  await ui.fill('bytes', '4 KiB');
  await ui.submit('Set quota', 'The quota is set');
  await expect(ui.row('set for this account')).toContainText('1 KiB of 4 KiB');
  await expect(put(4000)).rejects.toHaveProperty('name', 'QuotaExceeded');
  await ui.inspect('operator-account');
  await ui.act('Use the default');
  await runShownCommand(ui);
  await ui.act('Cancel', ui.dialog);
  await put(4000);

  await ui.open('/operator/quotas');
  await ui.act('Set quota');
  await ui.fill('Bucket', 'red');
  await ui.fill('Objects', '2');
  await ui.submit('Set quota', 'The quota is set');
  await expect(ui.row('red')).toContainText('2 of 2');
  await expect(put(1)).rejects.toHaveProperty('name', 'QuotaExceeded');
  await ui.select('red');
  await ui.act('Remove quota');
  await ui.submit('Remove quota', 'The quota is removed');
  await put(1);

  await ui.open('/search?for=red');
  await expect(ui.row('Accounts')).toContainText('red');

  await ui.open('/operator/accounts');
  await ui.row(/red\d/).getByRole('checkbox').check();
  await ui.act('Close account');
  await ui.submit('Close account', 'Closed:');
  await expect(s3.send(new ListBucketsCommand())).rejects.toHaveProperty('$metadata.httpStatusCode', 403);
  await expect(ui.row('closed')).toContainText('red');
  await ui.inspect('operator-accounts');
  await ui.act('Reopen account');
  await ui.submit('Reopen account', 'Reopened:');
  await s3.send(new ListBucketsCommand());
});

test('a tenant and a user with few grants are told what they may not see', async ({ ui, page, server }) => {
  const { accessKey, secretKey } = JSON.parse(aureole(server, 'admin', 'account', 'create', 'red'));
  await ui.open('/operator/status', { accessKeyId: accessKey, secretAccessKey: secretKey });
  await expect(page.getByRole('alert')).toContainText("only principals of the operator's account may");

  await ui.open(
    '/operator/ring',
    await server.user('ann', { Effect: 'Allow', Action: 'aureole:GetRing', Resource: '*' }),
  );
  await expect(page.getByRole('img', { name: /^The ring/ })).toBeVisible();
  await page.getByRole('button', { name: /^ann @/ }).click();
  await Promise.all([page.waitForEvent('load'), page.getByRole('menuitem', { name: 'Show all actions' }).click()]);
  await ui.select('device 1');
  await ui.act('Set weight');
  await ui.submit('Set weight');
  await expect(ui.dialog).toContainText('no identity-based policy allows the aureole:ChangeDevice action');
});

test('a device is drained and removed, and the ring shows it @long', async ({ ui, page, server }) => {
  for (let i = 0; i < 3; i++) aureole(server, 'ring', 'add', mkdtempSync(join(server.dir, 'disk')));
  const check = await fill(server, 10);
  await ui.open('/operator/ring');
  const picture = page.getByRole('img', { name: /^The ring/ });
  await expect(picture).toHaveAccessibleName(/3 replicas each, on 4 devices/);
  await ui.inspect('operator-ring');

  await ui.select('device 4');
  await ui.act('Drain');
  await expect(ui.dialog).toContainText(/This moves [\d,]+ replicas/);
  await expect(ui.dialog).toContainText('aureole ring drain 4');
  await ui.submit('Drain', 'Device 4 is draining');
  await expect(ui.region('Ring').getByRole('listitem').filter({ hasText: 'Device 4' })).toContainText(
    ': 0 %, draining',
  );
  await expect(picture).toHaveAccessibleName(/on 3 devices/);
  await ui.act('Remove');
  await expect(ui.dialog).toContainText("It destroys:the ring's device 4");
  await ui.submit('Remove', 'Device 4 is removed');
  expect(JSON.parse(aureole(server, 'ring', '--json')).devices).toHaveLength(3);
  await check();

  await ui.select('device 3');
  await ui.act('Mark as failed');
  await ui.submit('Mark as failed', 'Device 3 is marked as failed');
  await ui.open('/operator/status');
  await expect(ui.region('Needs attention')).toContainText(/device 3.*failed/is);
  await expect(ui.region('Needs attention')).toContainText('docs/problems/device.md');
  await expect(ui.region('Backups')).toContainText('There is no backup.');
  await expect(ui.region('Backups').getByRole('figure')).toContainText('aureole backup schedule');
  await ui.inspect('operator-status');
  await ui.select('device 3');
  await ui.act('Activate');
  await ui.submit('Activate', 'Device 3 is active');
  await expect(ui.region('Needs attention')).toHaveText(/^Needs attentionThere is no backup[^:]*backup\.md$/);
  await ui.act('Set weight');
  await ui.fill('Weight', '12.5');
  await ui.submit('Set weight', 'The weight of device 3 is changed');
  expect(JSON.parse(aureole(server, 'ring', '--json')).devices[2].weight).toBe(12.5);
});

test('a conversion shows its progress, and then the new redundancy @long', async ({ ui, server }) => {
  for (let i = 0; i < 2; i++) aureole(server, 'ring', 'add', mkdtempSync(join(server.dir, 'disk')));
  const check = await fill(server, 400);
  await ui.open('/operator/repair');
  const panel = ui.region('Redundancy');
  await expect(panel).toContainText(/Erasure coding2\+1.*Disk failures tolerated1/);
  await ui.act('Change erasure coding', panel);
  await ui.fill('Erasure code', '4+2');
  await expect(ui.dialog).toContainText('needs 6 failure domains');
  await ui.fill('Erasure code', 'off');
  await expect(ui.dialog).toContainText('converted to replicas');
  let busy = true;
  const client = (async () => {
    while (busy) await check(); // the conversion yields, and so lasts long enough to be seen
  })();
  await ui.submit('Change erasure coding', 'The erasure code is changed');
  await expect(panel).toContainText(/Moving or converting.*iB to go.*About( \d+ \w+)+ left/);
  await ui.inspect('operator-conversion');
  busy = false;
  await client;
  await expect(panel).toContainText(/replicas only.*Disk failures tolerated2/);
});

test('a scrub runs in the background and names the objects that are lost @long', async ({ ui, server }) => {
  await fill(server, 1, () => markup);
  await ui.open('/operator/repair');
  await expect(ui.region('Replicas')).toContainText('Blob replicas to create or remove: none left');
  const scrub = ui.region('Scrub');
  await ui.act('Run now', scrub);
  await expect(ui.dialog).toContainText('aureole admin scrub');
  await ui.submit('Run now', 'Scrub has begun');
  await expect(scrub).toContainText(/Ended on.*Replicas verified1Corrupt replicas0/);

  await server.stop('SIGTERM');
  const blobs = join(server.data, 'blobs');
  for (const name of readdirSync(blobs, { recursive: true, encoding: 'utf8' })) {
    if (name.endsWith('.seg')) rmSync(join(blobs, name));
  }
  await server.start();
  await ui.open('/operator/repair');
  await ui.act('Run now', scrub);
  await ui.submit('Run now', 'Scrub has begun');
  await expect(scrub).toContainText('found unrepaired corruption');
  await expect(ui.region('Objects with missing data')).toContainText(markup);
  await ui.inspect('operator-repair');
});

test.describe('in a cluster', () => {
  test.use({ flags: ['--remote-join-tokens'] });
  const others: Server[] = [];
  test.afterEach(() => Promise.all(others.splice(0).map((other) => other.remove())));

  async function addNode(ui: Console, name: string, address?: string) {
    await ui.act('Add node');
    if (address) await ui.fill('Address for other nodes', address);
    await ui.submit('Add node');
    const line = await ui.dialog.getByRole('figure', { name: 'command to join' }).locator('pre').innerText();
    await ui.act('Done', ui.dialog);
    const token = line.match(/^AUREOLE_JOIN='?([^' ]+)'? aureole serve$/)?.[1] ?? '';
    const node = new Server();
    others.push(node);
    await node.start('--join', token, '--node-name', name, '--cluster-address', '127.0.0.1:0');
    await expect(ui.region('Members').getByRole('row', { name: `Select ${name}` })).toContainText(/active.*up/);
    return node;
  }

  test('nodes join by a token; one is drained and removed, another is lost @long', async ({ ui, page, server }) => {
    const check = await fill(server, 20);
    await ui.open('/operator/nodes');
    await expect(ui.region('Health')).toContainText('This is a standalone server');
    await addNode(ui, 'second', '127.0.0.1:0');
    const third = await addNode(ui, 'third');
    await addNode(ui, 'fourth');
    await expect(ui.region('Join tokens')).toContainText('second');
    await expect(ui.region('Health')).toContainText('Any one node may fail', { timeout: 120_000 });
    await ui.inspect('operator-nodes');

    await ui.act('Add node');
    await runShownCommand(ui);
    await ui.act('Cancel', ui.dialog);
    await ui.region('Join tokens').getByRole('row').filter({ hasText: '–' }).getByRole('checkbox').check();
    await ui.act('Revoke', ui.region('Join tokens'));
    await ui.submit('Revoke', 'Revoked:');
    expect(JSON.parse(aureole(server, 'cluster', 'token', 'list', '--json'))).toHaveLength(3);

    const ec2 = new EC2Client(server.config());
    const ImageId = (await ec2.send(new DescribeImagesCommand())).Images?.[0]?.ImageId;
    await ec2.send(new RunInstancesCommand({ ImageId, InstanceType: 't3.micro', MinCount: 8, MaxCount: 8 }));
    await ui.open('/operator/hosts');
    await ui.select('third');
    await ui.act('Cordon');
    await ui.submit('Cordon', 'third is cordoned');
    await expect(ui.row('third')).toContainText('cordoned');
    await expect(ui.region('Compute')).toContainText('8 running');
    await ui.inspect('operator-hosts');
    await ui.act('Drain instances');
    await expect(ui.dialog).toContainText('aureole cluster drain third --instances-only');
    await ui.submit('Drain instances', 'third is draining its instances');
    await expect(ui.region('Drain')).toContainText('Instances: none left');
    await ui.act('Promote');
    await ui.submit('Promote', 'third is promoted');

    await ui.open('/operator/nodes/second');
    await ui.act('Drain');
    await expect(ui.dialog).toContainText('Afterwards the cluster has 3 voters');
    await expect(ui.dialog).toContainText('aureole cluster drain second');
    await ui.submit('Drain', 'second is draining');
    await ui.inspect('operator-drain');
    await expect(ui.region('Drain')).toContainText('The node is empty', { timeout: 120_000 });
    await ui.act('Remove');
    await expect(ui.dialog).toContainText('It destroys:the membership of node second');
    await ui.submit('Remove', 'second is removed');
    await expect(page.getByRole('link', { name: 'second' })).toHaveCount(0);
    await check();

    await expect(ui.region('Health')).toContainText('Any one node may fail', { timeout: 120_000 });
    await third.stop();
    await expect(ui.region('Members').getByRole('row', { name: 'Select third' })).toContainText('unreachable');
    await expect(ui.region('Health')).toContainText(/third.*does not respond/);
    await ui.open('/operator/ring');
    await expect(ui.region('Ring').getByRole('listitem').filter({ hasText: 'on third' })).toContainText(
      /missing|broken|suspect/,
    );
    await ui.inspect('operator-ring-cluster');
    await ui.open('/operator/nodes/third');
    await ui.act('Remove as lost');
    await expect(ui.dialog).toContainText('aureole cluster remove third --force');
    await ui.submit('Remove as lost', 'third is removed');
    await expect(ui.region('Members')).toContainText('Members (2)');
    await check();
  });
});
