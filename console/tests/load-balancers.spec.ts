import { execFileSync } from 'node:child_process';
import { ACM } from '@aws-sdk/client-acm';
import { ElasticLoadBalancing } from '@aws-sdk/client-elastic-load-balancing';
import { ElasticLoadBalancingV2 } from '@aws-sdk/client-elastic-load-balancing-v2';
import { IAM } from '@aws-sdk/client-iam';
import { type Console, expect, markup, test } from './fixtures';
import { Network } from './network';
import type { Server } from './server';
import { move } from './views';

/** Creates a network, and in it the application load balancer "web" and the target groups "blue" and "green". */
async function prepare(server: Server) {
  const [elb, network] = [new ElasticLoadBalancingV2(server.config()), new Network(server)];
  const { VpcId, a, b } = await network.twoZones();
  const group = async (Name: string) =>
    (await elb.createTargetGroup({ Name, VpcId, Protocol: 'HTTP', Port: 80 })).TargetGroups?.[0]?.TargetGroupArn;
  const { LoadBalancers } = await elb.createLoadBalancer({ Name: 'web', Subnets: [a, b] });
  return {
    elb,
    network,
    a,
    LoadBalancerArn: LoadBalancers?.[0]?.LoadBalancerArn,
    blue: await group('blue'),
    green: await group('green'),
  };
}

async function fillBalancer(ui: Console, name: string) {
  await ui.fill('Name', name);
  await ui.choose('VPC', /shop/);
  await ui.choose('Subnets', /shop-a/);
}

/** Pastes a new certificate with an ECDSA key, which ACM does not list by default. */
async function pasteCertificate(ui: Console, domain: string) {
  const options = `req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout - -subj /CN=${domain}`;
  const [key = '', body = ''] = execFileSync('openssl', options.split(' '), { encoding: 'utf8', stdio: 'pipe' }).split(
    /(?=-----BEGIN)/,
  );
  await ui.fill('Certificate', body);
  await ui.fill('Private key', key);
  await expect(ui.dialog.getByRole('figure')).toContainText(/--private-key fileb?:\/\/key.pem/);
}

test('a target says why it is unused, and is healthy once a listener forwards to it', async ({ ui, page, server }) => {
  const { elb, network, a, blue, LoadBalancerArn } = await prepare(server);
  const id = await network.instance(markup, { SubnetId: a });
  await ui.open('/elb/target-groups/blue');
  await ui.act('Register targets');
  await ui.choose('Instances', new RegExp(id));
  await ui.submit('Register targets', 'The targets are registered');
  await expect(ui.row(id)).toContainText(/unused.*Target.NotInUse/);
  await ui.inspect('target-group');

  await move(page, '/elb/balancers/web');
  await ui.act('Add listener');
  await ui.choose('Target group', /blue/);
  await ui.submit('Add listener', 'HTTP:80 is saved');
  expect((await elb.describeListeners({ LoadBalancerArn })).Listeners).toMatchObject([
    { Port: 80, DefaultActions: [{ TargetGroupArn: blue }] },
  ]);
  const warning = page.getByText('The listener HTTP:80 is not reachable');
  await expect(warning).toBeVisible();
  await ui.confirm('Open port 80', 'Port 80 is open');
  await expect(warning).toHaveCount(0);
  await ui.act('blue');
  await expect(ui.row(id).getByText('healthy', { exact: true })).toBeVisible();
});

test('a new load balancer has the only VPC, and its subnets are chosen at once @long', async ({ ui, page }) => {
  await ui.open('/elb/balancers');
  await ui.act('Create load balancer');
  await ui.fill('Name', 'web');
  await ui.dialog.getByRole('button', { name: /^Subnets/ }).click();
  for (const i of [0, 1]) await page.getByRole('option').nth(i).click();
  await page.keyboard.press('Escape');
  await ui.submit('Create load balancer', 'is created');
  await expect(ui.region('Details').getByRole('link', { name: 'default' })).toBeVisible();
});

