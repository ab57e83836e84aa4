import { expect, test } from './fixtures';

const template = `Parameters:
  Block: {Type: String, Default: 10.0.1.0/24}
Resources:
  Network: {Type: AWS::EC2::VPC, Properties: {CidrBlock: 10.0.0.0/16}}
  Web: {Type: AWS::EC2::Subnet, Properties: {VpcId: !Ref Network, CidrBlock: !Ref Block}}
  Routes: {Type: AWS::EC2::RouteTable, Properties: {VpcId: {Fn::GetAtt: [Network, VpcId]}}}
`;

test('a stack is created, drawn, and explains a failed update', async ({ ui, page }) => {
  await ui.open('/cloudformation/stacks');
  await ui.act('Create stack');
  await ui.fill('Stack name', 'shop');
  await ui.fill('Template', template);
  await ui.submit('Create stack');
  await expect(page.getByText('+ CidrBlock: 10.0.0.0/16')).toBeVisible();
  await ui.act('Execute');
  await ui.submit('Execute');
  await expect(ui.region('Details')).toContainText('CREATE_COMPLETE');
  await expect(page.getByRole('navigation', { name: 'Breadcrumbs' })).not.toContainText('arn:');
  await ui.tab('Resources');
  await expect(ui.row('Web').getByRole('link')).toHaveAttribute('href', /^\/vpc\/subnets\/subnet-/);
  await ui.tab('Graph');
  await expect(page.getByRole('img', { name: 'Dependencies' }).locator('polyline title')).toHaveText([
    'Web depends on Network',
    'Routes depends on Network',
  ]);
  await ui.inspect('stack-graph');

  await ui.act('Update stack');
  await ui.fill('Block', '192.168.0.0/24');
  await ui.submit('Update stack');
  await expect(ui.row('Web')).toContainText(/Replace.*- CidrBlock: 10.0.1.0\/24\+ CidrBlock: 192.168.0.0\/24/);
  await ui.inspect('change-set');
  await ui.act('Execute');
  await ui.submit('Execute');
  await expect(ui.region('Details')).toContainText('UPDATE_ROLLBACK_COMPLETE');
  await expect(page.getByText('Root cause: Web of shop')).toBeVisible();
  await ui.inspect('stack-failure');

  await ui.confirm('Delete', 'has been requested');
  await expect(ui.region('Details')).toContainText('DELETE_COMPLETE');
});
