import { createHmac } from 'node:crypto';
import {
  CreateLoginProfileCommand,
  CreateUserCommand,
  IAMClient,
  ListVirtualMFADevicesCommand,
} from '@aws-sdk/client-iam';
import { type Console, expect, test } from './fixtures';

/** Returns the code of a seed in base32 at a time step (RFC 6238). */
function codeAt(seed: string, step: number) {
  const bits = [...seed].map((c) => 'ABCDEFGHIJKLMNOPQRSTUVWXYZ234567'.indexOf(c).toString(2).padStart(5, '0'));
  const key = Buffer.from((bits.join('').match(/.{8}/g) ?? []).map((byte) => Number.parseInt(byte, 2)));
  const counter = Buffer.alloc(8);
  counter.writeBigUInt64BE(BigInt(step));
  const mac = createHmac('sha1', key).update(counter).digest();
  return `${(mac.readUInt32BE(mac.readUInt8(19) & 15) & 0x7fffffff) % 1e6}`.padStart(6, '0');
}

const now = () => Math.floor(Date.now() / 30_000);

/** Goes through the enrolment with the last two codes, and returns the seed. */
async function enrol(ui: Console, name: string) {
  const { page } = ui;
  await page.getByRole('button', { name: 'Show the QR code' }).click();
  await expect(page.getByRole('img', { name: 'QR code' })).toHaveJSProperty('naturalWidth', 250);
  const seed = await page.getByRole('figure', { name: 'secret key' }).locator('pre').innerText();
  await ui.inspect(name);
  const step = now();
  await ui.fill('First code', codeAt(seed, step - 2));
  await ui.fill('Second code', codeAt(seed, step - 1));
  await page.getByRole('button', { name: 'Enable the device' }).click();
  return seed;
}

test('an administrator adds and removes the MFA device of a user', async ({ ui, server }) => {
  const iam = new IAMClient(server.config());
  const users = async () =>
    (await iam.send(new ListVirtualMFADevicesCommand())).VirtualMFADevices?.map((device) => device.User?.UserName);
  await iam.send(new CreateUserCommand({ UserName: 'bob' }));
  await ui.open('/iam/users/bob');
  await ui.tab('Security credentials');
  await ui.act('Add MFA device');
  await enrol(ui, 'add-mfa-device');
  await expect(ui.row(':mfa/bob')).toBeVisible();
  expect(await users()).toEqual(['bob']);
  await ui.row(':mfa/bob').getByRole('checkbox').check();
  await ui.act('Remove');
  await ui.submit('Remove', /Removed: /);
  expect(await users()).toEqual([]);
});

test.describe(() => {
  test.use({ flags: ['--require-mfa=all'] });

  test('a user without access enrols on demand, and then signs in with a code', async ({ ui, page, server }) => {
    const [iam, Password] = [new IAMClient(server.config()), 'First-password-1'];
    await iam.send(new CreateUserCommand({ UserName: 'ann' }));
    await iam.send(new CreateLoginProfileCommand({ UserName: 'ann', Password }));
    await page.goto(`${server.console}/?account=${(await server.signIn()).account}`);
    const signIn = async () => {
      await ui.fill('IAM user name', 'ann');
      await ui.fill('Password', Password);
      await ui.act('Sign in');
    };
    await signIn();
    // An enrolment that is given up does not stand in the way of the next.
    await ui.act('Show the QR code');
    await expect(page.getByRole('img', { name: 'QR code' })).toBeVisible();
    await page.reload();
    const seed = await enrol(ui, 'must-enrol');
    await expect(page.getByRole('note')).toContainText('Sign in again');

    await signIn();
    await ui.fill('MFA code', codeAt(seed, now() - 5));
    await ui.act('Sign in');
    await expect(page.getByRole('alert')).toContainText('The code is wrong');
    await ui.fill('MFA code', codeAt(seed, now()));
    await ui.act('Sign in');
    await expect(page.getByRole('button', { name: /^ann @ / })).toBeVisible();
  });
});
