import { expect, markup, test } from './fixtures';
import { Network } from './network';

test('a VPC with a public subnet is built and taken apart @long', async ({ ui, page, server }) => {
  const { ec2 } = new Network(server);
  await ui.open('/vpc/vpcs');
  await ui.act('Create VPC');
  await ui.fill('Name', markup);
  await ui.submit('Create VPC', 'The VPC is created');
  const vpc = ui.id;
  const Filters = [{ Name: 'vpc-id', Values: [vpc] }];
  await expect(ui.region('Map')).toContainText('The VPC has no subnets');
  for (const [name, block] of [
    ['front', '10.0.0.0/24'],
    ['back', '10.0.1.0/24'],
  ] as const) {
    await ui.act('Create subnet');
    await ui.fill('Name', name);
    await ui.choose('Availability Zone', 'us-east-1b');
    await ui.submit('Create subnet', `The subnet ${block} is created`);
    await expect(page.getByRole('list', { name: 'us-east-1b' })).toContainText(`${name}${block} Private`);
  }
  await ui.act('Create internet gateway');
  await ui.fill('Name', 'door');
  await ui.submit('Create internet gateway', 'The internet gateway is created');
  await ui.act('Attach internet gateway');
  await ui.choose('Internet gateway', 'door');
  await ui.submit('Attach internet gateway', 'The gateway is attached');
  await ui.tab('Details');
  await ui.act('Edit DNS settings', ui.region('DNS'));
  await page.getByRole('checkbox', { name: 'DNS hostnames' }).check();
  await ui.submit('Save', 'The DNS settings are saved');
  const dns = await ec2.describeVpcAttribute({ VpcId: vpc, Attribute: 'enableDnsHostnames' });
  expect(dns.EnableDnsHostnames?.Value).toBe(true);

  await ui.act('Create route table');
  await ui.fill('Name', 'outward');
  await ui.submit('Create route table', 'The route table is created');
  const table = ui.id;
  const stored = async () => (await ec2.describeRouteTables({ RouteTableIds: [table] })).RouteTables?.[0];
  await ui.act('Add route', ui.region('Routes'));
  await ui.choose('Internet gateway', 'door');
  await ui.submit('Add route', 'The route is added');
  await expect(ui.row('0.0.0.0/0')).toContainText('active');
  await ui.inspect('route-table');
  await ui.tab('Subnets');
  await ui.act('Associate subnets');
  await ui.choose('Subnets', 'front');
  await ui.choose('Subnets', 'back');
  await ui.submit('Associate subnets', 'The subnets are associated');
  await ui.row('back').getByRole('checkbox').check();
  await ui.act('Disassociate');
  await ui.submit('Disassociate', 'use the main route table');
  const { Subnets = [] } = await ec2.describeSubnets({ Filters });
  const front = Subnets.find((subnet) => subnet.CidrBlock === '10.0.0.0/24')?.SubnetId ?? '';
  expect((await stored())?.Associations?.map((a) => a.SubnetId)).toEqual([front]);

  await ui.act('front');
  await expect(ui.region('Details')).toContainText('AccessPublic');
  await ui.inspect('subnet');
  await ui.act('Edit settings');
  await page.getByRole('checkbox', { name: 'Auto-assign public IPv4' }).check();
  await ui.submit('Save', 'The settings are saved');
  expect((await ec2.describeSubnets({ SubnetIds: [front] })).Subnets?.[0]?.MapPublicIpOnLaunch).toBe(true);
  await ui.act('Change route table');
  await ui.choose('Route table', /main/);
  await ui.submit('Change route table', 'The route table is changed');
  await expect(ui.region('Details')).toContainText('AccessPrivate');
  expect((await stored())?.Associations).toEqual([]);

  await ui.open(`/vpc/route-tables/${table}`);
  await ui.select('0.0.0.0/0');
  await ui.act('Delete route');
  await ui.submit('Delete route', 'The route is deleted');
  await ui.act('Set as main table');
  await ui.submit('Set as main table', 'is now the main table');
  expect(await stored()).toMatchObject({ Routes: [{ GatewayId: 'local' }], Associations: [{ Main: true }] });

  await ui.open('/vpc/internet-gateways');
  await ui.row('door').getByRole('checkbox').check();
  await ui.act('Detach');
  await ui.submit('Detach', 'The gateway is detached');
  await expect(ui.row('door')).toContainText('detached');
  await ui.act('Delete');
  await ui.submit('Delete', 'Deleted: door');
  await ui.open(`/vpc/subnets?q=${vpc}`);
  await expect(ui.row(vpc)).toHaveCount(2);
  await ui.select('all');
  await ui.inspect('subnets');
  await ui.act('Delete');
  await expect(ui.dialog).toContainText(`subnet ${front} (front)`);
  await ui.submit('Delete', 'Deleted:');
  await ui.open(`/vpc/route-tables?q=${vpc}`);
  await ui.row(vpc).filter({ hasNotText: 'outward' }).getByRole('checkbox').check();
  await ui.act('Delete');
  await ui.submit('Delete', 'Deleted: rtb-');
  await ui.open(`/vpc/vpcs/${vpc}`);
  await ui.act('Delete');
  await ui.submit('Delete', `Deleted: ${markup}`);
  expect((await ec2.describeVpcs({ Filters })).Vpcs).toEqual([]);
});

