import { expect, markup, test } from './fixtures';
import { Network } from './network';

test('a security group is edited as rules, and only the difference is saved @long', async ({ ui, page, server }) => {
  const { ec2 } = new Network(server);
  const other = (await ec2.createSecurityGroup({ GroupName: 'balancers', Description: 'balancers' })).GroupId;
  await ec2.createTags({ Resources: [other ?? ''], Tags: [{ Key: 'note', Value: markup }] });
  await ui.open('/ec2/security-groups');
  await ui.act('Create security group');
  await ui.fill('Name', 'web');
  await ui.submit('Create security group', 'The security group is created');
  const Filters = [{ Name: 'group-id', Values: [page.url().split('/').at(-1) ?? ''] }];
  const stored = async (egress: boolean) =>
    ((await ec2.describeSecurityGroupRules({ Filters })).SecurityGroupRules ?? [])
      .filter((rule) => rule.IsEgress === egress)
      .sort((a, b) => Number(a.FromPort) - Number(b.FromPort));
  const source = ui.dialog.getByRole('combobox', { name: 'Source' });

  await ui.act('Edit inbound rules');
  await ui.act('Add rule', ui.dialog);
  await ui.choose('Type', 'SSH');
  await source.fill('any');
  await page.getByRole('option', { name: 'Anywhere' }).click();
  await expect(ui.dialog).toContainText('Open to every address: SSH');
  await ui.act('Add rule', ui.dialog);
  await ui.choose('Type', 'HTTPS');
  await source.last().fill('192.0.2.7');
  await ui.act('Add rule', ui.dialog);
  await ui.fill('Ports', '8080-8000');
  await expect(ui.dialog).toContainText('Rule 3: Enter a port from 0 to 65535');
  await ui.fill('Ports', '8000-8080');
  await source.last().fill('bal');
  await expect(page.getByRole('option')).toHaveText([/balancers/]);
  await page.keyboard.press('ArrowDown');
  await page.keyboard.press('Enter');
  await ui.fill('Description', 'from the balancers');
  await ui.inspect('security-group-rules');
  await ui.submit('Save', 'The inbound rules are saved');
  const [ssh, https, range] = await stored(false);
  expect([ssh, https, range]).toMatchObject([
    { IpProtocol: 'tcp', FromPort: 22, ToPort: 22, CidrIpv4: '0.0.0.0/0' },
    { FromPort: 443, ToPort: 443, CidrIpv4: '192.0.2.7/32' },
    { FromPort: 8000, ToPort: 8080, ReferencedGroupInfo: { GroupId: other }, Description: 'from the balancers' },
  ]);
  await expect(ui.row('8000-8080')).toContainText('from the balancers');

  await ui.act('Edit inbound rules');
  await expect(ui.dialog).toContainText('Nothing has changed yet');
  await source.first().fill('10.0.0.0/8');
  await ui.act('Remove rule 2', ui.dialog);
  await expect(ui.dialog.getByRole('figure')).not.toContainText(range?.SecurityGroupRuleId ?? '');
  await ui.submit('Save', 'The inbound rules are saved');
  expect(await stored(false)).toEqual([{ ...ssh, CidrIpv4: '10.0.0.0/8' }, range]);

  await page.getByRole('tab', { name: 'Outbound rules' }).click();
  await ui.act('Edit outbound rules');
  await ui.act('Remove rule 1', ui.dialog);
  await ui.act('Add rule', ui.dialog);
  await ui.choose('Type', 'All ICMP');
  await ui.dialog.getByRole('combobox', { name: 'Destination' }).fill('this');
  await page.getByRole('option', { name: 'This VPC' }).click();
  await ui.submit('Save', 'The outbound rules are saved');
  expect(await stored(true)).toMatchObject([{ IpProtocol: 'icmp', FromPort: -1, CidrIpv4: '172.31.0.0/16' }]);

  await page.goBack();
  await expect(ui.row('web')).toContainText('SSH, TCP 8000-8080');
  await expect(ui.row('default')).toContainText('All traffic (security groups only)');
  await page.getByRole('searchbox', { name: 'Filter Security groups' }).fill(`note=${markup}`);
  await expect(ui.row('sg-')).toHaveText([/balancers/]);
  await ui.open(`/ec2/security-groups/${ssh?.GroupId}`);
  await ui.act('Delete');
  await ui.submit('Delete', 'Deleted: web');
  expect(await stored(false)).toEqual([]);
});

test('rules that are swapped, added again or given twice cause no call @long', async ({ ui, page, server }) => {
  const { ec2 } = new Network(server);
  const { GroupId } = await ec2.createSecurityGroup({ GroupName: 'web', Description: 'web' });
  await ec2.authorizeSecurityGroupIngress({
    GroupId,
    IpPermissions: [
      { IpProtocol: '50', IpRanges: [{ CidrIp: '10.0.0.0/8' }] },
      { IpProtocol: 'icmpv6', FromPort: -1, ToPort: -1, Ipv6Ranges: [{ CidrIpv6: '::/0' }] },
      { IpProtocol: 'icmp', FromPort: 3, ToPort: 4, IpRanges: [{ CidrIp: '10.0.0.0/8', Description: 'MTU' }] },
      { IpProtocol: 'tcp', FromPort: 80, ToPort: 80, IpRanges: [{ CidrIp: '10.1.0.0/16' }, { CidrIp: '10.2.0.0/16' }] },
    ],
  });
  await ui.open(`/ec2/security-groups/${GroupId}`);
  await ui.inspect('security-group');
  await ui.act('Edit inbound rules');
  const source = ui.dialog.getByRole('combobox', { name: 'Source' });
  await source.nth(3).fill('10.2.0.0/16');
  await expect(ui.dialog).toContainText('Rule 5 is the same as an earlier rule');
  await source.nth(4).fill('10.1.0.0/16');
  await expect(ui.dialog).toContainText('Nothing has changed yet');
  await page.keyboard.press('Tab');
  await ui.act('Remove rule 5', ui.dialog);
  await expect(ui.dialog).toContainText('revoke-security-group-ingress');
  await ui.act('Add rule', ui.dialog);
  await ui.fill('Ports', '80');
  await source.last().fill('10.1.0.0/16');
  await expect(ui.dialog).toContainText('Nothing has changed yet');
});
