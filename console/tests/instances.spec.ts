import {
  CreateKeyPairCommand,
  CreateLaunchTemplateCommand,
  CreateSecurityGroupCommand,
  DescribeImagesCommand,
  DescribeInstanceAttributeCommand,
  DescribeInstancesCommand,
  DescribeLaunchTemplatesCommand,
  DescribeLaunchTemplateVersionsCommand,
  DescribeSecurityGroupsCommand,
  DescribeSubnetsCommand,
  DescribeVolumesCommand,
  EC2Client,
  RunInstancesCommand,
  type RunInstancesRequest,
  StopInstancesCommand,
} from '@aws-sdk/client-ec2';
import {
  AddRoleToInstanceProfileCommand,
  CreateInstanceProfileCommand,
  CreateRoleCommand,
  IAMClient,
} from '@aws-sdk/client-iam';
import { type Console, expect, markup, test } from './fixtures';
import type { Server } from './server';

/** Reads and prepares with the SDK. */
function sdk(server: Server) {
  const ec2 = new EC2Client(server.config());
  const image = async () => (await ec2.send(new DescribeImagesCommand())).Images?.[0]?.ImageId;
  return {
    ec2,
    image,
    instance: async (id: string) =>
      (await ec2.send(new DescribeInstancesCommand({ InstanceIds: [id] }))).Reservations?.[0]?.Instances?.[0] ?? {},
    attribute: (InstanceId: string, Attribute: 'userData' | 'disableApiTermination' | 'disableApiStop') =>
      ec2.send(new DescribeInstanceAttributeCommand({ InstanceId, Attribute })),
    async profile(name: string) {
      const [iam, RoleName, InstanceProfileName] = [new IAMClient(server.config()), name, name];
      const Statement = { Effect: 'Allow', Action: 'sts:AssumeRole', Principal: { Service: 'ec2.amazonaws.com' } };
      await iam.send(new CreateRoleCommand({ RoleName, AssumeRolePolicyDocument: JSON.stringify({ Statement }) }));
      await iam.send(new CreateInstanceProfileCommand({ InstanceProfileName }));
      await iam.send(new AddRoleToInstanceProfileCommand({ InstanceProfileName, RoleName }));
    },
    async run(name: string, count = 1, more: Partial<RunInstancesRequest> = {}) {
      const TagSpecifications = [{ ResourceType: 'instance' as const, Tags: [{ Key: 'Name', Value: name }] }];
      const request = { ImageId: await image(), MinCount: count, MaxCount: count, TagSpecifications, ...more };
      const { Instances = [] } = await ec2.send(new RunInstancesCommand({ InstanceType: 't3.nano', ...request }));
      return Instances[0]?.InstanceId ?? '';
    },
  };
}

const tab = (ui: Console, name: string) => ui.page.getByRole('tab', { name }).click();
const check = (ui: Console, name: string) => ui.page.getByRole('checkbox', { name });
const commandLine = (ui: Console) => ui.page.getByRole('figure', { name: 'command line' });

/** Submits the wizard, and returns the ID of the instance. */
async function launch(ui: Console) {
  await ui.submit('Launch', 'Launched: ');
  return new URL(ui.page.url()).pathname.split('/').at(-1) ?? '';
}

