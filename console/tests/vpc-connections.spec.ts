import { execFileSync } from 'node:child_process';
import { S3 } from '@aws-sdk/client-s3';
import { type Console, expect, markup, test } from './fixtures';
import { Network } from './network';
import { binary } from './server';
import { move } from './views';

async function chooseTarget(ui: Console, type: string, target: RegExp) {
  await ui.choose('Target type', new RegExp(`^${type}`));
  await ui.choose(type, target);
}

test('a private subnet gets a NAT gateway, whose route becomes a blackhole and is repaired @long', async ({
  ui,
  page,
  server,
}) => {
  const net = new Network(server);
  const vpc = await net.vpc('shop');
  await net.gateway(vpc, 'door');
  const [SubnetId, table] = [await net.subnet(vpc, 'front', '10.0.0.0/24'), await net.table(vpc, 'private')];
  const router = await net.instance('router', { SubnetId });
  await ui.open('/vpc/nat-gateways');
  await ui.act('Create NAT gateway');
  await ui.fill('Name', 'x'.repeat(300));
  await ui.choose('Subnet', /front/);
  await ui.submit('Create NAT gateway');
  await expect(ui.dialog).toContainText('The server rejected the request');
  expect((await net.ec2.describeAddresses()).Addresses, 'the new address is released').toEqual([]);
  await ui.fill('Name', markup);
  await ui.submit('Create NAT gateway', 'is requested');
  const nat = ui.id;
  await expect(ui.region('Details')).toContainText('available');
  const addAndRemove = async () => {
    const stored = async () =>
      (await net.ec2.describeNatGateways({ NatGatewayIds: [ui.id] })).NatGateways?.[0]?.NatGatewayAddresses;
    await ui.confirm('Add address', 'The address is added');
    await ui.select((await stored())?.[1]?.PrivateIp ?? 'the second address');
    await ui.confirm('Remove address', 'The address is removed');
    await expect.poll(stored).toHaveLength(1);
  };
  await addAndRemove();
  await ui.inspect('nat-gateway');

  await move(page, `/vpc/route-tables/${table}`);
  await ui.act('Add route');
  await chooseTarget(ui, 'NAT gateway', /img/);
  await ui.submit('Add route', 'The route is added');
  await ui.act(nat);
  await expect(ui.region('Details')).toContainText(markup);
  await ui.confirm('Delete', `Deleted: ${markup}`);
  await ui.act('Create NAT gateway');
  await ui.choose('Connectivity', /^private/);
  await ui.choose('Subnet', /front/);
  await ui.submit('Create NAT gateway', 'is requested');
  await addAndRemove();

  await move(page, `/vpc/route-tables/${table}`);
  await expect(ui.row(nat)).toContainText('blackhole');
  await ui.select('0.0.0.0/0');
  await ui.act('Edit route');
  await chooseTarget(ui, 'Instance', /router/);
  await ui.submit('Save', 'The route is saved');
  expect(await net.routes(table)).toMatchObject([{ InstanceId: router, State: 'active' }]);
  await ui.act(vpc);
  await expect(ui.region('Route tables')).toContainText('0.0.0.0/0 → router');
});

