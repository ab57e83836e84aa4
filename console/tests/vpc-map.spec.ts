import type { Page } from '@playwright/test';
import { expect, markup, test } from './fixtures';
import { Network } from './network';

const node = (page: Page, name: string) => page.getByRole('listitem', { name, exact: true });

/** Returns the nodes at which the two ends of each line lie on the screen. */
const drawn = (page: Page, selector = '[data-line]') =>
  page.locator(selector).evaluateAll((paths) =>
    (paths as SVGPathElement[])
      .map((path) =>
        [0, path.getTotalLength()]
          .map((length) => {
            const { x, y } = path.getPointAtLength(length).matrixTransform(path.getScreenCTM() ?? undefined);
            const end = [...document.querySelectorAll('[data-node]')].find((element) => {
              const box = element.getBoundingClientRect();
              return x > box.left - 2 && x < box.right + 2 && y > box.top - 2 && y < box.bottom + 2;
            });
            return end?.ariaLabel ?? end?.textContent;
          })
          .join(' > '),
      )
      .sort(),
  );

test('the map shows subnets, routes, gateways and instances, and leads to each', async ({ ui, page, server }) => {
  const net = new Network(server);
  const vpc = await net.vpc('production');
  const gateway = await net.gateway(vpc, 'production-igw');
  const [open, closed] = [await net.table(vpc, 'public', gateway), await net.table(vpc, 'private')];
  const { RouteTables = [] } = await net.ec2.describeRouteTables({ Filters: [{ Name: 'vpc-id', Values: [vpc] }] });
  const main = RouteTables.find((table) => table.Associations?.[0]?.Main)?.RouteTableId ?? '';
  await net.ec2.createTags({ Resources: [main], Tags: [{ Key: 'Name', Value: 'isolated' }] });
  const ids: Record<string, string> = {};
  for (const [name, block, zone, table, instances] of [
    ['public-a', '10.0.0.0/24', 'a', open, ['web-1', 'web-2', 'bastion']],
    ['private-a', '10.0.10.0/24', 'a', closed, ['api-1', 'worker-1', 'cache-1']],
    ['public-b', '10.0.1.0/24', 'b', open, ['web-3', 'web-4']],
    ['private-b', '10.0.11.0/24', 'b', closed, ['api-2', 'worker-2']],
    ['database-b', '10.0.21.0/24', 'b', undefined, ['postgres']],
  ] as const) {
    const SubnetId = await net.subnet(vpc, name, block, zone, table);
    await net.ec2.modifySubnetAttribute({ SubnetId, MapPublicIpOnLaunch: { Value: table === open } });
    for (const instance of instances) ids[instance] = await net.instance(instance, { SubnetId });
  }
  await net.waitUntilRunning(...Object.values(ids));
  await net.ec2.stopInstances({ InstanceIds: [ids['worker-2'] ?? ''] });

  await ui.open(`/vpc/vpcs/${vpc}`);
  const [a, b] = [page.getByRole('list', { name: 'us-east-1a' }), page.getByRole('list', { name: 'us-east-1b' })];
  await expect(a).toContainText(/public-a10.0.0.0\/24 Public.*bastion.*web-1.*web-2.*private-a.* Private.*api-1/);
  await expect(b.getByRole('link', { name: 'worker-2 stopped' })).toBeVisible();
  await expect(b.getByRole('link', { name: /^web-3 10.0.1.\d+ public address/ })).toHaveAttribute(
    'href',
    `/ec2/instances/${ids['web-3']}`,
  );
  await expect(node(page, 'public')).toContainText('0.0.0.0/0 → production-igw');
  await ui.inspect('vpc-map');

  const toInternet = ['production-igw > Internet', 'public > production-igw', 'public-a > public'];
  const others = ['database-b > isolated', 'private-a > private', 'private-b > private', 'public-b > public'];
  for (const width of [390, 1440]) {
    await page.setViewportSize({ width, height: 900 });
    await expect.poll(() => drawn(page)).toEqual([...toInternet, ...others].sort());
  }

  await page.getByRole('link', { name: 'public-a' }).focus();
  await page.keyboard.press('Tab');
  await expect(page.getByRole('link', { name: /^bastion/ })).toBeFocused();
  await expect.poll(() => drawn(page, '[data-marked=true]')).toEqual(toInternet);
  await page.getByRole('link', { name: 'production-igw' }).press('Enter');
  await expect(page.getByRole('heading', { name: gateway })).toBeVisible();
});

test('the map of a large VPC is bounded, and a user with few rights sees a part @long', async ({
  ui,
  page,
  server,
}) => {
  const net = new Network(server);
  const vpc = await net.vpc(markup);
  const subnets = [];
  for (let i = 0; i < 9; i++) subnets.push(await net.subnet(vpc, `s${i} ${markup}`, `10.0.${i}.0/24`));
  await net.instance(markup, { SubnetId: subnets[0], MinCount: 70, MaxCount: 70 });
  await net.instance('alone', { SubnetId: subnets[8] });

  await ui.open(`/vpc/vpcs/${vpc}`);
  const [first, last] = [node(page, `s0 ${markup}`), node(page, `s8 ${markup}`)];
  await expect(first.getByRole('listitem')).toHaveCount(8);
  await expect(ui.region('Gateways')).toContainText('No internet gateway is attached');
  await expect(last).toHaveCount(0);
  await ui.inspect('vpc-map-large');
  await ui.act('Show more subnets and route tables (3)');
  await expect(last).toContainText('alone');
  await ui.act('More instances');
  await expect(ui.row(markup)).toHaveCount(25);
  await ui.act('Next page');
  await ui.act('Page 3');
  await expect(ui.row(markup)).toHaveCount(20);

  const Action = ['ec2:DescribeVpcs', 'ec2:DescribeSubnets'];
  await ui.open(`/vpc/vpcs/${vpc}`, await server.user('reader', { Effect: 'Allow', Action, Resource: '*' }));
  await expect(page.getByRole('alert').filter({ hasText: 'ec2:DescribeRouteTables' })).toBeVisible();
  await expect(first).toContainText('10.0.0.0/24');
  await expect(ui.region('Map')).not.toContainText(/Private|No instances|No internet gateway/);
});
