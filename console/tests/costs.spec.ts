import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Sha256 } from '@aws-crypto/sha256-js';
import { EC2, waitUntilInstanceRunning, waitUntilVolumeAvailable } from '@aws-sdk/client-ec2';
import { ElasticLoadBalancing } from '@aws-sdk/client-elastic-load-balancing';
import { ElasticLoadBalancingV2 } from '@aws-sdk/client-elastic-load-balancing-v2';
import { S3 } from '@aws-sdk/client-s3';
import { SignatureV4 } from '@smithy/signature-v4';
import { decimal, exact, rounded, sum } from '../src/costs/decimal';
import { type Console, expect, markup, test } from './fixtures';
import { Network, often } from './network';
import { binary, type Keys, type Server } from './server';
import { move, navigationURLs } from './views';

const aureole = (server: Server, ...args: string[]) =>
  execFileSync(binary, [...args, '--data', server.data], { encoding: 'utf8', env: {}, stdio: 'pipe' });

const prices = `currency: EUR
from: 2026-01-01
prices:
  AmazonEC2: { "BoxUsage:*": 9, "BoxUsage:t3.*": 0.01, "EBS:VolumeUsage*": 0.0812345679 }
  AmazonS3: { Requests-Tier1: 0.1 }
  AWSELB: { LoadBalancerUsage: 0.02 }
`;

/** Returns the cost of a month as Cost Explorer itself adds it up. */
async function totalOf(server: Server, keys: Keys, month: string): Promise<string> {
  const { protocol, hostname, host } = new URL(server.endpoint);
  const End = new Date(Date.parse(month) + 31 * 86_400_000).toISOString().slice(0, 10);
  const input = { TimePeriod: { Start: `${month}-01`, End }, Granularity: 'MONTHLY', Metrics: ['UnblendedCost'] };
  const target = 'AWSInsightsIndexService.GetCostAndUsage';
  const headers = { host, 'content-type': 'application/x-amz-json-1.1', 'x-amz-target': target };
  const signer = new SignatureV4({ ...server.config(keys), service: 'ce', sha256: Sha256 });
  const request = { method: 'POST', protocol, hostname, path: '/', headers, body: JSON.stringify(input) };
  const response = await fetch(server.endpoint, await signer.sign(request));
  return (await response.json()).ResultsByTime[0].Total.UnblendedCost.Amount;
}

/** Reloads the view until a check passes. Usage appears with a delay. */
const eventually = (ui: Console, check: (soon: typeof expect) => Promise<void>) =>
  expect(async () => {
    await ui.act('Reload');
    await check(expect.configure({ timeout: 2000 }));
  }).toPass();

test('amounts are added exactly, and rounded only for display', () => {
  expect(exact(sum(['0.1', '0.2', '100.00000000000000000001'].map(decimal)))).toBe('100.30000000000000000001');
  const shown = ['0', '100', '1234.995', '0.0052149', '0.5'].map((text) => rounded(decimal(text)));
  expect(shown).toEqual(['0.00', '100.00', '1,235.00', '0.00521', '0.50']);
});

test('the operator sets prices, and console, API and command have the same totals', async ({ ui, page, server }) => {
  const month = new Date().toISOString().slice(0, 7);
  const red = JSON.parse(aureole(server, 'admin', 'account', 'create', 'red'));
  const keys = { accessKeyId: red.accessKey, secretAccessKey: red.secretKey };
  const ec2 = new EC2(server.config(keys));
  const Tags = [
    { Key: 'Name', Value: markup },
    { Key: 'team', Value: 'sales' },
  ];
  const TagSpecifications = [{ ResourceType: 'volume' as const, Tags }];
  const { VolumeId } = await ec2.createVolume({ AvailabilityZone: 'us-east-1a', Size: 7, TagSpecifications });
  for (const Bucket of ['red-1', 'red-2', 'red-3']) await new S3(server.config(keys)).createBucket({ Bucket });
  await new S3(server.config()).createBucket({ Bucket: 'operators' });

  await ui.open('/billing/prices');
  await ui.act('Add price list');
  await ui.fill('Price list', prices.replace('0.1 ', 'cheap '));
  await ui.submit('Add price list');
  await expect(ui.dialog.getByRole('alert')).toContainText('line 5');
  await ui.fill('Price list', prices);
  await ui.submit('Add price list', 'is saved');
  await expect(ui.region('From 2026-01-01')).toContainText(/In effect.*0.0812345679 EUR/);

  // Once the volume is gone, the totals stand still.
  const report = () => aureole(server, 'usage', '--month', month, '--json');
  await expect.poll(report).toContain('EBS:VolumeUsage');
  await waitUntilVolumeAvailable({ client: ec2, ...often }, {});
  await ec2.deleteVolume({ VolumeId });
  const total = page.getByRole('region', { name: /^Total/ }).getByTitle('EUR');
  await move(page, `/billing/accounts?month=${month}`);
  await eventually(ui, (soon) => soon(total).toHaveAttribute('title', `${JSON.parse(report()).cost} EUR`));
  await expect(ui.region('Accounts').getByRole('rowheader')).toHaveText([/^red/, /./]);
  await ui.act('red');
  await expect(ui.region('Usage of red')).toContainText('Requests-Tier1');

  await ui.open(`/billing/costs?month=${month}`, keys);
  expect((await navigationURLs(page)).join()).not.toMatch(/operator|billing\/accounts/);
  for (const [by, row] of Object.entries({ Service: 'S3', 'Tag team': 'sales', Resource: markup })) {
    await ui.choose('Group by', by);
    await expect(ui.region('Breakdown')).toContainText(row);
    await eventually(ui, async (soon) => {
      const cost = await totalOf(server, keys, month);
      expect(JSON.parse(report()).accounts).toContainEqual(expect.objectContaining({ name: 'red', cost }));
      await soon(total).toHaveAttribute('title', `${cost} EUR`);
    });
  }
  await expect(ui.region('Breakdown')).not.toContainText('operators');
  await ui.inspect('costs');
});

