import { execFileSync } from 'node:child_process';
import { createHash, generateKeyPairSync, sign } from 'node:crypto';
import { CreateKeyPairCommand, EC2Client } from '@aws-sdk/client-ec2';
import {
  CreateAccountAliasCommand,
  CreateLoginProfileCommand,
  CreateOpenIDConnectProviderCommand,
  CreateRoleCommand,
  DeleteRoleCommand,
  IAMClient,
  UpdateAccessKeyCommand,
} from '@aws-sdk/client-iam';
import { GetCallerIdentityCommand, STSClient } from '@aws-sdk/client-sts';
import type { Session } from '../src/session';
import { type Console, expect, test } from './fixtures';
import { listen, startProvider } from './provider';
import { binary, type Keys, type Server } from './server';

const everything = { Effect: 'Allow', Action: '*', Resource: '*' };

const stored = async ({ page }: Console): Promise<Session> =>
  JSON.parse(await page.evaluate(() => localStorage.getItem('session') ?? 'null'));

/** Returns the ARN of the keys, or the name of the error. */
const whoIs = (server: Server, { accessKeyId, secretAccessKey, sessionToken }: Keys) =>
  new STSClient(server.config({ accessKeyId, secretAccessKey, sessionToken }))
    .send(new GetCallerIdentityCommand())
    .then(
      ({ Arn }) => Arn,
      (error) => error.name,
    );

const menu = ({ page }: Console, name: string) => page.getByRole('button', { name: new RegExp(`^${name} @ \\d{12}`) });

async function chooseInMenu(ui: Console, name: string, item: string) {
  await menu(ui, name).click();
  await ui.page.getByRole('menuitem', { name: item }).click();
}

/** Fails if the browser keeps a secret anywhere. */
async function expectNotKept(ui: Console, ...secrets: string[]) {
  const { page } = ui;
  const state = await page.context().storageState({ indexedDB: true });
  const rest = await page.evaluate(async () => [{ ...sessionStorage }, await globalThis.caches?.keys(), history.state]);
  const kept = JSON.stringify([state, rest, page.url(), await page.content()]);
  expect(kept).toContain((await stored(ui)).secretAccessKey);
  for (const secret of secrets) expect(kept).not.toContain(secret);
}

async function signInWithKey(ui: Console, keys: Keys) {
  await ui.page.getByRole('tab', { name: 'Access key' }).click();
  await ui.fill('Access key ID', keys.accessKeyId);
  await ui.fill('Secret access key', keys.secretAccessKey);
  await ui.page.keyboard.press('Enter');
}

const createRole = (server: Server, RoleName: string, statement: object) =>
  new IAMClient(server.config()).send(
    new CreateRoleCommand({
      RoleName,
      AssumeRolePolicyDocument: JSON.stringify({ Statement: { Effect: 'Allow', ...statement } }),
    }),
  );

test('an access key signs in at an insecure origin, and is neither sent nor kept', async ({ ui, page, server }) => {
  const keys = await server.user('ann', everything);
  await new EC2Client(server.config()).send(new CreateKeyPairCommand({ KeyName: 'laptop' }));
  const sent: string[] = [];
  page.on('request', (request) => sent.push(JSON.stringify([request.url(), request.headers(), request.postData()])));
  await page.clock.setSystemTime(Date.now() - 3_600_000);
  const view = `${server.console.replace('127.0.0.1', 'cloud.test')}/ec2/key-pairs`;
  await page.goto(view);
  expect(await page.evaluate(() => crypto.subtle)).toBeUndefined();
  await expect(page.getByRole('note')).toContainText('This connection is not encrypted');
  await signInWithKey(ui, { ...keys, secretAccessKey: 'wrong' });
  await expect(page.getByRole('alert')).toContainText('The access key is wrong');
  await ui.inspect('sign-in-insecure');
  await signInWithKey(ui, keys);
  await expect(ui.row('laptop')).toBeVisible();
  await expect(page.getByRole('note')).toContainText('This connection is not encrypted');
  await ui.inspect('frame-insecure');
  await expectNotKept(ui, keys.secretAccessKey);
  expect(sent.join()).toContain(keys.accessKeyId);
  expect(sent.join()).not.toContain(keys.secretAccessKey);

  // Credentials that have ended lead to the sign-in page, and then back to the view.
  const off = { UserName: 'ann', AccessKeyId: keys.accessKeyId, Status: 'Inactive' } as const;
  await new IAMClient(server.config()).send(new UpdateAccessKeyCommand(off));
  await page.reload();
  await expect(page.getByRole('note')).toContainText('Your session has ended');
  await signInWithKey(ui, server.root);
  await expect(ui.row('laptop')).toBeVisible();
  expect(page.url()).toBe(view);

  const session = await stored(ui);
  expect(await whoIs(server, session)).toMatch(/:root$/);
  await chooseInMenu(ui, 'root', 'Sign out');
  await expect(page.getByRole('heading', { name: 'Sign in' })).toBeVisible();
  await expect.poll(() => whoIs(server, session)).toBe('InvalidClientTokenId');
  expect(await stored(ui)).toBeNull();
});

