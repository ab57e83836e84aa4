// "make bench WHAT=console". It prints figures and fails for none: see docs/explanation/performance.md.

import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { DescribeImagesCommand, DescribeInstancesCommand, EC2Client, RunInstancesCommand } from '@aws-sdk/client-ec2';
import { CreateBucketCommand, S3Client } from '@aws-sdk/client-s3';
import type { Browser, Page } from '@playwright/test';
import { test } from './fixtures';
import { Server } from './server';
import { navigationURLs } from './views';

const objects = Number(process.env.OBJECTS ?? 1_000_000);
const instances = Number(process.env.INSTANCES ?? 5000);

const median = (values: number[]) => values.toSorted((a, b) => a - b)[values.length >> 1] ?? Number.NaN;
const report = (name: string, value: number, unit: string) =>
  console.log(`${name.padEnd(64)} ${value.toFixed(value < 10 ? 2 : 0).padStart(7)} ${unit}`);

/** Runs in the page. Returns the time after painting the first frame that shows the text and waits for nothing. */
async function usable(text: string) {
  for (;;) {
    await new Promise(requestAnimationFrame);
    const shown = document.querySelector('main')?.textContent ?? '';
    if (document.querySelector('h1') && shown.includes(text) && !shown.includes('Loading')) break;
  }
  // A callback of requestAnimationFrame runs before the frame's layout and paint.
  await new Promise((resolve) => setTimeout(resolve));
  return performance.now();
}

/** Opens a view in a browser with an empty cache. */
async function openCold(browser: Browser, server: Server, path: string, text = '') {
  const localStorage = [{ name: 'session', value: JSON.stringify(await server.signIn()) }];
  const page = await browser.newPage({
    storageState: { cookies: [], origins: [{ origin: server.console, localStorage }] },
  });
  await sleep(1000); // for the browser's new processes
  await page.goto(server.console + path, { waitUntil: 'commit' });
  const ms = await page.evaluate(usable, text);
  await sleep(500);
  const bytes = await page.evaluate(() =>
    performance.getEntries().reduce((sum, entry) => sum + ((entry as PerformanceResourceTiming).transferSize ?? 0), 0),
  );
  return { page, ms, bytes };
}

/** Returns the milliseconds from a click on a link until its view is usable. The pointer rests on the link first. */
async function follow(page: Page, href: string, text = '') {
  const link = page.locator(`a[href="${href}"]`).filter({ visible: true }).last();
  await link.hover();
  await sleep(300);
  return link.evaluate(
    async (a: HTMLElement, [source, wanted]) => {
      const start = performance.now();
      a.click();
      // biome-ignore lint/security/noGlobalEval: a function reaches the page only as text
      return (await eval(`(${source})`)(wanted)) - start;
    },
    [usable.toString(), text],
  );
}

test('the first page, and moving between pages @bench', async ({ browser, server }) => {
  const runs = [];
  for (let i = 0; i < 5; i++) {
    runs.push(await openCold(browser, server, '/', 'No instance is running'));
    await runs.at(-1)?.page.close();
  }
  report('Home with all its panels, with an empty cache', median(runs.map((run) => run.ms)), 'ms');
  report('  loaded from the console', median(runs.map((run) => run.bytes)) / 1024, 'KiB');
  const { page } = await openCold(browser, server, '/');
  const urls = (await navigationURLs(page)).reverse();
  const folded = page.getByRole('navigation', { name: 'Services' }).getByRole('button', { expanded: false });
  while (await folded.count()) await folded.first().click();
  for (const visit of ['first', 'second']) {
    const times = [];
    for (const url of urls) times.push(await follow(page, url));
    const slowest = Math.max(...times);
    report(`the ${visit} visit of each of ${urls.length} pages: median`, median(times), 'ms');
    report(`  slowest (${urls[times.indexOf(slowest)]})`, slowest, 'ms');
  }
});