test('peering connections with another account are requested, rejected and accepted @long', async ({
  ui,
  page,
  server,
}) => {
  const { accessKey, secretKey } = JSON.parse(
    execFileSync(binary, ['admin', 'account', 'create', 'red', '--endpoint-url', server.endpoint], {
      encoding: 'utf8',
      env: { AWS_ACCESS_KEY_ID: server.root.accessKeyId, AWS_SECRET_ACCESS_KEY: server.root.secretAccessKey },
    }),
  );
  const keys = { accessKeyId: accessKey, secretAccessKey: secretKey };
  const [net, red] = [new Network(server), new Network(server, keys)];
  const [VpcId, PeerVpcId] = [await net.vpc('shop'), await red.vpc('bank', '10.1.0.0/16')];
  const PeerOwnerId = (await server.signIn(keys)).account;
  const stored = async (id: string) =>
    (await net.ec2.describeVpcPeeringConnections({ VpcPeeringConnectionIds: [id] })).VpcPeeringConnections?.[0];
  await ui.open('/vpc/peerings');
  await ui.act('Create peering connection');
  await ui.choose('Requester VPC', /shop/);
  await ui.fill('Accepter account', PeerOwnerId);
  await ui.fill('Accepter VPC', 'vpc-0123456789abcdef0');
  await ui.submit('Create peering connection');
  await expect(ui.dialog.getByRole('alert')).toContainText('incorrect VPC-ID');
  await ui.fill('Accepter VPC', PeerVpcId);
  await ui.submit('Create peering connection', 'is requested');
  const first = ui.id;
  await ui.act('Actions');
  await expect(page.getByRole('menuitem', { name: 'Accept' })).toBeDisabled();

  await ui.open('/vpc/peerings', keys);
  await ui.select(first);
  await ui.confirm('Reject', 'is rejected');
  expect((await stored(first))?.Status?.Code).toBe('rejected');
  const second =
    (await net.ec2.createVpcPeeringConnection({ VpcId, PeerVpcId, PeerOwnerId })).VpcPeeringConnection
      ?.VpcPeeringConnectionId ?? '';
  await move(page, `/vpc/peerings/${second}`);
  await ui.confirm('Accept', 'is accepted');
  await net.ec2.modifyVpcAttribute({ VpcId, EnableDnsHostnames: { Value: true } });
  await red.ec2.modifyVpcAttribute({ VpcId: PeerVpcId, EnableDnsHostnames: { Value: true } });
  await ui.act('Edit DNS settings');
  await ui.dialog.getByRole('checkbox').check();
  await ui.submit('Save', 'are saved');
  expect((await stored(second))?.AccepterVpcInfo?.PeeringOptions?.AllowDnsResolutionFromRemoteVpc).toBe(true);
  await ui.inspect('peering');

  const table = await red.table(PeerVpcId, 'private');
  await move(page, `/vpc/route-tables/${table}`);
  await ui.act('Add route');
  await ui.fill('Destination', '10.0.0.0/16');
  await chooseTarget(ui, 'Peering connection', /pcx-/);
  await ui.submit('Add route', 'The route is added');
  await ui.act(second);
  await expect(ui.region('Details')).toContainText('Requester VPC');
  await ui.confirm('Delete', `Deleted: ${second}`);
  expect(await red.routes(table)).toMatchObject([{ VpcPeeringConnectionId: second, State: 'blackhole' }]);
});

test('an endpoint gets route tables and a policy @long', async ({ ui, server }) => {
  const net = new Network(server);
  const vpc = await net.vpc('shop');
  const [first, second] = [await net.table(vpc, 'first'), await net.table(vpc, 'second')];
  const stored = async () => (await net.ec2.describeVpcEndpoints()).VpcEndpoints?.[0];
  await ui.open('/vpc/endpoints');
  await ui.act('Create endpoint');
  await ui.fill('Name', markup);
  await ui.choose('VPC', /shop/);
  await ui.choose('Route tables', 'first');
  await ui.submit('Create endpoint', 'is created');
  expect(await net.routes(first)).toMatchObject([{ GatewayId: ui.id }]);
  await ui.act('Edit route tables');
  await ui.act('Remove first', ui.dialog);
  await ui.choose('Route tables', 'second');
  await ui.submit('Save', 'The route tables are saved');
  await ui.act('Edit policy');
  await ui.fill(
    'Policy document',
    JSON.stringify({ Statement: [{ Effect: 'Allow', Principal: '*', Action: 's3:GetObject', Resource: '*' }] }),
  );
  await ui.submit('Save', 'The policy is saved');
  expect(await stored()).toMatchObject({
    RouteTableIds: [second],
    PolicyDocument: expect.stringContaining('GetObject'),
  });
  await ui.inspect('endpoint');
  await ui.confirm('Reset policy', 'is reset');
  expect((await stored())?.PolicyDocument).not.toContain('GetObject');
  await ui.confirm('Delete', `Deleted: ${markup}`);
  expect(await net.routes(second)).toEqual([]);
});