test('a user changes a first password, switches to a role and back, and signs out', async ({ ui, page, server }) => {
  const iam = new IAMClient(server.config());
  const [first, second, third] = ['First-password-1', 'Second-password-2', 'Third-password-3'];
  await server.user('ann', everything);
  await iam.send(new CreateAccountAliasCommand({ AccountAlias: 'acme' }));
  await iam.send(new CreateLoginProfileCommand({ UserName: 'ann', Password: first, PasswordResetRequired: true }));
  const { account } = await server.signIn();
  await createRole(server, 'ops', { Action: 'sts:AssumeRole', Principal: { AWS: account } });
  const signIn = async (password: string) => {
    await ui.fill('IAM user name', 'ann');
    await ui.fill('Password', password);
    await page.keyboard.press('Enter');
  };
  const choosePassword = async (password: string) => {
    await ui.fill('New password', password);
    await ui.fill('Confirm new password', password);
    await page.keyboard.press('Enter');
  };

  await page.goto(`${server.console}/ec2/key-pairs?account=acme`);
  await expect(page.getByLabel('Account ID or alias')).toHaveValue('acme');
  await expect(page.getByRole('note')).toHaveCount(0);
  await ui.inspect('sign-in');
  await signIn('wrong');
  await expect(page.getByRole('alert')).toContainText('The account, the user name or the password is wrong');
  await signIn(first);
  await choosePassword('short');
  await expect(page.getByRole('alert')).toContainText('a minimum length of 8');
  await ui.inspect('new-password');
  await choosePassword(second);

  await chooseInMenu(ui, 'ann', 'Change password');
  await ui.fill('Old password', second);
  await choosePassword(third);
  await expect(page.getByRole('note')).toContainText('Your password is changed');
  await expectNotKept(ui, first, second, third);

  const switchRole = async () => {
    await chooseInMenu(ui, 'ann', 'Switch role');
    await ui.fill('Role name', 'ops');
    await ui.submit('Switch role');
    await expect(page.getByRole('main')).toContainText('assumed-role/ops/ann is not authorized');
  };
  await switchRole();
  await chooseInMenu(ui, 'ops', 'Switch back to ann');
  await switchRole();
  await iam.send(new DeleteRoleCommand({ RoleName: 'ops' }));
  await page.reload();
  await expect(page.getByRole('note')).toContainText(`You are arn:aws:iam::${account}:user/ann again`);

  await menu(ui, 'ann').click();
  await server.stop();
  await page.getByRole('menuitem', { name: 'Sign out' }).click();
  await expect(page.getByRole('note')).toContainText('the server could not revoke the session');
  await server.start();
  await signIn(third);
  await expect(menu(ui, 'ann')).toBeVisible();
});

test('a link names its account, asks, and signs in as root once', async ({ ui, page, server }) => {
  const newLink = () => execFileSync(binary, ['sign-in', '--data', server.data], { env: {} }).toString().trim();
  const link = newLink();
  await page.goto(link);
  await expect(page.getByRole('main')).toContainText(`signs you in to the account ${(await server.signIn()).account}`);
  expect(await stored(ui)).toBeNull();
  await ui.act('Sign in with the link');
  await expect(menu(ui, 'root')).toBeVisible();
  await expectNotKept(ui, new URL(link).hash.slice(1), server.root.secretAccessKey);

  await page.goto(newLink());
  await expect(page.getByRole('main')).toContainText('You are signed in as');
  await ui.act('Stay signed in');
  await chooseInMenu(ui, 'root', 'Sign out');
  await page.goto(link);
  await ui.act('Sign in with the link');
  await expect(page.getByRole('alert')).toContainText('The link has been used');
  await ui.inspect('used-link');
  await page.goto(newLink());
  await ui.act('Sign in with the link');
  await expect(menu(ui, 'root')).toBeVisible();
  expect(server.log).not.toContain(new URL(link).hash.slice(1));
});