test('a deleted default VPC is created again @long', async ({ ui, server }) => {
  const { ec2 } = new Network(server);
  const VpcId = (await ec2.describeVpcs()).Vpcs?.[0]?.VpcId;
  for (const { SubnetId } of (await ec2.describeSubnets()).Subnets ?? []) await ec2.deleteSubnet({ SubnetId });
  const InternetGatewayId = (await ec2.describeInternetGateways()).InternetGateways?.[0]?.InternetGatewayId;
  await ec2.detachInternetGateway({ VpcId, InternetGatewayId });
  await ec2.deleteVpc({ VpcId });
  await ui.open('/vpc/vpcs');
  await ui.act('Create default VPC');
  await ui.submit('Create default VPC', 'The default VPC is created');
  await expect(ui.region('Map').getByText('Public', { exact: true })).toHaveCount(3);
  await ui.inspect('vpc-map-default');
  expect((await ec2.describeVpcs()).Vpcs).toMatchObject([{ IsDefault: true }]);
});

test('a network ACL gets entries and a subnet @long', async ({ ui, page, server }) => {
  const net = new Network(server);
  const subnet = await net.subnet(await net.vpc('office'), 'desks', '10.0.0.0/24');
  await ui.open('/vpc/network-acls');
  await ui.act('Create network ACL');
  await ui.fill('Name', markup);
  await ui.choose('VPC', 'office');
  await ui.submit('Create network ACL', 'The network ACL is created');
  const id = ui.id;
  const stored = async () => (await net.ec2.describeNetworkAcls({ NetworkAclIds: [id] })).NetworkAcls?.[0];
  const [inbound, outbound] = [ui.region('Inbound rules'), ui.region('Outbound rules')];
  await ui.act('Add rule', inbound);
  await ui.choose('Type', 'SSH');
  await expect(ui.dialog).toContainText('--ingress --rule-number 100 --protocol 6');
  await ui.submit('Add rule', 'The rule 100 is saved');
  await expect(inbound).toContainText('SSH');
  await ui.act('Add rule', inbound);
  await ui.submit('Add rule', 'The rule 200 is saved');
  await ui.act('Add rule', outbound);
  await ui.choose('Type', 'Custom ICMP');
  await ui.fill('Ports', '3/4');
  await ui.submit('Add rule', 'The rule 100 is saved');
  await ui.select('inbound 100');
  await ui.act('Edit rule', inbound);
  await ui.fill('Source', '192.0.2.0/24');
  await ui.choose('Action', 'deny');
  await ui.submit('Save', 'The rule 100 is saved');
  await ui.inspect('network-acl');
  await page.getByRole('checkbox', { name: 'Select inbound 100' }).uncheck();
  await ui.select('inbound 200');
  await ui.act('Delete rule', inbound);
  await ui.submit('Delete rule', 'Deleted: rule 200');
  const entries = (await stored())?.Entries?.filter((entry) => entry.RuleNumber !== 32767);
  expect(entries?.sort((a, b) => Number(a.Egress) - Number(b.Egress))).toMatchObject([
    { Egress: false, RuleAction: 'deny', Protocol: '6', PortRange: { From: 22, To: 22 }, CidrBlock: '192.0.2.0/24' },
    { Egress: true, RuleAction: 'allow', Protocol: '1', IcmpTypeCode: { Type: 3, Code: 4 } },
  ]);

  await ui.open(`/vpc/subnets/${subnet}?tab=network-acl`);
  await expect(inbound).toContainText('allow');
  await ui.act('Change network ACL');
  await ui.choose('Network ACL', markup);
  await ui.submit('Change network ACL', 'The network ACL is changed');
  await expect(inbound).toContainText('192.0.2.0/24');
  expect((await stored())?.Associations).toMatchObject([{ SubnetId: subnet }]);
  await net.ec2.deleteSubnet({ SubnetId: subnet });
  await ui.act(id);
  await ui.act('Delete');
  await ui.submit('Delete', `Deleted: ${markup}`);
  await expect(stored()).rejects.toThrow('does not exist');
});