test('a prefix list is changed, restored and used in a route @long', async ({ ui, page, server }) => {
  const net = new Network(server);
  const vpc = await net.vpc('shop');
  const [GatewayId, table] = [await net.gateway(vpc, 'door'), await net.table(vpc, 'outward')];
  await ui.open('/vpc/prefix-lists');
  await ui.act('Create prefix list');
  await ui.fill('Name', 'offices');
  await ui.fill('Entries', '192.0.2.0/24 Head office');
  await ui.submit('Create prefix list', 'is created');
  const PrefixListId = ui.id;
  const entries = async () => (await net.ec2.getManagedPrefixListEntries({ PrefixListId })).Entries;
  await ui.act('Add entries');
  await ui.dialog.getByRole('textbox').fill('198.51.100.0/24\n\n203.0.113.0/24');
  await ui.submit('Add entries', 'are added');
  await expect(ui.row('/24')).toHaveCount(3);
  await ui.select('192.0.2.0/24');
  await ui.confirm('Remove entries', 'are removed');
  expect(await entries()).toEqual([{ Cidr: '198.51.100.0/24' }, { Cidr: '203.0.113.0/24' }]);
  await expect(ui.region('Details')).toContainText('Version3');
  await ui.act('Restore version');
  await ui.choose('Version', '1');
  await ui.submit('Restore version', 'Version 1 is restored');
  expect(await entries()).toEqual([{ Cidr: '192.0.2.0/24', Description: 'Head office' }]);
  await ui.act('Edit settings');
  await ui.fill('Maximum entries', '4');
  await ui.submit('Save', 'are saved');
  await expect(ui.region('Details')).toContainText('Maximum entries4');
  await ui.inspect('prefix-list');

  await move(page, `/vpc/route-tables/${table}`);
  await ui.act('Add route');
  await ui.dialog.getByRole('checkbox').check();
  await ui.choose('Destination', /offices/);
  await ui.choose('Internet gateway', /door/);
  await ui.submit('Add route', 'The route is added');
  expect(await net.routes(table)).toMatchObject([{ DestinationPrefixListId: PrefixListId, GatewayId }]);
  await ui.act(PrefixListId);
  await ui.tab('Used by');
  await ui.act(table);
  await ui.select(PrefixListId);
  await ui.confirm('Delete route', 'The route is deleted');
  await move(page, `/vpc/prefix-lists/${PrefixListId}`);
  await expect(ui.region('Details')).toContainText('offices');
  await ui.confirm('Delete', 'Deleted: offices');
  await expect(entries()).rejects.toThrow('does not exist');
});

