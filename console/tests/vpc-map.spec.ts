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
  await expect(page.getByRole('heading', { level: 1 })).toHaveText('production-igw');
  expect(ui.id).toBe(gateway);
});

test('the map of a large VPC is bounded, and a user with few grants sees a part @long', async ({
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
  await ui.act('Show more of the VPC (3)');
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

/** Builds a VPC whose private subnet has a route to each kind of gateway, and a peered VPC without a route back. */
async function connected(net: Network) {
  const [vpc, other] = [await net.vpc('production'), await net.vpc('analytics', '10.1.0.0/16')];
  await net.ec2.associateVpcCidrBlock({ VpcId: vpc, AmazonProvidedIpv6CidrBlock: true });
  const open = await net.table(vpc, 'public', await net.gateway(vpc, 'front-door'));
  const [RouteTableId, far] = [await net.table(vpc, 'private'), await net.table(other, 'internal')];
  const front = await net.subnet(vpc, 'public-a', '10.0.0.0/24', 'a', open);
  const back = await net.subnet(vpc, 'private-a', '10.0.10.0/24', 'a', RouteTableId);
  const data = await net.subnet(other, 'data-a', '10.1.0.0/24', 'a', far);
  await net.ec2.modifySubnetAttribute({ SubnetId: front, MapPublicIpOnLaunch: { Value: true } });
  const ids = [
    await net.instance('web', { SubnetId: front }),
    await net.instance('worker', { SubnetId: back }),
    await net.instance('warehouse', { SubnetId: data }),
  ];
  const [NatGatewayId, peering] = [await net.natGateway(front, 'way-out'), await net.peering(vpc, other, 'bridge')];
  for (const route of [
    { DestinationCidrBlock: '0.0.0.0/0', NatGatewayId },
    { DestinationCidrBlock: '10.1.0.0/16', VpcPeeringConnectionId: peering },
    { DestinationIpv6CidrBlock: '::/0', EgressOnlyInternetGatewayId: await net.egressGateway(vpc, 'ipv6-out') },
  ])
    await net.ec2.createRoute({ RouteTableId, ...route });
  await net.endpoint(vpc, 'storage', [RouteTableId]);
  await net.waitUntilRunning(...ids);
  return { vpc, other, far, peering, NatGatewayId };
}

const arrows = (page: Page) => expect.poll(() => drawn(page, '[data-traced]'));

test('the map shows all gateways, the path of an analysis, and what blocks the path', async ({ ui, page, server }) => {
  const net = new Network(server);
  const { vpc, NatGatewayId } = await connected(net);
  await ui.open(`/vpc/vpcs/${vpc}`);
  const common = ['front-door > Internet', 'private > way-out', 'private-a > private', 'public > front-door'];
  const others = [
    'ipv6-out > Internet',
    'private > bridge',
    'private > ipv6-out',
    'private > storage',
    'public-a > public',
    'way-out > front-door',
  ];
  await expect.poll(() => drawn(page)).toEqual([...common, ...others].sort());
  await expect(node(page, 'bridge')).toContainText('with 10.1.0.0/16');

  await ui.act('Analyze a path');
  await ui.choose('Source', /worker/);
  await ui.choose('Destination type', 'IPv4 address');
  await ui.fill('Destination', '192.0.2.1');
  await ui.fill('Port', '443');
  await ui.submit('Analyze a path');
  await expect(ui.region('Result')).toContainText('Reachable');
  await arrows(page).toEqual([...common, 'way-out > public'].sort());
  await expect(ui.region('Steps')).toContainText(`The route for 0.0.0.0/0 leads to ${NatGatewayId}.`);
  await ui.inspect('analysis-reachable');

  await net.ec2.deleteNatGateway({ NatGatewayId });
  await ui.act('Analyze again');
  await ui.submit('Analyze again');
  await expect(node(page, 'private')).toContainText('Blocked here. The route for 0.0.0.0/0 is a blackhole');
  await arrows(page).toEqual(['private-a > private']);
});

test('analyses lead from one obstacle to the next, across a peering and from the internet @long', async ({
  ui,
  page,
  server,
}) => {
  const net = new Network(server);
  const { vpc, other, far, peering } = await connected(net);
  const again = async () => {
    await ui.act('Analyze again');
    await ui.submit('Analyze again');
    await expect(ui.dialog).toHaveCount(0);
  };
  await ui.open(`/vpc/vpcs/${vpc}`);
  await expect(node(page, 'way-out')).toContainText('in public-a');
  await ui.inspect('vpc-map-gateways');
  await ui.act('Analyze a path');
  await ui.fill('Name', markup);
  await ui.choose('Source', /worker/);
  await ui.choose('Destination', /warehouse/);
  await ui.fill('Port', '5432');
  await ui.submit('Analyze a path');
  await expect(node(page, 'data-a')).toContainText(
    /Blocked here. No security group of i-\w+ allows TCP port 5432 from 10.0.10.\d+. Add an inbound rule/,
  );
  for (const width of [390, 1440]) {
    await page.setViewportSize({ width, height: 900 });
    await arrows(page).toEqual(['bridge > data-a', 'private > bridge', 'private-a > private']);
  }
  await ui.inspect('analysis-blocked');

  const GroupId = (await ui.region('Result').getByTitle(/^sg-/).getAttribute('title')) ?? '';
  await net.ec2.authorizeSecurityGroupIngress({
    GroupId,
    IpProtocol: 'tcp',
    FromPort: 5432,
    ToPort: 5432,
    CidrIp: '10.0.0.0/16',
  });
  await again();
  await expect(ui.region('Result')).toContainText('the request arrives, but the reply is blocked');
  await expect(node(page, 'internal')).toContainText('The route table has no route to 10.0.10.');
  await ui.act('Request');
  await expect(ui.row(GroupId)).toContainText('A rule allows TCP port 5432 from 10.0.0.0/16.');
  await net.ec2.createRoute({
    RouteTableId: far,
    DestinationCidrBlock: '10.0.0.0/16',
    VpcPeeringConnectionId: peering,
  });
  await again();
  await expect(ui.region('Result')).toContainText('Reachable');
  const { NetworkAcls } = await net.ec2.describeNetworkAcls({ Filters: [{ Name: 'vpc-id', Values: [other] }] });
  await net.ec2.createNetworkAclEntry({
    NetworkAclId: NetworkAcls?.[0]?.NetworkAclId,
    Egress: false,
    RuleNumber: 7,
    Protocol: '-1',
    RuleAction: 'deny',
    CidrBlock: '10.0.0.0/8',
  });
  await again();
  await expect(node(page, 'data-a')).toContainText('The inbound rule 7 of the network ACL denies TCP port 5432');

  await ui.tab('All analyses');
  await ui.row('has no route').getByRole('checkbox').check();
  await ui.confirm('Delete analysis', 'Deleted: nia-');
  await expect(ui.row('nia-')).toHaveCount(3);
  await ui.row('No security group').getByRole('link').click();
  await expect(ui.region('Result')).toContainText('ENI_SG_RULES_MISMATCH');
  await ui.act('Delete');
  await expect(ui.dialog).toContainText('delete-network-insights-analysis');
  await ui.submit('Delete', `Deleted: ${markup}`);
  expect((await net.ec2.describeNetworkInsightsPaths()).NetworkInsightsPaths ?? []).toEqual([]);

  await ui.act('Analyze a path');
  await ui.choose('Source type', 'Internet gateway');
  await ui.choose('Source', /front-door/);
  await ui.choose('Destination', /web/);
  await ui.submit('Analyze a path');
  await expect(node(page, 'public-a')).toContainText('Blocked here. No security group');
  await arrows(page).toEqual(['Internet > front-door', 'front-door > public-a']);
  await ui.inspect('analysis-inbound');
});