test('an administrator sees quantities, what is idle, and the price of a launch @long', async ({
  ui,
  page,
  server,
}) => {
  const [network, elb] = [new Network(server), new ElasticLoadBalancingV2(server.config())];
  const { VpcId, a, b } = await network.twoZones();
  const [Id, paused] = [
    await network.instance('busy', { SubnetId: a }),
    await network.instance('paused', { SubnetId: a }),
  ];
  await waitUntilInstanceRunning({ client: network.ec2, ...often }, { InstanceIds: [Id, paused] });
  await network.ec2.stopInstances({ InstanceIds: [paused] });
  await network.ec2.createVolume({ AvailabilityZone: 'us-east-1a', Size: 1 });
  await network.natGateway(a, 'unrouted');
  const { PublicIp = '' } = await network.ec2.allocateAddress();
  const Listeners = [{ Protocol: 'TCP', LoadBalancerPort: 80, InstancePort: 80 }];
  await new ElasticLoadBalancing(server.config()).createLoadBalancer({
    LoadBalancerName: 'old',
    Subnets: [a],
    Listeners,
  });
  for (const Name of ['empty', 'busy']) {
    const { LoadBalancerArn } = (await elb.createLoadBalancer({ Name, Subnets: [a, b] })).LoadBalancers?.[0] ?? {};
    const http = { Protocol: 'HTTP', Port: 80 } as const;
    const { TargetGroupArn } = (await elb.createTargetGroup({ Name, VpcId, ...http })).TargetGroups?.[0] ?? {};
    await elb.createListener({ LoadBalancerArn, ...http, DefaultActions: [{ Type: 'forward', TargetGroupArn }] });
    if (Name === 'busy') await elb.registerTargets({ TargetGroupArn, Targets: [{ Id }] });
  }
  const admin = await server.user('admin', { Effect: 'Allow', Action: ['*', 'aureole:GetPrices'], Resource: '*' });
  await ui.open('/billing/costs', admin);
  const idle = ui.region('Idle resources');
  // The parts of the page make separate calls, and the first usage may be recorded between two of them.
  await eventually(ui, async (soon) => {
    await soon(idle.getByRole('row', { name: /Hrs|GB-Month/ })).toHaveCount(6);
    await soon(page.getByText('there are only quantities')).toBeVisible();
  });
  for (const text of ['paused is stopped', 'Not attached', 'unrouted', PublicIp, 'old', 'empty']) {
    await expect(idle).toContainText(text);
  }
  await expect(idle).not.toContainText('busy');
  await ui.inspect('costs-quantities');

  writeFileSync(join(server.dir, 'prices.yaml'), prices);
  aureole(server, 'admin', 'prices', 'set', join(server.dir, 'prices.yaml'));
  await ui.act('Reload');
  await expect(idle).toContainText(/have cost 0\.0*[1-9]\d* EUR/);
  await ui.choose('Month', new RegExp(`^(?!${new Date().toLocaleString('en', { month: 'long', timeZone: 'UTC' })})`));
  await expect(ui.region('Breakdown')).toContainText('Nothing was used.');
  await expect(idle).toHaveCount(0);

  await move(page, '/ec2/launch');
  await ui.fill('Number of instances', '2');
  await page.getByLabel(/GiB/).fill('10');
  await expect(ui.region('Price')).toContainText('0.0222 EUR an hour, 16.22 EUR a month');
  await ui.inspect('launch-price');

  await ui.open('/billing/prices');
  await ui.confirm('Delete price list', 'Deleted');
  await ui.confirm('Add price list', 'is saved'); // the example is a valid list
  await ui.inspect('prices');
});