test('a VPC gets IPv6, from its block to routes and rules @long', async ({ ui, page, server }) => {
  const net = new Network(server);
  await ui.open('/vpc/vpcs');
  await ui.act('Create VPC');
  await ui.dialog.getByRole('checkbox', { name: 'IPv6' }).check();
  await ui.submit('Create VPC', 'The VPC is created');
  const vpc = ui.id;
  const Filters = [{ Name: 'vpc-id', Values: [vpc] }];
  await ui.tab('Details');
  await ui.row('/56').getByRole('checkbox').check();
  await ui.confirm('Remove block', 'Removed:');
  await expect(ui.row('/56')).toHaveCount(0);
  await ui.confirm('Add IPv6 block', 'The IPv6 block is added');
  await ui.act('Add IPv4 block');
  await ui.fill('IPv4 CIDR block', '10.1.0.0/16');
  await ui.submit('Add IPv4 block', 'The IPv4 block is added');
  await expect(ui.row('/16')).toHaveCount(2);
  await ui.act('Create subnet');
  await ui.choose('IPv6 CIDR block', /\/64/);
  await ui.submit('Create subnet', 'The subnet 10.0.0.0/24 is created');
  await ui.confirm('Create egress-only gateway', 'gateway is created');

  const subnet = await net.subnet(vpc, 'second', '10.0.1.0/24');
  await move(page, `/vpc/subnets/${subnet}`);
  await expect(ui.region('Details')).toContainText('second');
  const addBlock = async () => {
    await ui.act('Add IPv6 block');
    await ui.choose('IPv6 CIDR block', /\/64/);
    await ui.submit('Add IPv6 block', 'The IPv6 block is added');
    await expect(ui.region('Details'), 'the first free block is the second').toContainText('1::/64');
  };
  await addBlock();
  await ui.confirm('Remove IPv6 block', 'is removed');
  await addBlock();
  await ui.act('Edit settings');
  await page.getByRole('checkbox', { name: 'Assign IPv6' }).check();
  await ui.submit('Save', 'are saved');
  expect((await net.ec2.createNetworkInterface({ SubnetId: subnet })).NetworkInterface?.Ipv6Addresses).toHaveLength(1);

  await ui.region('Details').getByRole('link', { name: 'acl-' }).click();
  await ui.act('Add rule', ui.region('Inbound rules'));
  await ui.choose('Type', 'All ICMPv6');
  await ui.fill('Source', '2001:db8::/32');
  await ui.submit('Add rule', 'is saved');
  expect((await net.ec2.describeNetworkAcls({ Filters })).NetworkAcls?.[0]?.Entries).toContainEqual(
    expect.objectContaining({ Protocol: '58', Ipv6CidrBlock: '2001:db8::/32' }),
  );

  const { GroupId } = await net.ec2.createSecurityGroup({ VpcId: vpc, GroupName: 'web', Description: 'web' });
  await move(page, `/ec2/security-groups/${GroupId}`);
  await ui.act('Edit inbound rules');
  for (const name of ['All of IPv6', 'com.amazonaws']) {
    await ui.act('Add rule', ui.dialog);
    await ui.fill('Ports', '443');
    await ui.dialog.getByRole('combobox').last().click();
    await page.getByRole('option', { name }).click();
  }
  await ui.submit('Save', 'rules are saved');
  expect(
    (await net.ec2.describeSecurityGroups({ GroupIds: [`${GroupId}`] })).SecurityGroups?.[0]?.IpPermissions,
  ).toMatchObject([{ Ipv6Ranges: [{ CidrIpv6: '::/0' }], PrefixListIds: [{}] }]);

  const table = await net.table(vpc, 'private');
  await move(page, `/vpc/route-tables/${table}`);
  await ui.act('Add route');
  await ui.fill('Destination', '::/0');
  await chooseTarget(ui, 'Egress-only gateway', /eigw-/);
  await ui.submit('Add route', 'The route is added');
  await ui.row('::/0').getByRole('link').click();
  await expect(page.getByRole('heading', { name: 'eigw-' })).toBeVisible();
  await ui.confirm('Delete', 'Deleted: eigw-');
  expect(await net.routes(table)).toMatchObject([{ DestinationIpv6CidrBlock: '::/0', State: 'blackhole' }]);
});

test('an interface gets addresses and reserved prefixes, and is attached and detached @long', async ({
  ui,
  page,
  server,
}) => {
  const net = new Network(server);
  const VpcId = await net.vpc('shop');
  const SubnetId = await net.subnet(VpcId, 'pods', '10.0.0.0/24');
  const { Ipv6CidrBlockAssociation: own } = await net.ec2.associateVpcCidrBlock({
    VpcId,
    AmazonProvidedIpv6CidrBlock: true,
  });
  await net.ec2.associateSubnetCidrBlock({ SubnetId, Ipv6CidrBlock: own?.Ipv6CidrBlock?.replace('/56', '/64') });
  await ui.open(`/vpc/subnets/${SubnetId}?tab=cidr-reservations`);
  await ui.act('Create reservation', ui.region('CIDR reservations'));
  await ui.fill('CIDR block', '10.0.0.64/28');
  await ui.submit('Create reservation', 'is created');
  const InstanceId = await net.instance('node', { SubnetId, InstanceType: 't3.small', PrivateIpAddress: '10.0.0.8' });

  await move(page, '/ec2/network-interfaces');
  await ui.row(InstanceId).waitFor();
  await ui.act('Create network interface');
  await ui.choose('Subnet', /pods/);
  await ui.fill('Private IPv4 address', '10.0.0.9');
  await ui.submit('Create network interface', 'interface is created');
  const nic = ui.id;
  const stored = async () =>
    (await net.ec2.describeNetworkInterfaces({ NetworkInterfaceIds: [nic] })).NetworkInterfaces?.[0];
  for (const type of ['IPv4 address', 'IPv4 prefix', 'IPv6 address', 'IPv6 prefix']) {
    await ui.act('Assign', ui.region('Addresses and prefixes'));
    await ui.choose('Type', type);
    if (type === 'IPv4 address') await ui.fill('Addresses or prefixes', '10.0.0.10, 10.0.0.11');
    await ui.submit('Assign', `The ${type} is assigned`);
  }
  expect(await stored()).toMatchObject({
    PrivateIpAddresses: [{}, {}, {}],
    Ipv4Prefixes: [{ Ipv4Prefix: '10.0.0.64/28' }],
    Ipv6Addresses: [{}],
    Ipv6Prefixes: [{}],
  });
  const addresses = ui.row('IPv').filter({ has: page.getByRole('cell') }); // without the header
  await expect(addresses).toHaveCount(6);
  await ui.inspect('interface-addresses');
  await ui.select('all');
  await ui.row('Primary').getByRole('checkbox').uncheck();
  await ui.confirm('Unassign', 'Unassigned:');
  await expect(addresses).toHaveCount(1);
  await ui.act('Edit settings');
  await ui.dialog.getByRole('checkbox').uncheck();
  await ui.submit('Save', 'are saved');
  await ui.act('Attach');
  await ui.choose('Instance', /node/);
  await ui.submit('Attach', 'is being attached');
  expect(await stored()).toMatchObject({ SourceDestCheck: false, Attachment: { InstanceId, DeviceIndex: 1 } });

  await move(page, `/ec2/instances/${InstanceId}?tab=network`);
  await expect(ui.row(nic)).toContainText('attached');
  await ui.select(nic);
  await ui.confirm('Detach', 'is being detached');
  await expect(ui.row(nic)).toHaveCount(0);
  await ui.act('Attach network interface');
  await ui.choose('Network interface', /10.0.0.9/);
  await ui.submit('Attach network interface', 'is being attached');
  await expect(ui.row(nic)).toContainText('attached');
  await move(page, `/vpc/subnets/${SubnetId}?tab=cidr-reservations`);
  await ui.select('10.0.0.64/28');
  await ui.confirm('Delete reservation', 'Deleted:');
  await expect(ui.region('CIDR reservations')).toContainText('There are none');
});

