import { createHash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { appendFileSync, mkdirSync, writeFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { dirname, join } from 'node:path';
import type { Readable } from 'node:stream';
import { expect, markup, test } from './fixtures';
import { download, pick, TestBucket } from './s3';
import type { Server } from './server';

function write(server: Server, path: string, content: string | Buffer = path) {
  const file = join(server.dir, path);
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, content);
  return file;
}

/** Writes a file of random bytes, and returns its path and its digest. */
function writeRandom(server: Server, name: string, mebibytes: number) {
  const [path, hash] = [write(server, name, ''), createHash('sha256')];
  for (let i = 0; i < mebibytes; i++) {
    const block = randomBytes(1 << 20);
    appendFileSync(path, block);
    hash.update(block);
  }
  return { path, digest: hash.digest('hex') };
}

async function digestOf({ s3, Bucket }: TestBucket, Key: string) {
  const hash = createHash('sha256');
  for await (const chunk of (await s3.getObject({ Bucket, Key })).Body as Readable) hash.update(chunk);
  return hash.digest('hex');
}

test('files and directories are picked, dropped, retried and canceled', async ({ ui, page, server }) => {
  const bucket = await TestBucket.create(server, 'files');
  const { s3, Bucket } = bucket;
  await bucket.put('in/picked/kept.txt', 'old');
  write(server, 'picked/kept.txt');
  write(server, 'picked/deep/empty', '');
  write(server, 'dropped/deep/a b.txt');
  await ui.open(bucket.url({ prefix: 'in/' }));

  await expect(ui.row('picked/')).toBeVisible();
  const { x = 0, y = 0 } = (await ui.row('picked/').boundingBox()) ?? {};
  const data = { items: [], files: [join(server.dir, 'dropped'), write(server, markup)], dragOperationsMask: 1 };
  const browser = await page.context().newCDPSession(page);
  for (const type of ['dragEnter', 'dragOver', 'drop'] as const) {
    await browser.send('Input.dispatchDragEvent', { type, x: x + 200, y: y + 10, data });
  }
  await pick(ui, 'Add directory', join(server.dir, 'picked'));
  await expect(ui.dialog).toContainText('In all 4 files');
  await page.getByRole('checkbox', { name: 'Replace objects' }).uncheck();
  await ui.inspect('upload');
  await ui.submit('Upload', 'Uploads: 3 completed, 1 skipped');
  await expect(ui.row('dropped/')).toBeVisible();
  const keys = [markup, 'dropped/deep/a b.txt', 'picked/deep/empty', 'picked/kept.txt'].map((key) => `in/${key}`);
  expect(await bucket.keys()).toEqual(keys);
  expect(await bucket.text('in/picked/kept.txt')).toBe('old');
  expect((await bucket.head('in/dropped/deep/a b.txt')).ContentType).toBe('text/plain');

  // The second parts of two files are refused, and the user retries one and cancels the other.
  const firstPart = page.waitForEvent('requestfinished', (request) => /first.*partNumber=1/.test(request.url()));
  await page.route(/partNumber=2/, async (route) => {
    await firstPart;
    await route.continue({ url: `${route.request().url()}&unsigned=1` });
  });
  const [first, second] = [writeRandom(server, 'first', 9), writeRandom(server, 'second', 9)];
  await ui.act('Upload');
  await pick(ui, 'Add files', [first.path, second.path]);
  await ui.submit('Upload', 'Uploads: 2 failed');
  await page.getByRole('link', { name: 'Show uploads' }).click();
  await expect(ui.row('in/first')).toContainText(/SignatureDoesNotMatch, request ID/);
  await ui.inspect('uploads');
  await page.unrouteAll();
  const repeated: string[] = [];
  page.on('request', (request) => repeated.push(...(request.url().match(/partNumber=\d+/) ?? [])));
  await ui.act('Retry', ui.row('in/first'));
  await expect(ui.row('in/first')).toContainText('Completed'); // until then, the rows move
  await ui.act('Cancel', ui.row('in/second'));
  await expect(page.getByRole('region', { name: 'Notices' })).toContainText('Uploads: 1 completed, 1 canceled');
  expect(await digestOf(bucket, 'in/first')).toBe(first.digest);
  expect(repeated).toEqual(['partNumber=2']);
  expect(await bucket.unfinished()).toEqual([]);

  await s3.createMultipartUpload({ Bucket, Key: markup });
  await page.goBack();
  await page.getByRole('tab', { name: 'Incomplete multipart uploads' }).click();
  await ui.select(markup);
  await ui.act('Abort');
  await ui.submit('Abort', 'Aborted: 1 upload');
  expect(await bucket.unfinished()).toEqual([]);
});

/** What happens to a connection: it is reset, loses all further bytes, or is reset instead of the next response. */
type Fault = 'reset' | 'stall' | 'lose response';

/** A TCP proxy between the browser and the endpoint. */
class Network {
  /** The number of bytes that the browser has sent. */
  sent = 0;
  /** Chooses the fault for a chunk from the browser. */
  fault: (chunk: Buffer) => Fault | undefined = () => undefined;
  private readonly sockets = new Set<Socket>();
  private readonly listener = createServer((socket) => this.relay(socket));

  constructor(private readonly server: Server) {}

  /** Starts the proxy, and the server again with the proxy as the console's endpoint. */
  async start() {
    await once(this.listener.listen(0, '127.0.0.1'), 'listening');
    const { port } = this.listener.address() as AddressInfo;
    await this.server.stop();
    await this.server.start('--console-endpoint', `http://127.0.0.1:${port}`);
  }

  close() {
    this.listener.close();
    for (const socket of this.sockets) socket.destroy();
  }

  private relay(browser: Socket) {
    const upstream = connect(Number(new URL(this.server.endpoint).port), '127.0.0.1');
    let fault: Fault | undefined;
    for (const socket of [browser, upstream]) {
      this.sockets.add(socket.on('error', () => socket.destroy()));
    }
    browser.on('close', () => upstream.destroy());
    upstream.on('close', () => fault === 'stall' || browser.end());
    upstream.on('drain', () => browser.resume());
    browser.on('data', (chunk) => {
      this.sent += chunk.length;
      fault ??= this.fault(chunk);
      if (fault === 'reset') browser.resetAndDestroy();
      else if (fault === 'stall' || !upstream.write(chunk)) browser.pause();
    });
    upstream.on('data', (chunk) => {
      if (fault === 'lose response') browser.resetAndDestroy();
      else if (!fault) browser.write(chunk);
    });
  }
}

const proxied = test.extend<{ network: Network }>({
  network: async ({ server }, use) => {
    const network = new Network(server);
    await network.start();
    await use(network);
    network.close();
  },
});

proxied(
  '1 GiB arrives whole through a network that breaks',
  { tag: '@long' },
  async ({ ui, page, server, network }) => {
    test.setTimeout(900_000);
    const bucket = await TestBucket.create(server, 'images');
    const { path, digest } = writeRandom(server, 'disk.raw', 1024);
    // There is a fault every 50 MiB. Chromium itself repeats a request once if a connection that it reuses breaks.
    const faults: Fault[] = [
      'stall',
      ...Array.from({ length: 18 }, (_, i): Fault => (i % 3 ? 'reset' : 'lose response')),
    ];
    let [next, completions] = [50 << 20, 0];
    network.fault = (chunk) => {
      if (/^POST \S*uploadId=/.test(chunk.toString('latin1', 0, 200)) && completions++ === 0) return 'lose response';
      if (network.sent < next) return undefined;
      next += 50 << 20;
      return faults.shift();
    };
    await ui.open(bucket.url());
    await ui.act('Upload');
    await pick(ui, 'Add files', path);
    await ui.submit('Upload');
    await expect(page.getByText(/MiB of 1 GiB/)).toBeVisible();
    await page.getByRole('button', { name: 'EC2' }).click();
    await page.getByRole('link', { name: 'Key pairs' }).click();
    await expect(page.getByRole('heading', { name: 'Key pairs (0)' })).toBeVisible();
    await page.getByRole('link', { name: 'Show uploads' }).click();
    await expect(page.getByText(/^Uploads: /).first()).toHaveText('Uploads: 1 completed.', { timeout: 800_000 });

    expect([faults, completions]).toEqual([[], 2]);
    await expect(ui.row('disk.raw').getByRole('cell').nth(2)).toHaveText(/^[1-9]\d*$/); // the retries
    expect(network.sent).toBeLessThan(1.25 * 2 ** 30);
    expect(await digestOf(bucket, 'disk.raw')).toBe(digest);
    expect(await bucket.unfinished()).toEqual([]);
  },
);

proxied('an upload is canceled while it is under way', { tag: '@long' }, async ({ ui, page, server, network }) => {
  const bucket = await TestBucket.create(server, 'images');
  // Parts after the first stall, so the upload cannot end by itself.
  network.fault = (chunk) => (/^PUT \S*partNumber=[2-9]/.test(chunk.toString('latin1', 0, 200)) ? 'stall' : undefined);
  await ui.open(bucket.url());
  await ui.act('Upload');
  await pick(ui, 'Add files', writeRandom(server, 'disk.raw', 32).path);
  await ui.submit('Upload');
  await page.getByRole('link', { name: 'Show uploads' }).click();
  await expect(ui.row('disk.raw')).toContainText(/Uploading[\d.]+ MiB of 32 MiB/);
  await ui.inspect('uploading');
  expect(await bucket.unfinished()).toEqual(['disk.raw']);
  await ui.act('Cancel', ui.row('disk.raw'));
  await expect(page.getByRole('region', { name: 'Notices' })).toContainText('Uploads: 1 canceled');
  expect([await bucket.keys(), await bucket.unfinished()]).toEqual([[], []]);
});

test('a browser without Web Crypto and with a wrong clock uploads and downloads', { tag: '@long' }, async ({
  ui,
  page,
  server,
}) => {
  const bucket = await TestBucket.create(server, 'plain');
  const { path, digest } = writeRandom(server, 'file', 9);
  server.console = server.console.replace('127.0.0.1', 'cloud.test');
  await page.clock.setSystemTime(Date.now() + 3 * 3600_000);
  await ui.open(bucket.url());
  expect(await page.evaluate(() => isSecureContext)).toBe(false);
  await ui.act('Upload');
  await pick(ui, 'Add files', path);
  await ui.submit('Upload', 'Uploads: 1 completed');
  await ui.select('file');
  const { content } = await download(ui);
  expect(createHash('sha256').update(content).digest('hex')).toBe(digest);
});
