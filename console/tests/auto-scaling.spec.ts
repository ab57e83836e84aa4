import { AutoScaling } from '@aws-sdk/client-auto-scaling';
import { CloudWatch } from '@aws-sdk/client-cloudwatch';
import { ElasticLoadBalancingV2 } from '@aws-sdk/client-elastic-load-balancing-v2';
import { expect, markup, test } from './fixtures';
import { Network } from './network';
import type { Server } from './server';
import { move } from './views';

const web = { AutoScalingGroupName: 'web' };

/** Creates a network and the launch template "server". With a size, it also creates the group "web". */
async function prepare(server: Server, DesiredCapacity?: number) {
  const [scaling, network] = [new AutoScaling(server.config()), new Network(server)];
  const { VpcId, a, b } = await network.twoZones();
  const LaunchTemplate = { LaunchTemplateName: 'server' };
  await network.ec2.createLaunchTemplate({
    ...LaunchTemplate,
    LaunchTemplateData: { ImageId: await network.image(), InstanceType: 't3.nano' },
  });
  if (DesiredCapacity !== undefined) {
    await scaling.createAutoScalingGroup({
      ...web,
      LaunchTemplate: { ...LaunchTemplate, Version: '1' },
      VPCZoneIdentifier: a,
      MinSize: 0,
      MaxSize: 4,
      DesiredCapacity,
    });
  }
  const stored = async () => (await scaling.describeAutoScalingGroups({})).AutoScalingGroups?.[0];
  return { scaling, network, stored, VpcId, a, b };
}

test('a group is created, says why it has launched, and is deleted', async ({ ui, server }) => {
  const { stored, a } = await prepare(server);
  const name = `a/%41?${markup}`;
  await ui.open('/autoscaling/groups');
  await ui.act('Create group');
  await ui.fill('Name', name);
  await ui.choose('Launch template', /server/);
  await ui.choose('Subnets', /shop-a/);
  await ui.inspect('create-group');
  await ui.submit('Create group', 'is created');
  expect(await stored()).toMatchObject({ AutoScalingGroupName: name, VPCZoneIdentifier: a, DesiredCapacity: 1 });
  await ui.tab('Activities');
  await expect(ui.row('Launching')).toContainText('from 0 to 1');
  await expect(ui.region('Details')).toContainText('1 of 1 in service');
  await ui.act('Delete');
  await expect(ui.dialog).toContainText('and all its instances (1)');
  await ui.submit('Delete', 'Being deleted');
  await expect.poll(stored).toBeUndefined();
});

test('an instance passes a hook and standby, and a refresh replaces it @long', async ({ ui, page, server }) => {
  test.slow();
  const { stored, network } = await prepare(server, 0);
  const member = async () => (await stored())?.Instances?.[0];
  async function onMember(name: string, notice: string, fill?: () => Promise<void>) {
    await ui.act(name, ui.region('Instances'));
    await fill?.();
    await ui.submit(name, notice);
  }
  const lower = () => page.getByLabel('Decrement desired capacity').check();
  await ui.open('/autoscaling/groups/web?tab=lifecycle-hooks');
  await ui.act('Create hook', ui.region('Lifecycle hooks'));
  await ui.fill('Name', 'setup');
  await ui.submit('Create hook', 'setup is saved');
  await ui.act('Edit capacity');
  await ui.fill('Desired', '1');
  await ui.submit('Save', 'The capacity is saved');
  await ui.tab('Instances');
  await expect(ui.row('Pending:Wait')).toBeVisible();
  const id = (await member())?.InstanceId ?? '';
  await ui.select(id);
  await onMember('Complete lifecycle action', 'is completed', () => ui.choose('Hook', 'setup'));
  await expect(ui.row(id)).toContainText('InService');
  await ui.tab('Lifecycle hooks');
  await ui.select('setup');
  await ui.confirm('Delete hook', 'Deleted: setup');

  await ui.tab('Instances');
  await ui.act(id, ui.region('Instances'));
  await ui.act('web', ui.region('Details'));
  await ui.select(id);
  await onMember('Enter standby', 'entering standby', lower);
  await expect(ui.row(id).getByText('Standby', { exact: true })).toBeVisible();
  await onMember('Exit standby', 'returning to service');
  await expect(ui.row(id)).toContainText('InService');
  await onMember('Detach', 'being detached', lower);
  await expect(ui.row(id)).toHaveCount(0);
  await onMember('Attach instances', 'being attached', () => ui.choose('Instances', new RegExp(id)));
  await ui.select(id);
  await onMember('Protect from scale-in', 'are protected');
  expect(await member()).toMatchObject({ InstanceId: id, ProtectedFromScaleIn: true });

  await network.ec2.createLaunchTemplateVersion({
    LaunchTemplateName: 'server',
    SourceVersion: '1',
    LaunchTemplateData: { InstanceType: 't3.micro' },
  });
  await ui.tab('Instance refresh');
  await ui.act('Start instance refresh');
  await ui.choose('Protected instances', 'Wait');
  await ui.submit('Start instance refresh', 'has started');
  await ui.act('Cancel refresh', ui.region('Instance refreshes'));
  await ui.submit('Cancel refresh', 'being cancelled');
  await ui.act('Start instance refresh', ui.region('Instance refreshes'));
  await ui.choose('Protected instances', 'Refresh');
  await ui.fill('Launch template version (optional)', '2');
  await ui.submit('Start instance refresh', 'has started');
  await expect(ui.row('Successful')).toContainText('100%');
  await ui.tab('Instances');
  await ui.row('t3.micro').getByRole('checkbox').check();

  await network.ec2.deleteLaunchTemplate({ LaunchTemplateName: 'server' });
  await onMember('Terminate', 'being terminated');
  await expect(page.getByRole('main')).toContainText(/The latest activity has failed.*does not exist/);
  await ui.tab('Activities');
  await ui.inspect('group-activities');
});