test('rules are added, changed without loss and deleted @long', async ({ ui, page, server }) => {
  const { elb, blue, green, LoadBalancerArn } = await prepare(server);
  await ui.open('/elb/balancers/web');
  await ui.act('Add listener');
  await ui.choose('Routing action', 'Redirect');
  await ui.submit('Add listener', 'HTTP:80 is saved');
  await expect(ui.row('HTTP:80')).toContainText('Redirect to https://#{host}:443/#{path}?#{query}');
  await ui.inspect('load-balancer');
  const ListenerArn = (await elb.describeListeners({ LoadBalancerArn })).Listeners?.[0]?.ListenerArn;
  const rules = async () => (await elb.describeRules({ ListenerArn })).Rules ?? [];

  await ui.act('HTTP:80');
  await ui.act('Add rule');
  await ui.fill('Values, one per line', '/api/*\n/v2/*');
  await ui.act('Add condition', ui.dialog);
  await ui.choose('Condition', 'Header');
  await ui.fill('Header name', 'X-Note');
  await ui.fill('Values, one per line', markup);
  await ui.act('Add condition', ui.dialog);
  await ui.choose('Condition', 'Query');
  await ui.fill('Values, one per line', 'a=b=c\nbeta');
  await ui.choose('Target group', /blue/);
  await ui.act('Add target group', ui.dialog);
  await ui.choose('Target group', /green/);
  await ui.fill('Weight', '0');
  await page.getByLabel('stickiness duration').fill('60');
  await ui.inspect('add-rule');
  await ui.submit('Add rule', 'The rule 10 is saved');
  const [added] = await rules();
  expect(added?.Conditions).toMatchObject([
    { Values: ['/api/*', '/v2/*'] },
    { HttpHeaderConfig: { HttpHeaderName: 'X-Note', Values: [markup] } },
    { QueryStringConfig: { Values: [{ Key: 'a', Value: 'b=c' }, { Value: 'beta' }] } },
  ]);
  expect(added?.Actions?.[0]?.ForwardConfig).toEqual({
    TargetGroups: [
      { TargetGroupArn: blue, Weight: 1 },
      { TargetGroupArn: green, Weight: 0 },
    ],
    TargetGroupStickinessConfig: { Enabled: true, DurationSeconds: 60 },
  });
  await ui.select('rule 10');
  await ui.act('Edit rule');
  await ui.fill('Priority', '5');
  await ui.submit('Save', 'The rule 5 is saved');
  expect((await rules())[0]).toEqual({ ...added, Priority: '5' });

  await ui.act('Edit listener');
  await ui.fill('Port', '8080');
  await ui.choose('Routing action', /fixed response/);
  await ui.fill('Body', 'nothing here');
  await ui.submit('Save', 'HTTP:8080 is saved');
  await ui.select('rule 5');
  await ui.inspect('listener');
  await ui.confirm('Delete rule', 'Deleted: 5');
  expect(await rules()).toMatchObject([
    { Actions: [{ FixedResponseConfig: { StatusCode: '404', MessageBody: 'nothing here' } }] },
  ]);
  await ui.confirm('Delete', 'Deleted: HTTP:8080');

  await ui.tab('Attributes');
  await ui.act('Edit attributes');
  await ui.dialog.getByLabel('Deletion protection').check();
  await ui.fill('Idle timeout (seconds)', '120');
  await ui.submit('Save', 'The attributes are saved');
  expect((await elb.describeLoadBalancerAttributes({ LoadBalancerArn })).Attributes).toContainEqual({
    Key: 'idle_timeout.timeout_seconds',
    Value: '120',
  });
  await ui.act('Delete');
  await ui.submit('Delete');
  await expect(ui.dialog.getByRole('alert')).toContainText('OperationNotPermitted');
});

