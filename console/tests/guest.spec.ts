import { execFile } from 'node:child_process';
import { chmodSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, markup, test } from './fixtures';
import { binary } from './server';

const run = promisify(execFile);

// As in integration/ec2, the names and addresses on the host differ from those of other servers.
const { pid } = process;
const prefix = `c${(pid % 36 ** 2).toString(36).padStart(2, '0')}`;
const addresses = `100.${120 + (pid % 8)}.${(pid >> 3) % 256}.0/24`;
const cache = process.env.AUREOLE_TEST_CACHE ?? join(homedir(), '.cache', 'aureole-test');

test.use({ flags: ['--hypervisor', 'libvirt', '--host-prefix', prefix, '--public-addresses', addresses] });

test.afterEach(async ({ server }) => {
  await server.stop('SIGTERM');
  await run(binary, ['remove-guests', '--data', server.data, '--host-prefix', prefix]);
});

test('a real guest is launched with the defaults, and used on its serial console @guest', async ({
  ui,
  page,
  server,
}) => {
  test.setTimeout(900_000);
  const boot = { timeout: 300_000 };
  chmodSync(server.dir, 0o711); // QEMU runs as another user
  await run(binary, ['image', 'tiny', '--data', server.data, '--dir', join(cache, 'tiny')]);

  await ui.open('/ec2/launch');
  await ui.fill('Instance name', 'first');
  await ui.act('Create key pair');
  await ui.fill('Name', 'mine');
  await ui.submit('Create key pair');
  const download = page.waitForEvent('download');
  await ui.act('Save the private key', ui.dialog);
  await (await download).saveAs(join(server.dir, 'mine.pem'));
  chmodSync(join(server.dir, 'mine.pem'), 0o600);
  await ui.act('Done', ui.dialog);
  await ui.submit('Launch', 'Launched: ');
  await expect(ui.region('Details')).toContainText('running', boot);
  const ssh = await page.getByRole('figure', { name: 'ssh', exact: true }).locator('pre').innerText();

  const tab = (name: string) => page.getByRole('tab', { name }).click();
  await tab('System log');
  await expect(ui.region('System log')).toContainText('aureole-tiny: ready', boot);

  await page.getByRole('button', { name: 'Dismiss' }).click();
  await tab('Serial console');
  const panel = ui.region('Serial console');
  const screen = panel.getByRole('list');
  const type = async (line: string, output: string | RegExp) => {
    await page.keyboard.type(`${line}\n`);
    await expect(screen).toContainText(output);
  };
  await ui.act('Connect', panel);
  await expect(panel.getByRole('status')).toHaveText('Connected');
  await type('root', '~ #');
  await type('clear; uname -sr; free -m; df -h /; echo $((6 * 7))', /Mounted on.*42/s);
  await ui.inspect('serial-console');

  // The guest prints markup, a link, a title, and counts that would keep the terminal busy.
  await type(`clear; echo ${btoa(markup)} | base64 -d; echo`, markup);
  const title = await page.title();
  const busy = [...'bILMSTZ'].map((final) => `x\\e[2000000000${final}`).join('');
  await type(
    `clear; printf '${busy}\\e]0;owned\\a\\n\\e]8;;http://evil.test/\\a%s\\e]8;;\\a\\n' CLICK$((1 + 1))`,
    'CLICK2',
  );
  const link = await screen.getByText('CLICK2').boundingBox();
  await page.mouse.move((link?.x ?? 0) + 5, (link?.y ?? 0) + 5);
  await page.mouse.click((link?.x ?? 0) + 15, (link?.y ?? 0) + 5, { delay: 100 });
  await type('echo $((2 + 3))th', '5th');
  expect([await page.title(), page.context().pages().length]).toEqual([title, 1]);

  await page.keyboard.press('Shift+Tab');
  await expect(panel.getByRole('button', { name: 'Disconnect' })).toBeFocused();
  await page.keyboard.press('Enter');
  await expect(panel.getByRole('status')).toHaveText('Not connected');
  await ui.act('Reconnect', panel);
  await expect(panel.getByRole('status')).toHaveText('Connected');
  await type('echo $((3 + 4))th', '7th');

  const other = await page.context().newPage();
  await other.goto(page.url());
  await other.getByRole('button', { name: 'Connect', exact: true }).click();
  await expect(panel.getByRole('status')).toContainText('another session has taken the console');
  await other.close();

  await tab('System log');
  await expect(ui.region('System log')).toContainText(markup);
  expect(await ui.region('System log').innerText()).not.toContain('\x1b');
  await tab('Screenshot');
  const picture = page.getByRole('img', { name: 'The screen of the guest' });
  await expect.poll(() => picture.evaluate((img: HTMLImageElement) => img.naturalWidth)).toBeGreaterThan(300);
  await ui.inspect('screenshot');

  // The command of the tab Connect works as it is shown.
  expect((await run('ip', ['route', 'show', 'root', addresses])).stdout, 'the route to the guest').not.toBe('');
  const options = ['-F/dev/null', '-oUserKnownHostsFile=/dev/null', '-oStrictHostKeyChecking=no', '-oBatchMode=yes'];
  const login = await run('ssh', [...options, ...ssh.split(' ').slice(1), 'whoami'], { cwd: server.dir });
  expect(login.stdout).toBe('ec2-user\n');

  await ui.act('Terminate');
  await ui.submit('Terminate', 'Terminating');
  await expect(ui.region('Details')).toContainText('terminated', boot);
});
