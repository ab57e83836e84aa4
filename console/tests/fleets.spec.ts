import { expect, markup, test } from './fixtures';
import { Network } from './network';
import { move } from './views';

/** Polls the market and the type of each running instance. */
const running = ({ ec2 }: Network) =>
  expect.poll(async () => {
    const { Reservations = [] } = await ec2.describeInstances({
      Filters: [{ Name: 'instance-state-name', Values: ['running'] }],
    });
    return Reservations.flatMap((r) => r.Instances ?? [])
      .map((i) => `${i.InstanceLifecycle ?? 'on-demand'} ${i.InstanceType}`)
      .sort();
  });

const createTemplate = async (net: Network) =>
  net.ec2.createLaunchTemplate({
    LaunchTemplateName: 'runner',
    LaunchTemplateData: { ImageId: await net.image(), InstanceType: 't3.micro' },
  });

for (const [noun, list, create, end] of [
  ['fleet', 'fleets', 'Create fleet', 'Delete'],
  ['Spot Fleet', 'spot-fleets', 'Request Spot Fleet', 'Cancel request'],
] as const) {
  test(`a ${noun} is created, grows and ends @long`, async ({ ui, page, server }) => {
    const net = new Network(server);
    await createTemplate(net);
    await ui.open(`/ec2/${list}`);
    await ui.act(create);
    await ui.fill('Name', markup);
    await ui.choose('Launch template', /runner/);
    await ui.fill('Instance types', 't3.nano');
    await ui.fill('On-Demand capacity', '1');
    await ui.submit(create, `The ${noun} is`);
    const id = ui.id;
    await ui.act('Edit capacity');
    await ui.fill('Target capacity', '2');
    await ui.submit('Save', 'The capacity is saved');
    await running(net).toEqual(['on-demand t3.nano', 'spot t3.nano']);
    await expect(ui.row('t3.nano')).toHaveCount(2);
    await expect(ui.region('Details')).toContainText('2 of 2');
    await ui.inspect(list);
    await ui.tab('History');
    await expect(ui.row('launched')).toHaveCount(2);
    await move(page, '/search?for=onerror');
    await expect(ui.region('Results')).toContainText(id);
    await move(page, `/ec2/${list}`);
    await ui.select(id);
    await ui.confirm(end, `Ended: ${noun} ${id}`);
    await running(net).toEqual([]);
  });
}

test('an instant fleet shows its instances, and does not end without them @long', async ({ ui, server }) => {
  await createTemplate(new Network(server));
  await ui.open('/ec2/fleets');
  await ui.act('Create fleet');
  await ui.choose('Launch template', /runner/);
  await ui.choose('Type', /^instant/);
  await ui.submit('Create fleet', 'is created');
  await expect(ui.region('Launches').getByRole('link')).toHaveCount(1);
  await ui.act('Delete');
  await ui.dialog.getByRole('checkbox').uncheck();
  await ui.submit('Delete');
  await expect(ui.dialog.getByRole('alert')).toContainText('not supported for instant fleet');
});

test('a persistent Spot request is cancelled with its instance @long', async ({ ui, server }) => {
  const net = new Network(server);
  await ui.open('/ec2/spot-requests');
  await ui.act('Request Spot Instances');
  await ui.fill('Name', markup);
  await ui.choose('Image', /aureole-simulated/);
  await ui.choose('Request type', /persistent/);
  await ui.submit('Request Spot Instances', 'are requested');
  await running(net).toEqual(['spot t3.micro']);
  await ui.row(markup).getByRole('link', { name: /^i-/ }).click();
  await ui.region('Details').getByTitle(/^sir-/).click();
  await expect(ui.region('Details')).toContainText('persistent');
  await ui.inspect('spot-request');
  await ui.confirm('Cancel request', 'Ended:');
  await running(net).toEqual([]);
  expect((await net.ec2.describeSpotInstanceRequests()).SpotInstanceRequests).toMatchObject([{ State: 'cancelled' }]);
});
