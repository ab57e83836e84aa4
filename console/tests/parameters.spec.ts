import { DescribeParametersCommand, GetParameterCommand, SSMClient } from '@aws-sdk/client-ssm';
import { expect, markup, test } from './fixtures';

test('a secret parameter is created, shown on request, labeled and deleted', async ({ ui, page, server }) => {
  const ssm = new SSMClient(server.config());
  const stored = async (Name: string) =>
    (await ssm.send(new GetParameterCommand({ Name, WithDecryption: true }))).Parameter?.Value;
  await ui.open('/ssm/parameters');
  await ui.act('Create parameter');
  await ui.fill('Name', '/app/password');
  await ui.choose('Type', 'SecureString');
  await ui.fill('Value', markup);
  await ui.submit('Create parameter', 'is created');
  expect(await stored('/app/password')).toBe(markup);

  await page.getByRole('link', { name: '/app/password' }).click();
  await page.getByRole('button', { name: 'Show the decrypted value' }).click();
  await expect(page.getByText(markup)).toBeVisible();
  await ui.act('Set value');
  await ui.fill('Value', 'second');
  await ui.submit('Set value', 'new version');
  await ui.tab('Versions');
  await ui.select('1');
  await ui.act('Edit labels');
  await ui.fill('Labels', 'old');
  await ui.submit('Save', 'are saved');
  expect([await stored('/app/password:old'), await stored('/app/password')]).toEqual([markup, 'second']);

  await ui.confirm('Delete', 'Deleted');
  expect((await ssm.send(new DescribeParametersCommand())).Parameters).toEqual([]);
});