test('an Elastic IP address moves from an instance to an interface @long', async ({ ui, page, server }) => {
  const net = new Network(server);
  const instance = await net.instance(markup);
  const SubnetId = (await net.ec2.describeSubnets()).Subnets?.[0]?.SubnetId;
  const nic = (await net.ec2.createNetworkInterface({ SubnetId })).NetworkInterface?.NetworkInterfaceId ?? '';
  await net.waitUntilRunning(instance);
  const stored = async () => (await net.ec2.describeAddresses()).Addresses?.[0];
  await ui.open('/ec2/addresses');
  await ui.act('Allocate address');
  await ui.fill('Name', markup);
  await ui.submit('Allocate address', 'is allocated');
  const address = (await stored())?.PublicIp ?? '';
  await ui.select(address);
  await ui.act('Associate');
  await ui.choose('Instance', markup);
  await ui.submit('Associate', `is associated with ${instance}`);
  expect((await stored())?.InstanceId).toBe(instance);
  await expect(ui.row(address).getByTitle(instance)).toBeVisible();
  await ui.inspect('addresses');
  await ui.act('Associate');
  await expect(ui.dialog).toContainText(`This disassociates it from ${instance}`);
  await ui.choose('Resource type', 'Network interface');
  await ui.choose('Network interface', nic);
  await ui.submit('Associate', `is associated with ${nic}`);

  await page.getByRole('link', { name: 'Network interfaces' }).click();
  await ui.row(address).getByTitle(nic).click();
  await ui.inspect('network-interface');
  await ui.open(`/search?for=${address}`);
  await page
    .getByRole('main')
    .getByRole('link', { name: /eipalloc-|\d+\.\d+\.\d+\.\d+/ })
    .click();
  await ui.act('Disassociate');
  await ui.submit('Disassociate', `Disassociated: ${address}`);
  await ui.act('Release');
  await expect(ui.dialog).toContainText(`(${address})`);
  await ui.submit('Release', `Released: ${address}`);
  expect(await stored()).toBeUndefined();
  await ui.open(`/ec2/network-interfaces/${nic}`);
  await ui.act('Delete');
  await ui.submit('Delete', `Deleted: ${nic}`);
  await expect(net.ec2.describeNetworkInterfaces({ NetworkInterfaceIds: [nic] })).rejects.toThrow('does not exist');
});

test('the search finds networks, volumes and images by tag, name and ID @long', async ({ ui, page, server }) => {
  const net = new Network(server);
  const { ec2 } = net;
  const VpcId = await net.vpc('shop');
  const SubnetId = await net.subnet(VpcId, 'shop', '10.0.0.0/24');
  const { VolumeId } = await ec2.createVolume({ AvailabilityZone: 'us-east-1a', Size: 1 });
  const Resources = [
    VpcId,
    SubnetId,
    VolumeId,
    await net.table(VpcId, 'shop'),
    await net.gateway(VpcId, 'shop'),
    (await ec2.createSecurityGroup({ VpcId, GroupName: 'tills', Description: 'tills' })).GroupId,
    (await ec2.createNetworkAcl({ VpcId })).NetworkAcl?.NetworkAclId,
    (await ec2.createNetworkInterface({ SubnetId })).NetworkInterface?.NetworkInterfaceId,
    (await ec2.allocateAddress()).AllocationId,
    (await ec2.createSnapshot({ VolumeId })).SnapshotId,
    (await ec2.describeImages()).Images?.[0]?.ImageId,
    await net.natGateway(SubnetId, 'shop'),
    await net.peering(VpcId, await net.vpc('other', '10.1.0.0/16'), 'shop'),
    await net.egressGateway(VpcId, 'shop'),
    await net.endpoint(VpcId, 'shop'),
    (await ec2.describeDhcpOptions()).DhcpOptions?.[0]?.DhcpOptionsId,
    (await ec2.createManagedPrefixList({ PrefixListName: 'shop', AddressFamily: 'IPv4', MaxEntries: 1 })).PrefixList
      ?.PrefixListId,
  ].map(String);
  await ec2.createTags({ Resources, Tags: [{ Key: 'team', Value: 'payments' }] });
  const found = async (text: string) => {
    await ui.open(`/search?for=${text}`);
    await expect(ui.region('Results')).toContainText('Search complete');
    await expect(page.getByRole('alert')).toHaveCount(0);
    return (await ui.region('Results').locator('td:first-of-type').allInnerTexts()).sort();
  };
  expect(await found('paym')).toEqual(Resources.toSorted());
  expect(await found('till')).toEqual([Resources[5]]);
  expect(await found(VolumeId?.slice(0, 12) ?? '')).toEqual([VolumeId]);
  for (const id of Resources) expect(await found(id)).toContain(id);
});