test('a network load balancer and its target group are created, changed and deleted @long', async ({
  ui,
  page,
  server,
}) => {
  const [elb, network] = [new ElasticLoadBalancingV2(server.config()), new Network(server)];
  const { VpcId, a, b } = await network.twoZones();
  const { GroupId } = await network.ec2.createSecurityGroup({ VpcId, GroupName: 'clients', Description: 'clients' });
  await network.ec2.createSubnetCidrReservation({ SubnetId: a, Cidr: '10.0.1.48/28', ReservationType: 'explicit' });
  await network.instance('database', { SubnetId: a, PrivateIpAddress: '10.0.1.50' });
  await ui.open('/elb/target-groups');
  await ui.act('Create target group');
  await ui.fill('Name', 'databases');
  await ui.choose('VPC', /shop/);
  await ui.choose('Target type', 'IP addresses');
  await ui.choose('Protocol', 'TCP');
  await ui.fill('Port', '5432');
  await ui.submit('Create target group', 'databases is created');
  await ui.act('Register targets');
  await ui.fill('IP addresses', '10.0.1.50, 10.0.1.51');
  await ui.submit('Register targets', 'The targets are registered');
  await ui.tab('Health check');
  await ui.act('Edit health check');
  await ui.choose('Protocol', 'HTTP');
  await ui.fill('Path', '/ready');
  await ui.fill('Interval (seconds)', '5');
  await ui.fill('Timeout (seconds)', '2');
  await ui.submit('Save', 'The health check is saved');
  const [group] = (await elb.describeTargetGroups({})).TargetGroups ?? [];
  expect(group).toMatchObject({ Port: 5432, HealthCheckPath: '/ready', HealthCheckIntervalSeconds: 5 });
  await ui.tab('Attributes');
  await ui.act('Edit attributes');
  await ui.dialog.getByLabel('Stickiness').check();
  await ui.submit('Save', 'The attributes are saved');
  await expect(ui.region('Attributes')).toContainText('Stickiness by source addressYes');

  await move(page, '/elb/balancers');
  await ui.act('Create load balancer');
  await fillBalancer(ui, 'sql');
  await ui.choose('Type', 'Network');
  await ui.choose('Security groups', /default/);
  await ui.submit('Create load balancer', 'sql is created');
  await ui.act('Add listener');
  await ui.choose('Target group', /databases/);
  await ui.submit('Add listener', 'TCP:80 is saved');
  await ui.act('Edit subnets');
  await ui.choose('Subnets', /shop-b/);
  await ui.submit('Save', 'The subnets are saved');
  await ui.act('Edit security groups');
  await ui.choose('Security groups', /clients/);
  await ui.submit('Save', 'The security groups are saved');
  const [balancer] = (await elb.describeLoadBalancers({})).LoadBalancers ?? [];
  expect(balancer?.SecurityGroups).toContain(GroupId);
  expect(balancer).toMatchObject({ Type: 'network', AvailabilityZones: [{ SubnetId: a }, { SubnetId: b }] });
  await ui.tagAndUntag(
    async () =>
      (await elb.describeTags({ ResourceArns: [balancer?.LoadBalancerArn ?? ''] })).TagDescriptions?.[0]?.Tags,
  );

  await move(page, '/search?for=databases');
  await ui.act('databases');
  await expect(ui.row('10.0.1.51')).toContainText(/unhealthy.*\(Target\./);
  await ui.select('10.0.1.51');
  await ui.confirm('Deregister', 'being deregistered');
  await expect(ui.row('10.0.1.51')).toContainText('draining');
  await ui.act('sql');
  await expect(ui.region('Listeners')).toBeVisible();
  await ui.confirm('Delete', 'Deleted: sql');
  await move(page, '/elb/target-groups');
  await ui.select('databases');
  await ui.confirm('Delete', 'Deleted: databases');
  expect((await elb.describeTargetGroups({})).TargetGroups).toEqual([]);
});

test('certificates of ACM and IAM serve a listener @long', async ({ ui, page, server }) => {
  const { elb, LoadBalancerArn } = await prepare(server);
  const acm = new ACM(server.config());
  await ui.open('/elb/certificates');
  await ui.act('Upload server certificate');
  await ui.fill('Name', 'old+shop');
  await pasteCertificate(ui, 'old.test');
  await ui.submit('Upload server certificate', 'is uploaded');
  await ui.tagAndUntag(
    async () => (await new IAM(server.config()).listServerCertificateTags({ ServerCertificateName: 'old+shop' })).Tags,
  );
  await page.goBack();
  await ui.act('Import certificate');
  await pasteCertificate(ui, 'shop.test');
  await ui.submit('Import certificate', 'is imported');
  const { id } = ui;

  await move(page, '/elb/balancers/web');
  await ui.act('Add listener');
  await ui.choose('Protocol', 'HTTPS');
  await ui.choose('Certificate', /shop.test/);
  await ui.choose('Target group', /blue/);
  await ui.submit('Add listener', 'HTTPS:443 is saved');
  await ui.act('HTTPS:443');
  await ui.tab('Certificates');
  await ui.act('Add certificate');
  await ui.choose('Certificate', /old\+shop/);
  await ui.submit('Add certificate', 'is added');
  await ui.select('old+shop');
  await ui.confirm('Remove', 'are removed');

  await ui.act(id);
  await expect(ui.region('Details')).toContainText('Used byweb');
  const CertificateArn = (await elb.describeListeners({ LoadBalancerArn })).Listeners?.[0]?.Certificates?.[0]
    ?.CertificateArn;
  const before = await acm.getCertificate({ CertificateArn });
  await ui.act('Reimport');
  await pasteCertificate(ui, 'shop.test');
  await ui.submit('Reimport', 'is replaced');
  expect((await acm.getCertificate({ CertificateArn })).Certificate).not.toBe(before.Certificate);
  await ui.tagAndUntag(async () => (await acm.listTagsForCertificate({ CertificateArn })).Tags);
  await ui.act('Delete');
  await ui.submit('Delete');
  await expect(ui.dialog.getByRole('alert')).toContainText('ResourceInUseException');
  await elb.deleteLoadBalancer({ LoadBalancerArn });
  await ui.submit('Delete', 'Deleted: shop.test');
  await ui.select('old+shop');
  await ui.act('Delete', ui.region('IAM server certificates'));
  await ui.submit('Delete', 'Deleted: old+shop');
  await expect(ui.row('shop')).toHaveCount(0);
});

test('a classic load balancer is created, changed and deleted @long', async ({ ui, server }) => {
  const [elb, network] = [new ElasticLoadBalancing(server.config()), new Network(server)];
  const { b } = await network.twoZones();
  const id = await network.instance('server', { SubnetId: b });
  await ui.open('/elb/classic');
  await ui.act('Create classic load balancer');
  await fillBalancer(ui, 'legacy');
  await ui.fill('Instance port', '8080');
  await ui.inspect('create-classic');
  await ui.submit('Create classic load balancer', 'legacy is created');
  await ui.act('Register instances');
  await ui.choose('Instances', /server/);
  await ui.submit('Register instances', 'are registered');
  await expect(ui.row(id)).toContainText(/OutOfService.*Zone/);
  await expect(ui.region('Details')).toContainText('shop-a');
  await ui.act('Edit subnets');
  await ui.act('Remove shop-a', ui.dialog);
  await ui.choose('Subnets', /shop-b/);
  await ui.submit('Save', 'The subnets are saved');
  await ui.select(id);
  await ui.confirm('Deregister', 'being deregistered');

  await ui.tab('Policies');
  await ui.act('Create stickiness policy');
  await ui.fill('Name', 'sticky');
  await ui.submit('Create stickiness policy', 'The policy is created');
  await ui.tab('Listeners');
  await ui.select('HTTP:80');
  await ui.act('Edit listener');
  await ui.choose('Policies', 'sticky');
  await ui.submit('Save', 'The listener is saved');
  await expect(ui.row('HTTP:8080')).toContainText('sticky');
  await ui.act('Add listener');
  await ui.choose('Protocol', 'TCP');
  await ui.fill('Port', '2222');
  await ui.submit('Add listener', 'The listener is added');
  await ui.confirm('Delete listener', 'Deleted: HTTP:80');
  await ui.tab('Health check');
  await ui.act('Edit health check');
  await ui.fill('Target', 'HTTP:80/ready');
  await ui.submit('Save', 'The health check is saved');
  expect((await elb.describeLoadBalancers({})).LoadBalancerDescriptions).toMatchObject([
    {
      Subnets: [b],
      Instances: [],
      HealthCheck: { Target: 'HTTP:80/ready' },
      ListenerDescriptions: [{ Listener: { InstanceProtocol: 'TCP', LoadBalancerPort: 2222 } }],
    },
  ]);
  const attributes = async () =>
    (await elb.describeLoadBalancerAttributes({ LoadBalancerName: 'legacy' })).LoadBalancerAttributes;
  const before = await attributes();
  await ui.tab('Attributes');
  await ui.act('Edit attributes');
  await ui.dialog.getByLabel('Connection draining').check();
  await ui.submit('Save', 'The attributes are saved');
  expect(await attributes()).toEqual({ ...before, ConnectionDraining: { Enabled: true, Timeout: 300 } });
  await ui.tagAndUntag(
    async () => (await elb.describeTags({ LoadBalancerNames: ['legacy'] })).TagDescriptions?.[0]?.Tags,
  );
  await ui.confirm('Delete', 'Deleted: legacy');
  expect((await elb.describeLoadBalancers({})).LoadBalancerDescriptions).toEqual([]);
});