test('a VPC gets DHCP options and a flow log @long', async ({ ui, page, server }) => {
  const net = new Network(server);
  const VpcId = await net.vpc('shop');
  await ui.open('/vpc/dhcp-options');
  await ui.act('Create DHCP option set');
  await ui.fill('Name', markup);
  await ui.fill('Domain name', 'shop.test');
  await ui.fill('NTP servers', '10.0.0.5 10.0.0.6');
  await ui.submit('Create DHCP option set', 'is created');
  const set = ui.id;
  await expect(ui.region('Details')).toContainText('NTP servers10.0.0.5, 10.0.0.6');
  await move(page, `/vpc/vpcs/${VpcId}?tab=flow-logs`);
  await ui.act('Change DHCP options');
  await ui.choose('DHCP option set', /shop.test/);
  await ui.submit('Change DHCP options', 'are changed');

  await ui.act('Create flow log');
  await ui.choose('Traffic', 'REJECT');
  await ui.fill('Bucket', 'logs/flows');
  await ui.fill('Fields', 'srcaddr action');
  await page.getByRole('checkbox', { name: 'by hour' }).check();
  await ui.submit('Create flow log');
  await expect(ui.dialog.getByRole('alert')).toContainText('LogDestination: logs');
  await new S3(server.config()).createBucket({ Bucket: 'logs' });
  await ui.submit('Create flow log', 'The flow log is created');
  expect((await net.ec2.describeFlowLogs()).FlowLogs).toMatchObject([
    {
      ResourceId: VpcId,
      TrafficType: 'REJECT',
      LogFormat: `\${srcaddr} \${action}`,
      DestinationOptions: { PerHourPartition: true },
    },
  ]);
  await page.getByRole('link', { name: /^fl-/ }).click();
  await expect(ui.region('Details').getByRole('link', { name: 'logs/flows' })).toHaveAttribute(
    'href',
    '/s3/buckets/logs?prefix=flows%2F',
  );
  await ui.inspect('flow-log');
  await ui.confirm('Delete', 'Deleted: fl-');
  expect((await net.ec2.describeFlowLogs()).FlowLogs).toEqual([]);

  await move(page, `/vpc/dhcp-options/${set}`);
  await expect(ui.region('VPCs')).toContainText(VpcId);
  await net.ec2.deleteVpc({ VpcId });
  await ui.confirm('Delete', `Deleted: ${markup}`);
  await expect(net.ec2.describeDhcpOptions({ DhcpOptionsIds: [set] })).rejects.toThrow('does not exist');
});
