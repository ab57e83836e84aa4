import { verify } from 'node:crypto';
import {
  CreateAliasCommand,
  CreateGrantCommand,
  CreateKeyCommand,
  DescribeKeyCommand,
  GetKeyPolicyCommand,
  GetKeyRotationStatusCommand,
  KMSClient,
  ListAliasesCommand,
  ListGrantsCommand,
  ListKeysCommand,
  ListResourceTagsCommand,
  SignCommand,
} from '@aws-sdk/client-kms';
import { expect, markup, test } from './fixtures';

test('a key is created, given a policy, and scheduled for deletion @long', async ({ ui, page, server }) => {
  const kms = new KMSClient(server.config());
  const stored = async () => (await kms.send(new DescribeKeyCommand({ KeyId: 'alias/backups' }))).KeyMetadata;
  await ui.open('/kms/keys');
  await ui.act('Create key');
  await ui.fill('Alias', 'aws/reserved');
  await ui.fill('Description', markup);
  await ui.act('Add tag', ui.dialog);
  await ui.fill('Tag key', 'note');
  await ui.fill('Tag value', markup);
  await ui.submit('Create key');
  await expect(ui.dialog.getByRole('alert')).toContainText('request ID');
  await ui.fill('Alias', 'backups');
  await ui.submit('Create key', 'is created');
  expect((await kms.send(new ListKeysCommand())).Keys, 'a second attempt makes no second key').toHaveLength(1);
  const KeyId = (await stored())?.KeyId;
  await expect(ui.region('Details')).toContainText(markup);
  expect((await kms.send(new ListResourceTagsCommand({ KeyId }))).Tags).toEqual([{ TagKey: 'note', TagValue: markup }]);
  await ui.inspect('kms-key');

  await ui.act('Edit policy', ui.region('Key policy'));
  const editor = ui.dialog.getByRole('textbox', { name: 'Policy' });
  const policy = await editor.inputValue();
  await editor.fill(policy.replace('"Allow"', '"Alow"'));
  await expect(ui.dialog.getByRole('log')).toContainText(/Line 7, column 17: .*Did you mean "Allow"\?/);
  await ui.inspect('policy-editor');
  await ui.act('Line 7, column 17', ui.dialog);
  await expect(editor).toBeFocused();
  await editor.fill(policy.replace('Enable IAM User Permissions', 'Changed'));
  await expect(ui.dialog.getByRole('log')).toHaveText('No errors found');
  await ui.submit('Save', 'The key policy is saved');
  expect((await kms.send(new GetKeyPolicyCommand({ KeyId }))).Policy).toContain('"Changed"');

  await ui.act('Schedule deletion');
  await expect(ui.dialog).toContainText(`It destroys:key ${KeyId} (alias/backups)`);
  await ui.fill('Waiting period (days)', '7');
  await ui.submit('Schedule deletion', 'To be deleted on');
  expect(Math.round((Number((await stored())?.DeletionDate) - Date.now()) / 86_400_000)).toBe(7);
  await page.goBack();
  await expect(ui.row('alias/backups')).toContainText('PendingDeletion');
  await ui.select('alias/backups');
  await ui.inspect('kms-keys');
  for (const [name, notice, state] of [
    ['Cancel deletion', 'No longer to be deleted', 'Disabled'],
    ['Enable', 'Enabled: ', 'Enabled'],
    ['Disable', 'Disabled: ', 'Disabled'],
  ] as const) {
    await ui.act(name);
    await ui.submit(name, notice);
    await expect(ui.row('alias/backups')).toContainText(state);
    expect((await stored())?.KeyState).toBe(state);
  }
});