test('policies and scheduled actions are created, changed without loss and deleted @long', async ({
  ui,
  page,
  server,
}) => {
  test.slow();
  const { scaling, stored, VpcId, a, b } = await prepare(server, 1);
  const elb = new ElasticLoadBalancingV2(server.config());
  const { TargetGroups } = await elb.createTargetGroup({ Name: 'blue', VpcId, Protocol: 'HTTP', Port: 80 });
  const { LoadBalancers } = await elb.createLoadBalancer({ Name: 'front', Subnets: [a, b] });
  await elb.createListener({
    LoadBalancerArn: LoadBalancers?.[0]?.LoadBalancerArn,
    Protocol: 'HTTP',
    Port: 80,
    DefaultActions: [{ Type: 'forward', TargetGroupArn: TargetGroups?.[0]?.TargetGroupArn }],
  });
  const policy = async (name: string) =>
    (await scaling.describePolicies({ ...web, PolicyNames: [name] })).ScalingPolicies?.[0];
  const policies = ui.region('Scaling policies');
  await ui.open('/autoscaling/groups/web?tab=monitoring');
  await page.getByRole('button', { name: 'Enable group metrics' }).click();
  await ui.submit('Enable group metrics', 'are enabled');
  await ui.act('Edit load balancing');
  await ui.choose('Target groups', /blue/);
  await ui.submit('Save', 'The load balancing is saved');

  await ui.tab('Scaling');
  await ui.act('Create policy', policies);
  await ui.fill('Name', 'requests');
  await ui.choose('Metric', 'Requests per target');
  await ui.choose('Target group', 'blue');
  await ui.submit('Create policy', 'requests is saved');
  await expect(ui.row('keep at 50').getByRole('link')).toHaveCount(2);
  await ui.act('Create policy');
  await ui.fill('Name', 'requests');
  await ui.choose('Type', /^Step/);
  await ui.fill('Metric interval upper bound', '20');
  await ui.act('Add step', ui.dialog);
  await ui.fill('Metric interval lower bound', '20');
  await ui.fill('Adjustment', '3');
  await ui.submit('Create policy');
  await expect(ui.dialog).toContainText('The policy requests already exists');
  await ui.fill('Name', 'steps');
  await ui.submit('Create policy', 'steps is saved');
  await ui.select('steps');
  await ui.act('Create CPU alarm', policies);
  await ui.fill('Name', 'busy');
  await ui.fill('Threshold', '60');
  await ui.submit('Create alarm', 'busy is saved');
  await page.goBack();
  const before = await policy('steps');
  expect(before).toMatchObject({
    Alarms: [{ AlarmName: 'busy' }],
    StepAdjustments: [
      { MetricIntervalLowerBound: 0, MetricIntervalUpperBound: 20, ScalingAdjustment: 1 },
      { MetricIntervalLowerBound: 20, ScalingAdjustment: 3 },
    ],
  });
  await ui.select('steps');
  await ui.act('Edit policy', policies);
  await ui.dialog.getByLabel('Enabled').uncheck();
  await ui.submit('Save', 'steps is saved');
  expect(await policy('steps')).toEqual({ ...before, Enabled: false });

  const schedules = async () => (await scaling.describeScheduledActions(web)).ScheduledUpdateGroupActions;
  await ui.act('Create scheduled action');
  await ui.fill('Name', 'morning');
  await ui.fill('Desired', '3');
  await ui.fill('Recurrence', '0 8 29 2 *');
  await ui.fill('Time zone', 'Asia/Tokyo');
  await ui.fill('End time (UTC)', '2099-02-30 00:00');
  await expect(ui.dialog).toContainText('Write a time as');
  await ui.fill('End time (UTC)', '2099-02-20 00:00');
  await ui.submit('Create scheduled action', 'morning is saved');
  await ui.select('morning');
  await ui.act('Edit scheduled action');
  await ui.fill('Recurrence', '0 10 29 2 *');
  await ui.submit('Save', 'morning is saved');
  expect(await schedules()).toMatchObject([{ DesiredCapacity: 3, EndTime: new Date('2099-02-20') }]);
  expect((await schedules())?.[0]?.StartTime?.toISOString()).toContain('-02-29T01:00');
  await ui.inspect('group-scaling');
  await ui.confirm('Delete scheduled action', 'Deleted: morning');
  await ui.act('Delete policy', policies);
  await ui.submit('Delete policy', 'Deleted: steps');
  expect([await policy('steps'), await schedules()]).toEqual([undefined, []]);

  await ui.act('Create policy');
  await ui.fill('Name', 'more');
  await ui.choose('Type', /^Simple/);
  await ui.submit('Create policy', 'more is saved');
  await ui.select('more');
  await ui.act('Execute', policies);
  await ui.submit('Execute', 'more is executed');
  expect((await stored())?.DesiredCapacity).toBe(2);

  // The figures of a minute can be read soon after its end.
  for (const [path, metric, chart] of [
    ['/autoscaling/groups/web', 'GroupDesiredCapacity', 'Capacity'],
    ['/elb/target-groups/blue', 'HealthyHostCount', 'Target health'],
  ] as const) {
    const cloudwatch = new CloudWatch(server.config());
    await expect
      .poll(async () => (await cloudwatch.listMetrics({ MetricName: metric })).Metrics, {
        message: metric,
        timeout: 150_000,
      })
      .toHaveLength(1);
    await move(page, `${path}?tab=monitoring`);
    await expect(page.getByRole('application', { name: chart })).toBeVisible();
  }
  await ui.inspect('target-group-charts');
});