test('the idle memory of the server @bench', async ({ browser }) => {
  const resident = async (server: Server) => {
    await sleep(15_000);
    const kib = readFileSync(`/proc/${server.process?.pid}/status`, 'utf8').match(/VmRSS:\s*(\d+)/)?.[1];
    await server.remove();
    return Number(kib) / 1024;
  };
  const [off, on, used] = [await Server.start('--console-listen=off'), await Server.start(), await Server.start()];
  await (await openCold(browser, used, '/')).page.close();
  const sizes = await Promise.all([off, on, used].map(resident));
  for (const [i, name] of ['without the console', 'with the console', 'after Home was opened'].entries()) {
    report(`resident memory of an idle server ${name}`, sizes[i] ?? 0, 'MiB');
  }
});

/** Opens a small and a large list by turns, each time in a new browser, so that no result is cached. */
async function compare(browser: Browser, what: string, lists: [Server, from: string, to: string, text: string][]) {
  const times: number[][] = [[], []];
  const again: number[] = [];
  for (let round = 0; round < 7; round++) {
    for (const [i, [server, from, to, text]] of lists.entries()) {
      const { page } = await openCold(browser, server, from);
      times[i]?.push(await follow(page, to, text));
      await follow(page, from);
      again.push(await follow(page, to, text));
      await page.close();
    }
  }
  const [small = 0, large = 0] = times.map(median);
  report(`${what}: 30`, small, 'ms');
  report(`${what}: many`, large, 'ms');
  report('  ratio', large / small, '');
  report('  the second visit of either', median(again), 'ms');
}

test(`a bucket of ${objects} objects @bench`, async ({ browser, server }) => {
  test.setTimeout(0);
  for (const [Bucket, count] of Object.entries({ small: 30, large: objects })) {
    await new S3Client(server.config()).send(new CreateBucketCommand({ Bucket }));
    const { accessKeyId, secretAccessKey } = server.root;
    const sign = ['--aws-sigv4', 'aws:amz:us-east-1:s3', '--user', `${accessKeyId}:${secretAccessKey}`];
    const put = [
      '-X',
      'PUT',
      '-H',
      'x-amz-content-sha256: UNSIGNED-PAYLOAD',
      '-d',
      'x',
      '-fsS',
      '--no-progress-meter',
      '-Z',
    ];
    execFileSync('curl', [...sign, ...put, `${server.endpoint}/${Bucket}/object-[0000001-${count}]`], {
      stdio: 'inherit',
    });
  }
  await compare(browser, 'open a bucket with objects', [
    [server, '/s3/buckets', '/s3/buckets/small', 'object-0000020'],
    [server, '/s3/buckets', '/s3/buckets/large', 'object-0000020'],
  ]);
});

test(`an account of ${instances} instances @bench`, async ({ browser }) => {
  test.setTimeout(0);
  const servers = [];
  for (const count of [30, instances]) {
    const server = await Server.start();
    servers.push(server);
    const ec2 = new EC2Client({ ...server.config(), maxAttempts: 20 });
    const ImageId = (await ec2.send(new DescribeImagesCommand())).Images?.[0]?.ImageId;
    for (let left = count, zone = 0; left > 0; left -= 100) {
      const [n, Placement] = [Math.min(left, 100), { AvailabilityZone: `us-east-1${'abc'[zone++ % 3]}` }];
      const NetworkInterfaces = [{ DeviceIndex: 0, AssociatePublicIpAddress: false }];
      const input = {
        ImageId,
        InstanceType: 't3.nano',
        MinCount: n,
        MaxCount: n,
        Placement,
        NetworkInterfaces,
      } as const;
      await ec2.send(new RunInstancesCommand(input));
    }
    const pending = { Filters: [{ Name: 'instance-state-name', Values: ['pending'] }], MaxResults: 5 };
    while ((await ec2.send(new DescribeInstancesCommand(pending))).Reservations?.length) await sleep(2000);
  }
  const lists = servers.map((s): [Server, string, string, string] => [
    s,
    '/ec2/key-pairs',
    '/ec2/instances',
    't3.nano',
  ]);
  await compare(browser, 'open the list of instances', lists);
  await Promise.all(servers.map((server) => server.remove()));
});