test('the aliases, rotation, grants, tags and description of a key are changed @long', async ({ ui, page, server }) => {
  const kms = new KMSClient(server.config());
  const create = async () =>
    (await kms.send(new CreateKeyCommand({ Tags: [{ TagKey: 'a', TagValue: 'b' }] }))).KeyMetadata;
  const [key, other] = [await create(), await create()];
  const KeyId = key?.KeyId;
  await kms.send(new CreateAliasCommand({ AliasName: 'alias/moving', TargetKeyId: other?.KeyId }));
  const GranteePrincipal = (await server.signIn(await server.user('app'))).arn;
  const grant = (Name: string) =>
    kms.send(new CreateGrantCommand({ KeyId, Name, GranteePrincipal, Operations: ['Decrypt'] }));
  const [{ GrantId = '' }] = [await grant('first'), await grant('second')];
  const tab = (name: string) => page.getByRole('tab', { name }).click();

  await ui.open(`/kms/keys/${encodeURIComponent(key?.Arn ?? '')}?tab=aliases`);
  await ui.act('Create alias', ui.region('Aliases'));
  await ui.fill('Alias', 'alias/brief');
  await ui.submit('Create alias', 'alias/brief is created');
  await ui.act('Move alias here');
  await ui.choose('Alias', 'alias/moving');
  await ui.submit('Move alias here', 'now names this key');
  await ui.select('alias/brief');
  await ui.act('Delete alias');
  await ui.submit('Delete alias', 'Deleted: alias/brief');
  expect((await kms.send(new ListAliasesCommand({ KeyId }))).Aliases).toMatchObject([{ AliasName: 'alias/moving' }]);

  await tab('Rotation');
  const rotation = () => kms.send(new GetKeyRotationStatusCommand({ KeyId }));
  await ui.act('Edit rotation', ui.region('Rotation'));
  await page.getByLabel('Rotate automatically').check();
  await ui.fill('Rotation period (days)', '100');
  await ui.submit('Save', 'rotation is enabled');
  expect(await rotation()).toMatchObject({ KeyRotationEnabled: true, RotationPeriodInDays: 100 });
  await ui.act('Rotate now');
  await ui.submit('Rotate now', 'is rotated');
  await expect(ui.region('Past rotations')).toContainText('On demand');
  await ui.inspect('kms-rotation');
  await ui.act('Edit rotation');
  await page.getByLabel('Rotate automatically').uncheck();
  await ui.submit('Save', 'rotation is disabled');
  expect((await rotation()).KeyRotationEnabled).toBe(false);

  await tab('Grants');
  await ui.select(GrantId);
  await ui.act('Revoke');
  await expect(ui.dialog).toContainText(`grant first for ${GranteePrincipal}`);
  await ui.submit('Revoke', 'Revoked: first');
  expect((await kms.send(new ListGrantsCommand({ KeyId }))).Grants).toMatchObject([{ Name: 'second' }]);

  await tab('Tags');
  await ui.act('Edit tags', ui.region('Tags'));
  await ui.fill('Tag key', 'renamed');
  await ui.submit('Save', 'The tags are saved');
  expect((await kms.send(new ListResourceTagsCommand({ KeyId }))).Tags).toEqual([{ TagKey: 'renamed', TagValue: 'b' }]);

  await ui.act('Edit description');
  await ui.fill('Description', 'For backups');
  await ui.submit('Save', 'is saved');
  await expect(ui.region('Details')).toContainText('For backups');
});

test('keys for signatures and MACs are created, and found in a long list @long', async ({ ui, page, server }) => {
  const kms = new KMSClient(server.config());
  for (let i = 0; i < 30; i++) await kms.send(new CreateKeyCommand());
  await ui.open('/kms/keys');
  await ui.act('Create key');
  await ui.choose('Key usage', 'Generate and verify MACs');
  await ui.choose('Key spec', 'HMAC_384');
  await ui.submit('Create key', 'is created');
  await expect(ui.region('Details')).toContainText('HMAC_SHA_384');
  await page.goBack();
  await ui.act('Create key');
  await ui.fill('Alias', 'releases');
  await ui.choose('Key usage', 'Sign and verify');
  await ui.submit('Create key', 'is created');
  await page.getByRole('tab', { name: 'Public key' }).click();
  const pem = await page.getByRole('figure', { name: 'public key' }).locator('pre').innerText();
  const Message = Buffer.from('message');
  const signed = await kms.send(
    new SignCommand({ KeyId: 'alias/releases', Message, SigningAlgorithm: 'ECDSA_SHA_256' }),
  );
  expect(verify('sha256', Message, pem, signed.Signature ?? Buffer.of())).toBe(true);

  await kms.send(new CreateKeyCommand({ Tags: [{ TagKey: 'team', TagValue: 'release' }] }));
  await ui.open('/search?for=release');
  await expect(ui.region('Results').getByRole('link')).toHaveCount(2);
  await ui.row('alias/releases').getByRole('link').click();
  await expect(ui.region('Details')).toContainText('ECC_NIST_P256');

  await ui.open('/kms/keys', await server.user('lister', { Effect: 'Allow', Action: 'kms:List*', Resource: '*' }));
  const undescribed = ui.row('You may not describe this key');
  await expect(undescribed).toHaveCount(25);
  await ui.act('Next page');
  await expect(undescribed).toHaveCount(8);
  await page.getByPlaceholder('Find by alias or ID').fill('RELEASE');
  await expect(undescribed).toHaveText([/alias\/releases/]);
});
