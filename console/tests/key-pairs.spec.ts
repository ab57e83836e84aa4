import { readFileSync } from 'node:fs';
import { CreateKeyPairCommand, DescribeKeyPairsCommand, EC2Client } from '@aws-sdk/client-ec2';
import { CreateAccessKeyCommand, IAMClient } from '@aws-sdk/client-iam';
import { expect, markup, test } from './fixtures';

test('a key pair is created, tagged, imported again and deleted', async ({ ui, page, server }) => {
  const stored = async () => (await new EC2Client(server.config()).send(new DescribeKeyPairsCommand())).KeyPairs;
  await ui.open('/ec2/key-pairs');
  await ui.act('Create key pair');
  await ui.fill('Name', 'my key');
  await expect(ui.dialog).toContainText("ec2 create-key-pair --key-name 'my key' --key-type ed25519");
  await ui.inspect('create-key-pair');
  await page.keyboard.press('Enter');
  const download = page.waitForEvent('download');
  await ui.act('Save the private key', ui.dialog);
  expect(readFileSync(await (await download).path(), 'utf8')).toContain('PRIVATE KEY');
  await ui.act('Done', ui.dialog);

  await page.getByRole('link', { name: 'my key' }).click();
  await ui.act('Edit tags');
  await ui.act('Add tag', ui.dialog);
  await ui.fill('Tag key', 'note');
  await ui.fill('Tag value', markup);
  await ui.submit('Save', 'The tags are saved');
  await expect(ui.row('note')).toContainText(markup);
  expect((await stored())?.[0]?.Tags).toEqual([{ Key: 'note', Value: markup }]);
  await ui.inspect('key-pair');
  const publicKey = await page.getByRole('figure', { name: 'public key' }).locator('pre').innerText();

  await page.goBack();
  await ui.act('Import key pair');
  await ui.fill('Name', 'my key');
  await ui.fill('Public key', publicKey);
  await ui.submit('Import key pair');
  await expect(ui.dialog.getByRole('alert')).toContainText(/already exists.*InvalidKeyPair.Duplicate, request ID \S+/s);
  await ui.fill('Name', 'copy');
  await ui.submit('Import key pair', 'copy is imported');

  await ui.select('my key');
  await ui.inspect('key-pairs');
  await ui.act('Delete');
  await expect(ui.dialog).toContainText('It destroys:key pair my key');
  await ui.submit('Delete', 'Deleted: my key');
  await expect(ui.row('my key')).toHaveCount(0);
  expect((await stored())?.map((key) => key.KeyName)).toEqual(['copy']);
});

test('an action does not go on in the session that another tab begins', async ({ ui, page, server }) => {
  const client = new EC2Client(server.config());
  for (const KeyName of ['one', 'two']) await client.send(new CreateKeyPairCommand({ KeyName, KeyType: 'ed25519' }));
  const { AccessKey: key } = await new IAMClient(server.config()).send(new CreateAccessKeyCommand());
  const other = await server.signIn({
    accessKeyId: key?.AccessKeyId ?? '',
    secretAccessKey: key?.SecretAccessKey ?? '',
  });
  await ui.open('/ec2/key-pairs');
  await ui.select('one');
  await ui.select('two');
  await ui.act('Delete');
  await page.route(`${server.endpoint}/`, async (route) => {
    if (route.request().postData()?.includes('DeleteKeyPair')) {
      await page.evaluate((session) => {
        localStorage.setItem('session', session);
        dispatchEvent(new StorageEvent('storage', { key: 'session' }));
      }, JSON.stringify(other));
    }
    await route.continue();
  });
  const deleted = page.waitForResponse((response) => !!response.request().postData()?.includes('DeleteKeyPair'));
  await ui.submit('Delete');
  await deleted;
  await ui.act('Create key pair');
  await ui.fill('Name', 'three');
  await ui.submit('Create key pair');
  await ui.act('Done', ui.dialog);
  const { KeyPairs = [] } = await client.send(new DescribeKeyPairsCommand());
  expect(KeyPairs.map((key) => key.KeyName).sort()).toEqual(['three', 'two']);
});