test('an identity provider signs people in as the roles that trust them @long', async ({ ui, page, server }) => {
  const [Url, { account }] = [await startProvider(), await server.signIn()];
  const Tags = [{ Key: 'console-client-id', Value: 'console' }];
  const { OpenIDConnectProviderArn: Federated } = await new IAMClient(server.config()).send(
    new CreateOpenIDConnectProviderCommand({ Url, ClientIDList: ['console'], Tags }),
  );
  for (const [role, people] of Object.entries({ dev: ['ann', 'bob'], ops: ['ann'] })) {
    const Condition = { StringEquals: { [`${new URL(Url).host}:sub`]: people } };
    await createRole(server, role, { Action: 'sts:AssumeRoleWithWebIdentity', Principal: { Federated }, Condition });
  }
  const view = `${server.console}/ec2/key-pairs?q=x`;
  const visitProvider = async (choice: string) => {
    await page.goto(view);
    await page.getByRole('tab', { name: 'SSO' }).click();
    await ui.fill('Account ID or alias', account);
    await ui.act('Go to the identity provider');
    await page.getByRole('link', { name: choice }).click();
  };

  await visitProvider('Refuse');
  await expect(page.getByRole('alert')).toContainText('The identity provider says: access_denied');
  await visitProvider('I am bob');
  await expect(page).toHaveURL(view);
  await chooseInMenu(ui, 'dev', 'Sign out');
  await visitProvider('I am ann');
  await page.getByRole('radio', { name: 'ops' }).check();
  await ui.inspect('choose-role');
  await ui.act('Sign in');
  await expect(page).toHaveURL(view);
  expect(await whoIs(server, await stored(ui))).toBe(`arn:aws:sts::${account}:assumed-role/ops/ann`);
  expect(await page.evaluate(() => sessionStorage.length)).toBe(0);
});

test('the AWS CLI gets keys only with consent', async ({ ui, page, server }) => {
  const callback = `${await listen((_, response) => response.end('Back at the CLI'))}/oauth/callback`;
  const codeVerifier = 'verifier'.repeat(6);
  const request = (kind: string, redirect_uri: string) =>
    new URLSearchParams({
      response_type: 'code',
      client_id: `arn:aws:signin:::devtools/${kind}`,
      state: 'my state',
      code_challenge_method: 'SHA-256',
      code_challenge: createHash('sha256').update(codeVerifier).digest('base64url'),
      redirect_uri,
    });
  async function redeem(asked: URLSearchParams, result: URLSearchParams) {
    expect(result.get('state')).toBe('my state');
    const { publicKey, privateKey: key } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
    const htu = `${server.endpoint}/v1/token`;
    const signed = [
      { typ: 'dpop+jwt', alg: 'ES256', jwk: publicKey.export({ format: 'jwk' }) },
      { htm: 'POST', htu, jti: '1', iat: Math.floor(Date.now() / 1000) },
    ]
      .map((part) => Buffer.from(JSON.stringify(part)).toString('base64url'))
      .join('.');
    const signature = sign('sha256', Buffer.from(signed), { key, dsaEncoding: 'ieee-p1363' }).toString('base64url');
    const [clientId, redirectUri, code] = [asked.get('client_id'), asked.get('redirect_uri'), result.get('code')];
    const body = JSON.stringify({ grantType: 'authorization_code', clientId, redirectUri, code, codeVerifier });
    const response = await fetch(htu, { method: 'POST', headers: { DPoP: `${signed}.${signature}` }, body });
    return whoIs(server, (await response.json()).accessToken);
  }

  const local = request('same-device', callback);
  await page.goto(`${server.endpoint}/v1/authorize?${local}`);
  await signInWithKey(ui, server.root);
  await expect(page.getByRole('main')).toContainText(/asks for all permissions of arn:aws:iam::\d+:root/);
  await ui.inspect('consent');
  await ui.act('Deny');
  await expect(page).toHaveURL(`${callback}?error=access_denied&state=my+state`);
  await page.goto(`${server.endpoint}/v1/authorize?${local}`);
  await ui.act('Allow');
  await page.getByText('Back at the CLI').waitFor();
  expect(await redeem(local, new URL(page.url()).searchParams)).toMatch(/:root$/);

  const remote = request('cross-device', callback);
  await page.goto(`${server.endpoint}/v1/authorize?${remote}`);
  await ui.act('Allow');
  const code = await page.getByRole('figure', { name: 'authorization code' }).locator('pre').innerText();
  await ui.inspect('consent-code');
  expect(await redeem(remote, new URLSearchParams(atob(code)))).toMatch(/:root$/);

  // A forged link to the page itself leads nowhere.
  await page.goto(`${server.console}/signin/authorize?${request('same-device', 'javascript:alert(1)')}`);
  await ui.act('Allow');
  await expect(page.getByRole('alert')).toContainText('The redirect URI must be');
  await ui.act('Deny');
  await expect(page.getByRole('heading', { name: 'The AWS CLI has no access' })).toBeVisible();
});