test('the wizard launches an instance, whose page shows it until it is terminated', async ({ ui, page, server }) => {
  const { ec2, instance, attribute, profile } = sdk(server);
  await profile('web');
  await ui.open('/ec2/instances');
  await ui.act('Launch instances');
  await expect(page.getByText('Instances are simulated')).toBeVisible();
  await ui.fill('Instance name', markup);
  await ui.act('Create key pair');
  await ui.fill('Name', 'mine');
  await ui.submit('Create key pair');
  await ui.act('Done', ui.dialog);
  await ui.act('Add volume');
  await ui.fill('GiB of /dev/sdf', '3');
  await page.getByRole('group', { name: '/dev/sdf' }).getByLabel('Delete on termination').uncheck();
  await ui.choose('IAM instance profile', 'web');
  await ui.fill('User data', "#!/bin/sh\necho 'größer'");
  await expect(commandLine(ui)).toContainText(
    /^group=\$\(aws --endpoint-url \S+ ec2 create-security-group .*ingress --group-id "\$group" .*run-instances .*"\$group" --count 1/s,
  );
  await page.getByRole('button', { name: 'Dismiss' }).click();
  await page.getByRole('heading', { name: 'Launch instances' }).scrollIntoViewIfNeeded();
  await ui.inspect('launch');
  const id = await launch(ui);

  await expect(ui.region('Details')).toContainText('running');
  await expect(ui.region('Details')).toContainText(markup);
  const stored = await instance(id);
  expect(stored).toMatchObject({ InstanceType: 't3.nano', KeyName: 'mine', Tags: [{ Key: 'Name', Value: markup }] });
  expect(stored.IamInstanceProfile?.Arn).toMatch(/\/web$/);
  const userData = (await attribute(id, 'userData')).UserData?.Value ?? '';
  expect(Buffer.from(userData, 'base64').toString()).toBe("#!/bin/sh\necho 'größer'");
  await expect(page.getByText(`ssh -i ./mine.pem ec2-user@${stored.PublicIpAddress}`)).toBeVisible();
  await ui.inspect('instance');

  await tab(ui, 'Network');
  await expect(ui.row('launch-wizard-ssh')).toContainText('tcp 22 from 0.0.0.0/0');
  await tab(ui, 'Storage');
  await expect(ui.row('/dev/sdf')).toContainText('3 GiB');
  await tab(ui, 'Status checks');
  await expect(ui.region('Status checks')).toContainText(/System status check\s*ok/);
  await tab(ui, 'Serial console');
  await ui.act('Connect', ui.region('Serial console'));
  await expect(page.getByRole('alert')).toContainText('is simulated, and has no guest');

  const [root, extra] = stored.BlockDeviceMappings?.map((mapping) => mapping.Ebs?.VolumeId) ?? [];
  await ui.act('Terminate');
  await expect(ui.dialog).toContainText(`It destroys:instance ${id} (${markup}) volume ${root} (/dev/sda1)`);
  await expect(ui.dialog).toContainText(`These are kept: volume ${extra}`);
  await ui.submit('Terminate', 'Terminating');
  await expect(ui.region('Details')).toContainText('terminated');
  const volumes = async () => (await ec2.send(new DescribeVolumesCommand())).Volumes?.map((v) => v.VolumeId);
  await expect.poll(volumes).toEqual([extra]);
});

test('the list pages and filters on the server, and changes states @long', async ({ ui, page, server }) => {
  const { instance, run } = sdk(server);
  await run('worker', 30);
  const id = await run(markup, 1, {
    HibernationOptions: { Configured: true },
    BlockDeviceMappings: [{ DeviceName: '/dev/sda1', Ebs: { Encrypted: true } }],
  });
  const rows = ui.row(/i-[0-9a-f]{17}/);
  await ui.open('/ec2/instances');
  await expect(rows).toHaveCount(25);
  await ui.inspect('instances');
  await page.getByRole('button', { name: 'Next page' }).click();
  await expect(rows).toHaveCount(6);
  await ui.fill('Filter Instances', 'onerror running');
  await expect(rows).toHaveText([new RegExp(id)]);
  await ui.fill('Filter Instances', 'stopped');
  await expect(page.getByText('Nothing matches')).toBeVisible();
  await ui.fill('Filter Instances', id.slice(0, 15));
  await expect(rows).toContainText([markup]);

  await ui.select(id);
  await ui.act('Hibernate');
  await ui.submit('Hibernate', 'Hibernating');
  await expect(rows).toContainText(['stopped']);
  expect((await instance(id)).StateReason?.Code).toBe('Client.UserInitiatedHibernate');
  await ui.act('Start');
  await ui.submit('Start', 'Starting');
  await expect(rows).toContainText(['running']);
});

test('the settings of an instance are changed @long', async ({ ui, page, server }) => {
  const { ec2, instance, attribute, profile, run } = sdk(server);
  await Promise.all([profile('first'), profile('second')]);
  await ec2.send(new CreateSecurityGroupCommand({ GroupName: 'web', Description: 'web' }));
  const id = await run('db');
  await ui.open(`/ec2/instances/${id}`);
  await expect(ui.region('Details')).toContainText('running');
  await expect(page.getByText('No security group of the instance allows TCP port 22')).toBeVisible();
  await tab(ui, 'System log');
  await expect(ui.region('System log')).toContainText('get-console-output');
  await ui.inspect('system-log');

  await ui.act('Reboot');
  const reboot = page.waitForResponse((r) => !!r.request().postData()?.includes(`Action=RebootInstances`));
  await ui.submit('Reboot', 'Rebooting');
  expect((await reboot).request().postData()).toContain(id);

  for (const name of ['first', 'second', undefined]) {
    await ui.act('Change IAM role');
    await ui.choose('IAM instance profile', name ?? 'No role');
    await ui.submit('Change IAM role', 'The role of');
    expect((await instance(id)).IamInstanceProfile?.Arn?.split('/').at(-1)).toBe(name);
    await expect(ui.region('Details')).toContainText(`IAM instance profile${name ?? '–'}`);
  }

  await ui.act('Change security groups');
  await ui.choose('Security groups', 'web');
  await ui.act('Remove default', ui.dialog);
  await ui.submit('Change security groups', 'are changed');
  expect((await instance(id)).SecurityGroups).toMatchObject([{ GroupName: 'web' }]);

  await ui.act('Change protection');
  await check(ui, 'Termination protection').check();
  await check(ui, 'Stop protection').check();
  await ui.submit('Change protection', 'The protection of');
  await ui.act('Terminate');
  await ui.submit('Terminate');
  await expect(ui.dialog.getByRole('alert')).toContainText('OperationNotPermitted');
  await ui.act('Cancel', ui.dialog);
  await ui.act('Change protection');
  await expect(check(ui, 'Stop protection')).toBeChecked();
  await check(ui, 'Stop protection').uncheck();
  await ui.submit('Change protection', 'The protection of');
  expect((await attribute(id, 'disableApiTermination')).DisableApiTermination?.Value).toBe(true);

  await ui.act('Change instance type');
  await expect(ui.dialog).toContainText('Stop the instance first');
  await ui.act('Cancel', ui.dialog);
  await ui.act('Stop');
  await check(ui, 'Skip OS shutdown').check();
  await ui.submit('Stop', 'Stopping');
  await expect(ui.region('Details')).toContainText('stopped');
  await ui.act('Change instance type');
  await check(ui, 'List all types').check();
  await ui.choose('Instance type', /t2\.small/);
  await ui.submit('Change instance type', 'is now t2.small');
  expect((await instance(id)).InstanceType).toBe('t2.small');

  await ui.act('Create image');
  await ui.fill('Image name', 'db-copy');
  await check(ui, 'Reboot the instance').uncheck();
  await ui.submit('Create image', 'is being created');
  const { Images } = await ec2.send(new DescribeImagesCommand({ Filters: [{ Name: 'name', Values: ['db-copy'] }] }));
  expect(page.url()).toContain(`/ec2/images/${Images?.[0]?.ImageId}`);
});

test('the wizard creates its security group once, also after a launch that fails @long', async ({ ui, server }) => {
  const { ec2, instance } = sdk(server);
  const { Subnets: [subnet] = [] } = await ec2.send(new DescribeSubnetsCommand());
  await ui.open('/ec2/launch');
  await ui.choose('Subnet', `${subnet?.SubnetId}`);
  await check(ui, 'Auto-assign public IP').uncheck();
  await check(ui, 'Allow hibernation').check();
  await ui.fill('Allow SSH from', 'nowhere');
  await expect(commandLine(ui)).toContainText(`"Groups":["'"$group"'"]`);
  await ui.submit('Launch');
  await expect(ui.page.getByRole('alert')).toContainText('nowhere');
  await ui.fill('Allow SSH from', '10.0.0.0/8');
  await expect(commandLine(ui)).toContainText(/^aws --endpoint-url \S+ ec2 authorize-security-group-ingress/);
  const first = await instance(await launch(ui));
  expect(first).toMatchObject({ SubnetId: subnet?.SubnetId, HibernationOptions: { Configured: true } });
  await expect(ui.region('Details')).toContainText('running');
  await expect(ui.page.getByText('The instance has no public address')).toBeVisible();

  await ui.open('/ec2/launch');
  await ui.fill('Number of instances', '3');
  await expect(commandLine(ui)).toContainText(/^aws --endpoint-url \S+ ec2 run-instances/);
  await ui.submit('Launch', 'Launched: 3 instances');
  await expect(ui.row('running')).toHaveCount(4);
  const { SecurityGroups } = await ec2.send(new DescribeSecurityGroupsCommand({ GroupNames: ['launch-wizard-ssh'] }));
  expect(SecurityGroups).toMatchObject([{ IpPermissions: [{ FromPort: 22, IpRanges: [{ CidrIp: '10.0.0.0/8' }] }] }]);
});

test('the serial console explains a refusal @long', async ({ ui, page, server }) => {
  const { ec2, run } = sdk(server);
  const id = await run('db');
  const connect = () => ui.act('Connect', ui.region('Serial console'));
  const reader = await server.user('reader', { Effect: 'Allow', Action: 'ec2:DescribeInstances', Resource: '*' });
  await ui.open(`/ec2/instances/${id}?tab=serial-console`, reader);
  await connect();
  await expect(page.getByRole('alert')).toContainText(/not allowed.*SendSerialConsoleSSHPublicKey.*why\?/s);

  await expect(ui.region('Details')).toContainText('running');
  await ec2.send(new StopInstancesCommand({ InstanceIds: [id] }));
  await ui.open(`/ec2/instances/${id}?tab=serial-console`);
  await connect();
  await expect(page.getByRole('alert')).toContainText(/not running.*EC2InstanceStateInvalidException, request ID/s);
});

test('a launch template gets versions, is launched and deleted @long', async ({ ui, page, server }) => {
  const { ec2, instance, attribute } = sdk(server);
  await ui.open('/ec2/launch-templates');
  await ui.act('Create launch template');
  await ui.fill('Template name', 'web');
  await ui.choose('Image', 'aureole-simulated');
  await ui.choose('Instance type', 't3.small');
  await ui.fill('Instance name', markup);
  await ui.fill('User data', 'first');
  await ui.inspect('create-launch-template');
  await ui.submit('Create launch template', 'web is created');

  await ui.act('Create version');
  await ui.fill('Version description', markup);
  await ui.fill('User data', '');
  await ui.submit('Create version', 'Version 2 is created');
  await ui.select('version 2');
  await expect(ui.row(markup)).toContainText('t3.small');
  await ui.act('Set as default', ui.region('Versions'));
  await ui.submit('Set as default', 'Version 2 is the default');
  await check(ui, 'Select version 2').uncheck();
  await expect(ui.row(markup)).toContainText('Yes');
  await ui.select('version 1');
  await ui.act('Delete versions', ui.region('Versions'));
  await ui.submit('Delete versions', 'Deleted: version 1');
  const versions = await ec2.send(new DescribeLaunchTemplateVersionsCommand({ LaunchTemplateName: 'web' }));
  expect(versions.LaunchTemplateVersions).toMatchObject([{ VersionNumber: 2, DefaultVersion: true }]);

  await ui.act('Launch instances');
  await ui.choose('Launch template', 'No template');
  await expect(commandLine(ui)).toContainText('--image-id');
  await ui.choose('Launch template', 'web');
  await expect(commandLine(ui)).toContainText('--launch-template');
  await ui.choose('Instance type', 't3.medium');
  await expect(commandLine(ui)).toContainText(
    /--launch-template '\S+"Version":"2"}' --instance-type t3.medium --count/,
  );
  const id = await launch(ui);
  expect(await instance(id)).toMatchObject({ InstanceType: 't3.medium' });
  await expect(ui.region('Details')).toContainText(markup);
  expect((await attribute(id, 'userData')).UserData?.Value).toBeFalsy();

  await page.getByRole('link', { name: 'Launch templates' }).click();
  await ui.select('web');
  await ui.act('Delete');
  await ui.submit('Delete', 'Deleted: web');
  expect((await ec2.send(new DescribeLaunchTemplatesCommand())).LaunchTemplates).toEqual([]);
});

test('settings of a template that have no field survive a version and a launch @long', async ({ ui, server }) => {
  const { ec2, image, instance } = sdk(server);
  const { GroupId = '' } = await ec2.send(new CreateSecurityGroupCommand({ GroupName: 'web', Description: 'web' }));
  const data = {
    ImageId: await image(),
    UserData: Buffer.from([0x1f, 0x8b, 0xff]).toString('base64'),
    MetadataOptions: { HttpTokens: 'required' as const },
    NetworkInterfaces: [{ DeviceIndex: 0, Description: 'front', Groups: [GroupId] }],
    BlockDeviceMappings: [{ DeviceName: '/dev/sdg', Ebs: { VolumeSize: 4, VolumeType: 'io1' as const, Iops: 100 } }],
  };
  const created = await ec2.send(
    new CreateLaunchTemplateCommand({ LaunchTemplateName: 'web', LaunchTemplateData: data }),
  );
  const LaunchTemplateId = created.LaunchTemplate?.LaunchTemplateId;
  await ui.open(`/ec2/launch-templates/${LaunchTemplateId}`);
  await ui.inspect('launch-template');
  await ui.act('Create version');
  await ui.page.getByRole('group', { name: '/dev/sdg' }).getByLabel('Encrypt').check();
  await check(ui, 'Auto-assign public IP').click();
  await ui.submit('Create version', 'Version 2 is created');
  const second = await ec2.send(new DescribeLaunchTemplateVersionsCommand({ LaunchTemplateId, Versions: ['2'] }));
  expect(second.LaunchTemplateVersions?.[0]?.LaunchTemplateData).toMatchObject(data);

  await ui.page.getByRole('link', { name: '2', exact: true }).click();
  await ui.act('Launch this version');
  await ui.act('Remove web');
  await expect(ui.region('Summary')).toContainText('cannot leave out the security groups');
  await ui.choose('Security groups', 'web');
  await check(ui, 'Allow SSH').check();
  const launched = await instance(await launch(ui));
  expect(launched.SecurityGroups?.map((group) => group.GroupName).sort()).toEqual(['launch-wizard-ssh', 'web']);
  expect(launched.NetworkInterfaces).toMatchObject([{ Description: 'front' }]);
});

test('the search finds instances, templates and key pairs @long', async ({ ui, page, server }) => {
  const { ec2, instance, run } = sdk(server);
  const [id] = await Promise.all([run('my-shop'), run('other')]);
  const { KeyPairId } = await ec2.send(new CreateKeyPairCommand({ KeyName: 'shop-key' }));
  const template = { LaunchTemplateName: 'shops', LaunchTemplateData: { KeyName: 'shop-key' } };
  const { LaunchTemplate: { LaunchTemplateId } = {} } = await ec2.send(new CreateLaunchTemplateCommand(template));
  const hits = page.locator(['instances', 'launch-templates', 'key-pairs'].map((l) => `a[href^="/ec2/${l}/"]`).join());
  await ui.open('/search');
  for (const [text, ...found] of [
    ['shop', id, KeyPairId, LaunchTemplateId],
    [id, id],
    [LaunchTemplateId, LaunchTemplateId],
    [(await instance(id)).PrivateIpAddress, id],
    [KeyPairId, KeyPairId],
  ]) {
    await page.getByRole('searchbox', { name: 'Search' }).fill(`${text}`);
    await page.keyboard.press('Enter');
    const ids = () => hits.evaluateAll((links) => links.map((a) => a.getAttribute('href')?.split('/').at(-1)));
    await expect.poll(ids).toEqual(found);
    await expect(page.getByText('could not be searched')).toHaveCount(0);
  }
});

test.describe('without a hypervisor', () => {
  test.use({ flags: ['--hypervisor', 'off'] });

  test('the wizard says what to do @long', async ({ ui, page }) => {
    await ui.open('/ec2/launch');
    await expect(page.getByText('No host runs instances')).toBeVisible();
    await expect(page.getByText('aureole image tiny')).toBeVisible();
    await expect(ui.region('Summary')).toContainText('Choose an image.');
    await expect(page.getByRole('button', { name: 'Launch', exact: true })).toBeDisabled();
  });
});