test('a launch configuration is created and copied, and a group is changed to use it @long', async ({
  ui,
  page,
  server,
}) => {
  const { scaling, stored } = await prepare(server, 0);
  await ui.open('/autoscaling/configurations');
  await ui.act('Create launch configuration');
  await ui.fill('Name', 'first');
  await ui.choose('Image', /aureole-simulated/);
  await ui.choose('Instance type', 't3.nano');
  await ui.act('Add volume', ui.dialog);
  await ui.fill('User data', 'echo grüß');
  await expect(ui.dialog).toContainText("--user-data 'echo grüß'");
  await ui.submit('Create launch configuration', 'first is created');
  await expect(page.getByRole('figure', { name: 'user data' })).toContainText('echo grüß');
  await ui.act('Copy');
  await ui.fill('Name', 'second');
  await ui.submit('Copy', 'second is created');
  const same = {
    InstanceType: 't3.nano',
    UserData: Buffer.from('echo grüß').toString('base64'),
    BlockDeviceMappings: [{ Ebs: { VolumeSize: 8 } }],
  };
  expect((await scaling.describeLaunchConfigurations({})).LaunchConfigurations).toMatchObject([same, same]);
  await ui.confirm('Delete', 'Deleted: second');

  await move(page, '/autoscaling/groups?q=other');
  await expect(page.getByText('Nothing matches the filter')).toBeVisible();
  await move(page, '/autoscaling/groups?q=EB');
  await ui.act('web');
  await ui.act('Edit launch settings');
  await ui.choose('Launch from', 'A launch configuration');
  await ui.choose('Launch configuration', 'first');
  await ui.submit('Save', 'The launch settings are saved');
  await ui.act('Edit suspended processes');
  await ui.choose('Suspended processes', 'AZRebalance');
  await ui.submit('Save', 'processes are saved');
  await ui.tab('Settings');
  await ui.act('Edit settings');
  await ui.choose('Health checks', 'EBS,ELB');
  await ui.fill('Cooldown (seconds)', '30');
  await ui.submit('Save', 'The settings are saved');
  expect(await stored()).toMatchObject({
    LaunchConfigurationName: 'first',
    SuspendedProcesses: [{ ProcessName: 'AZRebalance' }],
    HealthCheckType: 'EBS,ELB',
    DefaultCooldown: 30,
  });
  await ui.tagAndUntag(async () => (await stored())?.Tags);
});
