import { generateKeyPairSync } from 'node:crypto';
import { readFileSync } from 'node:fs';
import {
  CreateGroupCommand,
  CreateOpenIDConnectProviderCommand,
  CreatePolicyCommand,
  CreatePolicyVersionCommand,
  CreateRoleCommand,
  CreateServiceLinkedRoleCommand,
  CreateUserCommand,
  GetAccountPasswordPolicyCommand,
  GetGroupCommand,
  GetInstanceProfileCommand,
  GetLoginProfileCommand,
  GetOpenIDConnectProviderCommand,
  GetPolicyCommand,
  GetRoleCommand,
  GetUserCommand,
  GetUserPolicyCommand,
  IAMClient,
  ListAccountAliasesCommand,
  ListAttachedGroupPoliciesCommand,
  ListAttachedRolePoliciesCommand,
  ListAttachedUserPoliciesCommand,
  ListGroupsCommand,
  ListInstanceProfilesCommand,
  ListOpenIDConnectProvidersCommand,
  ListPoliciesCommand,
  ListPolicyVersionsCommand,
  ListRolePoliciesCommand,
  ListRolesCommand,
  ListUsersCommand,
  PutUserPermissionsBoundaryCommand,
  UploadSSHPublicKeyCommand,
} from '@aws-sdk/client-iam';
import { CreateBucketCommand, ListBucketsCommand, S3Client } from '@aws-sdk/client-s3';
import { AssumeRoleCommand, STSClient } from '@aws-sdk/client-sts';
import { type Console, expect, markup, test } from './fixtures';

const policy = (...Statement: object[]) => JSON.stringify({ Version: '2012-10-17', Statement });
const allow = (Action: string) => ({ Effect: 'Allow', Action, Resource: '*' });

/** Returns "ok", or the code of the error. */
const outcome = (call: Promise<unknown>) =>
  call.then(
    () => 'ok',
    (error: Error) => error.name,
  );

const tab = (ui: Console, name: string) => ui.page.getByRole('tab', { name, exact: true }).click();
const follow = (ui: Console, name: string) =>
  ui.page.getByRole('main').getByRole('link', { name, exact: true }).click();

async function addTag(ui: Console) {
  await tab(ui, 'Tags');
  await ui.act('Edit tags');
  await ui.act('Add tag', ui.dialog);
  await ui.fill('Tag key', 'team');
  await ui.fill('Tag value', 'blue');
  await ui.submit('Save', 'The tags are saved');
  await expect(ui.row('team')).toContainText('blue');
}

async function removeTag(ui: Console) {
  await ui.act('Edit tags');
  await ui.act('Remove', ui.dialog);
  await ui.submit('Save', 'The tags are saved');
  await expect(ui.row('team')).toHaveCount(0);
}

const tags = [{ Key: 'team', Value: 'blue' }];

test('a user gets access and a key, and is deleted with all that depends on it @long', async ({ ui, page, server }) => {
  const iam = new IAMClient(server.config());
  await iam.send(new CreateGroupCommand({ GroupName: 'staff' }));
  const UserName = 'ann+ops@example.com';
  await ui.open('/iam/users');
  await ui.act('Create user');
  await ui.fill('Name', UserName);
  await ui.choose('Groups', 'staff');
  await ui.choose('Policies', 'AmazonS3ReadOnlyAccess');
  await ui.fill('Console password', 'short');
  await ui.submit('Create user');
  await expect(ui.dialog.getByRole('alert')).toContainText('minimum length');
  await expect(ui.dialog).toContainText('The commands before the one that failed have taken effect');
  await ui.fill('Console password', 'Long-enough-1');
  await expect(ui.dialog).not.toContainText('Long-enough-1');
  await ui.submit('Create user', 'is created');
  await expect(ui.row('AmazonS3ReadOnlyAccess')).toContainText('AWS managed');

  await ui.act('Create inline policy');
  await ui.fill('Name', 'buckets');
  await ui.fill('Policy', policy(allow('s3:CreateBucket')));
  await ui.submit('Create inline policy', 'is created');
  await expect(ui.row('buckets')).toContainText('Inline');
  await ui.inspect('iam-user');

  await tab(ui, 'Security credentials');
  await ui.act('Create access key');
  await ui.submit('Create access key', 'is created');
  const shown = (name: string) => page.getByRole('figure', { name }).locator('pre').innerText();
  const keys = { accessKeyId: await shown('access key ID'), secretAccessKey: await shown('secret access key') };
  const download = page.waitForEvent('download');
  await ui.act('Save as a file', ui.dialog);
  expect(readFileSync(await (await download).path(), 'utf8')).toContain(`= ${keys.secretAccessKey}\n`);
  await ui.act('Done', ui.dialog);
  expect(
    (await page.content()) + (await page.evaluate(() => JSON.stringify([localStorage, sessionStorage]))),
  ).not.toContain(keys.secretAccessKey);
  const s3 = new S3Client(server.config(keys));
  await s3.send(new CreateBucketCommand({ Bucket: 'of-ann' }));
  await s3.send(new ListBucketsCommand());

  const { publicKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
  const SSHPublicKeyBody = publicKey.export({ type: 'spki', format: 'pem' }).toString();
  await iam.send(new UploadSSHPublicKeyCommand({ UserName, SSHPublicKeyBody }));
  await ui.act('Delete');
  await expect(ui.dialog.getByText(`user ${UserName}`)).toHaveText(
    new RegExp(
      `access key ${keys.accessKeyId}\\s+console password\\s+SSH key \\w+\\s+attachment of the policy ` +
        'AmazonS3ReadOnlyAccess\\s+inline policy buckets\\s+membership in the group staff',
    ),
  );
  await ui.inspect('iam-delete-user');
  await ui.submit('Delete', `Deleted: ${UserName}`);
  await expect(ui.region('Users')).toContainText('There are none');
  expect((await iam.send(new ListUsersCommand())).Users).toEqual([]);
});

test('the credentials, policies, boundary and tags of a user are changed @long', async ({ ui, server }) => {
  const iam = new IAMClient(server.config());
  const UserName = 'bob';
  const keys = await server.user(UserName, allow('s3:ListAllMyBuckets'));
  const list = () => outcome(new S3Client(server.config(keys)).send(new ListBucketsCommand()));
  await iam.send(new CreateUserCommand({ UserName: 'other', Path: `/${markup.replaceAll(' ', '/')}/` }));
  await ui.open('/iam/users');
  await expect(ui.row('other')).toContainText('onerror=alert(1)>');
  await ui.inspect('iam-users');
  await follow(ui, 'bob');

  await ui.act('Set boundary');
  await ui.choose('Policy', 'AmazonEC2ReadOnlyAccess');
  await ui.submit('Set boundary', 'is set');
  await expect(ui.region('Permissions boundary')).toContainText('AmazonEC2ReadOnlyAccess');
  expect(await list()).toBe('AccessDenied');
  await ui.act('Remove boundary');
  await ui.submit('Remove boundary', 'is removed');
  expect(await list()).toBe('ok');

  await ui.act('Create inline policy');
  await ui.fill('Name', 'Rights');
  await expect(ui.dialog).toContainText('already has an inline policy of this name');
  await ui.act('Cancel', ui.dialog);
  await follow(ui, 'rights');
  await expect(ui.region('Inline policy rights')).toContainText('s3:ListAllMyBuckets');
  await ui.act('Edit policy');
  await expect(ui.dialog).toContainText('s3:ListAllMyBuckets');
  await ui.fill('Policy', policy({ ...allow('s3:GetObject'), Resource: `arn:aws:s3:::b/${markup}%` }));
  await ui.submit('Save', 'is saved');
  await expect(ui.region('Inline policy rights')).toContainText(`${markup}%`);
  expect(await list()).toBe('AccessDenied');
  await ui.act('Attach policies');
  await ui.choose('Policies', 'AmazonS3FullAccess');
  await ui.submit('Attach policies', 'Attached');
  expect(await list()).toBe('ok');

  await tab(ui, 'Security credentials');
  await expect(ui.row(keys.accessKeyId)).toContainText('(s3)');
  const table = ui.region('Access keys');
  await ui.select(keys.accessKeyId);
  await ui.act('Deactivate', table);
  await ui.submit('Deactivate', 'Inactive');
  expect(await list()).toBe('InvalidAccessKeyId');
  await expect(ui.row(keys.accessKeyId)).toContainText('Inactive');
  await ui.act('Activate', table);
  await ui.submit('Activate', 'Active:');
  expect(await list()).toBe('ok');

  const login = () => iam.send(new GetLoginProfileCommand({ UserName }));
  await ui.act('Set password');
  await ui.fill('Console password', 'First-password-1');
  await ui.submit('Set password', 'is set');
  await expect(ui.region('Console sign-in')).toContainText('Must choose a new passwordNo');
  await ui.act('Set password');
  await ui.fill('Console password', 'Second-password-2');
  await ui.dialog.getByRole('checkbox').check();
  await ui.submit('Set password', 'is set');
  expect((await login()).LoginProfile?.PasswordResetRequired).toBe(true);
  const { AttachedPolicies } = await iam.send(new ListAttachedUserPoliciesCommand({ UserName }));
  expect(AttachedPolicies?.map((attached) => attached.PolicyName)).toContain('IAMUserChangePassword');
  await ui.inspect('iam-credentials');
  await ui.act('Delete password');
  await ui.submit('Delete password', 'is deleted');
  expect(await outcome(login())).toBe('NoSuchEntityException');

  await tab(ui, 'Permissions');
  await ui.select('rights');
  await ui.select('arn:aws:iam::aws:policy/AmazonS3FullAccess');
  await ui.act('Remove');
  await expect(ui.dialog).toContainText('It destroys:inline policy rights');
  await ui.submit('Remove', 'Removed');
  expect(await list()).toBe('AccessDenied');
  const inline = iam.send(new GetUserPolicyCommand({ UserName, PolicyName: 'rights' }));
  expect(await outcome(inline)).toBe('NoSuchEntityException');

  await tab(ui, 'Security credentials');
  await ui.select(keys.accessKeyId);
  await ui.act('Delete', table);
  await ui.submit('Delete', 'Deleted');
  expect(await list()).toBe('InvalidAccessKeyId');

  await addTag(ui);
  expect((await iam.send(new GetUserCommand({ UserName }))).User?.Tags).toEqual(tags);
  await removeTag(ui);
});

test('a group passes its policies to its users @long', async ({ ui, server }) => {
  const iam = new IAMClient(server.config());
  const GroupName = 'staff';
  const members = async () => (await iam.send(new GetGroupCommand({ GroupName }))).Users?.map((u) => u.UserName);
  await Promise.all([server.user('ann'), server.user('bob')]);
  await ui.open('/iam/groups');
  await ui.act('Create group');
  await ui.fill('Name', GroupName);
  await ui.choose('Users', 'ann');
  await ui.choose('Policies', 'AmazonS3FullAccess');
  await ui.submit('Create group', 'is created');
  expect((await iam.send(new ListAttachedGroupPoliciesCommand({ GroupName }))).AttachedPolicies).toHaveLength(1);
  await ui.act('Create inline policy');
  await ui.fill('Name', 'extra');
  await ui.submit('Create inline policy', 'is created');

  await tab(ui, 'Users');
  await ui.act('Add users');
  await ui.choose('Users', 'bob');
  await ui.submit('Add users', 'Added: bob');
  await ui.select('ann');
  await ui.act('Remove');
  await ui.submit('Remove', 'Removed: ann');
  expect(await members()).toEqual(['bob']);

  await follow(ui, 'bob');
  await expect(ui.region('Policies from groups')).toContainText(/AmazonS3FullAccess.*extraInlinestaff/);
  await tab(ui, 'Groups');
  await ui.select(GroupName);
  await ui.act('Remove');
  await expect(ui.dialog).toContainText('bob will leave the group staff');
  await ui.submit('Remove', 'Removed: staff');
  expect(await members()).toEqual([]);
  await ui.act('Add to groups');
  await ui.choose('Groups', GroupName);
  await ui.submit('Add to groups', 'Added: staff');

  await follow(ui, GroupName);
  await follow(ui, 'extra');
  await expect(ui.region('Inline policy extra')).toContainText('s3:ListAllMyBuckets');
  await ui.act('Delete');
  await expect(ui.dialog).toContainText(/group staff\s+membership of bob\s+attachment .*inline policy extra/s);
  await ui.submit('Delete', 'Deleted: staff');
  expect((await iam.send(new ListGroupsCommand())).Groups).toEqual([]);
});

test('roles trust instances, an account and an identity provider @long', async ({ ui, page, server }) => {
  const iam = new IAMClient(server.config());
  const role = async (RoleName: string) => (await iam.send(new GetRoleCommand({ RoleName }))).Role;
  const trust = async (name: string) =>
    JSON.parse(decodeURIComponent((await role(name))?.AssumeRolePolicyDocument ?? '')).Statement[0];
  const createRole = async (name: string) => {
    await page.getByRole('navigation', { name: 'Services' }).getByRole('link', { name: 'Roles' }).click();
    await ui.act('Create role');
    await ui.fill('Name', name);
  };
  await ui.open('/iam/providers');
  await ui.act('Add provider');
  await ui.fill('Issuer URL', 'https://id.example.com/realms/staff');
  await ui.fill('Audiences', `old\n${markup}`);
  await ui.submit('Add provider', 'is added');
  await expect(ui.region('Details')).toContainText(markup);
  await ui.act('Edit');
  await ui.fill('Audiences', `aureole\n${markup}`);
  await ui.fill('Thumbprints', 'a'.repeat(40));
  await ui.submit('Save', 'is saved');
  await addTag(ui);
  const providers = async () => (await iam.send(new ListOpenIDConnectProvidersCommand())).OpenIDConnectProviderList;
  const OpenIDConnectProviderArn = (await providers())?.[0]?.Arn;
  const provider = await iam.send(new GetOpenIDConnectProviderCommand({ OpenIDConnectProviderArn }));
  expect(provider).toMatchObject({ ThumbprintList: ['a'.repeat(40)], Tags: tags });
  expect(provider.ClientIDList?.sort()).toEqual([markup, 'aureole']);
  await removeTag(ui);

  await createRole('staff');
  await ui.choose('Trusted entity type', 'An identity provider');
  await ui.choose('Provider', 'id.example.com/realms/staff');
  await ui.choose('Audience', 'aureole');
  await ui.fill('Subject', 'ops-*');
  await ui.inspect('iam-create-role');
  await ui.submit('Create role', 'is created');
  expect(await trust('staff')).toEqual({
    Effect: 'Allow',
    Principal: { Federated: OpenIDConnectProviderArn },
    Action: 'sts:AssumeRoleWithWebIdentity',
    Condition: {
      StringEquals: { 'id.example.com/realms/staff:aud': 'aureole' },
      StringLike: { 'id.example.com/realms/staff:sub': 'ops-*' },
    },
  });

  await createRole('partner');
  await ui.choose('Trusted entity type', 'An account');
  await ui.fill('External ID', 'agreed');
  await ui.submit('Create role', 'is created');
  const sts = new STSClient(server.config(await server.user('ann', allow('sts:AssumeRole'))));
  const RoleArn = (await role('partner'))?.Arn;
  const assume = (ExternalId?: string) =>
    outcome(sts.send(new AssumeRoleCommand({ RoleArn, RoleSessionName: 'ann', ExternalId })));
  expect([await assume(), await assume('agreed')]).toEqual(['AccessDenied', 'ok']);
  await tab(ui, 'Trust relationships');
  await ui.act('Edit trust policy');
  const ec2 = { Effect: 'Allow', Principal: { Service: 'ec2.amazonaws.com' }, Action: 'sts:AssumeRole' };
  await ui.fill('Trust policy', policy(ec2));
  await ui.submit('Save', 'is saved');
  expect(await assume('agreed')).toBe('AccessDenied');
  await ui.act('Create instance profile');
  await ui.submit('Create instance profile', 'is created');
  await expect(ui.region('Instance profiles')).toContainText('instance-profile/partner');
  await ui.inspect('iam-role');

  await createRole('custom');
  await ui.choose('Trusted entity type', 'A custom trust policy');
  await expect(page.getByLabel('Trust policy', { exact: true })).toHaveValue(/ec2\.amazonaws\.com/);
  await ui.fill('Trust policy', policy({ ...ec2, Sid: 'Mine' }));
  await ui.submit('Create role', 'is created');
  expect(await trust('custom')).toEqual({ ...ec2, Sid: 'Mine' });

  await createRole('web');
  await ui.choose('Policies', 'AmazonS3ReadOnlyAccess');
  await ui.submit('Create role', 'is created');
  expect(await trust('web')).toEqual(ec2);
  const { InstanceProfile } = await iam.send(new GetInstanceProfileCommand({ InstanceProfileName: 'web' }));
  expect(InstanceProfile?.Roles?.[0]?.RoleName).toBe('web');
  expect((await iam.send(new ListAttachedRolePoliciesCommand({ RoleName: 'web' }))).AttachedPolicies).toHaveLength(1);
  await ui.act('Create inline policy');
  await ui.fill('Name', 'extra');
  await ui.submit('Create inline policy', 'is created');
  expect((await iam.send(new ListRolePoliciesCommand({ RoleName: 'web' }))).PolicyNames).toEqual(['extra']);
  await ui.act('Set boundary');
  await ui.choose('Policy', 'AmazonS3FullAccess');
  await ui.submit('Set boundary', 'is set');
  await expect(ui.region('Permissions boundary')).toContainText('AmazonS3FullAccess');
  await ui.act('Remove boundary');
  await ui.submit('Remove boundary', 'is removed');
  await expect(ui.region('Permissions boundary')).toContainText('Not set');
  await ui.act('Edit');
  await ui.fill('Description', markup);
  await ui.fill('Maximum session duration', '7200');
  await ui.submit('Save', 'is saved');
  await addTag(ui);
  expect(await role('web')).toMatchObject({ Description: markup, MaxSessionDuration: 7200, Tags: tags });
  await removeTag(ui);

  await iam.send(new CreateServiceLinkedRoleCommand({ AWSServiceName: 'spot.amazonaws.com' }));
  await ui.open('/iam/roles');
  await expect(ui.row('web')).toContainText(`ec2.amazonaws.com${markup}`);
  await expect(ui.row('spot.amazonaws.com')).toBeVisible();
  await ui.inspect('iam-roles');
  await page.getByRole('checkbox', { name: 'Select all' }).check();
  await ui.act('Delete');
  await expect(ui.dialog).toContainText('instance profile web');
  await ui.submit('Delete', 'Deleted');
  expect((await iam.send(new ListRolesCommand())).Roles).toEqual([]);
  expect((await iam.send(new ListInstanceProfilesCommand())).InstanceProfiles).toEqual([]);

  await ui.open('/iam/providers');
  await ui.select('id.example.com/realms/staff');
  await ui.act('Delete');
  await ui.submit('Delete', 'Deleted');
  expect(await providers()).toEqual([]);
});

test('a managed policy gets versions and holders @long', async ({ ui, page, server }) => {
  const iam = new IAMClient(server.config());
  const keys = await server.user('ann');
  const list = () => outcome(new S3Client(server.config(keys)).send(new ListBucketsCommand()));
  const own = async () => (await iam.send(new ListPoliciesCommand({ Scope: 'Local' }))).Policies ?? [];
  await ui.open('/iam/policies');
  await ui.act('Create policy');
  await ui.fill('Name', 'lister');
  await ui.fill('Description', markup);
  await ui.inspect('iam-create-policy');
  await ui.submit('Create policy', 'is created');
  await expect(ui.region('Details')).toContainText(markup);
  const PolicyArn = (await own())[0]?.Arn;
  const versions = async () =>
    (await iam.send(new ListPolicyVersionsCommand({ PolicyArn }))).Versions?.map((v) => v.VersionId);

  await tab(ui, 'Entities');
  await ui.act('Attach');
  await ui.choose('Users', 'ann');
  await ui.submit('Attach', 'is attached');
  expect(await list()).toBe('ok');
  await ui.select('user ann');
  await ui.act('Detach');
  await ui.submit('Detach', 'is detached');
  expect(await list()).toBe('AccessDenied');
  await ui.act('Attach');
  await ui.choose('Users', 'ann');
  await ui.submit('Attach', 'is attached');

  for (const n of [2, 3, 4, 5]) {
    await iam.send(new CreatePolicyVersionCommand({ PolicyArn, PolicyDocument: policy(allow(`s3:Version${n}`)) }));
  }
  await tab(ui, 'Permissions');
  await ui.act('Edit policy');
  await expect(ui.dialog).toContainText('It destroys:version v2');
  await ui.fill('Policy', policy(allow('s3:GetObject')));
  await ui.submit('Save', 'new default version');
  await expect(ui.region('Document')).toContainText('s3:GetObject');
  expect(await list()).toBe('AccessDenied');
  await tab(ui, 'Versions');
  await ui.select('v3');
  await ui.act('Delete versions');
  await ui.submit('Delete versions', 'Deleted: v3');
  await expect(ui.row('v3')).toHaveCount(0);
  expect(await versions()).toEqual(['v6', 'v5', 'v4', 'v1']);
  await follow(ui, 'v1');
  await expect(ui.region('Version v1')).toContainText('s3:ListAllMyBuckets');
  await ui.select('v1');
  await ui.act('Set as default');
  await ui.submit('Set as default', 'v1 is the default');
  expect(await list()).toBe('ok');
  await ui.inspect('iam-policy');
  await addTag(ui);
  expect((await iam.send(new GetPolicyCommand({ PolicyArn }))).Policy?.Tags).toEqual(tags);
  await removeTag(ui);
  await ui.act('Delete');
  await expect(ui.dialog).toContainText(/policy lister\s+attachment to the user ann\s+version v6/);
  await ui.submit('Delete', 'Deleted: lister');
  expect(await own()).toEqual([]);

  const limit = { PolicyName: 'limit', Path: '/team/', PolicyDocument: policy(allow('s3:*')) };
  const PermissionsBoundary = (await iam.send(new CreatePolicyCommand(limit))).Policy?.Arn;
  await iam.send(new PutUserPermissionsBoundaryCommand({ UserName: 'ann', PermissionsBoundary }));
  await ui.act('Reload');
  await follow(ui, 'limit');
  await expect(ui.region('Document')).toContainText('s3:*');
  await ui.act('Delete');
  await expect(ui.dialog).toContainText('limit is the permissions boundary of: user ann');
  await ui.act('Close', ui.dialog);

  await page.goBack();
  await page.getByRole('searchbox', { name: 'Filter Policies' }).fill('ViewOnly');
  await follow(ui, 'ViewOnlyAccess');
  await expect(ui.region('Document')).toContainText('s3:ListAllMyBuckets');
  await expect(page.getByRole('button', { name: /^(Edit policy|Delete)$/ })).toHaveCount(0);
});

test('the alias and the password policy of the account are set and deleted @long', async ({ ui, page, server }) => {
  const iam = new IAMClient(server.config());
  const aliases = async () => (await iam.send(new ListAccountAliasesCommand())).AccountAliases;
  const rules = () => iam.send(new GetAccountPasswordPolicyCommand());
  await ui.open('/iam/account');
  await ui.act('Set alias');
  await ui.fill('Alias', 'acme');
  await ui.submit('Set alias', 'is set');
  expect(await aliases()).toEqual(['acme']);
  await ui.act('Edit password policy');
  await ui.fill('Minimum length', '14');
  await page.getByRole('checkbox', { name: 'Requires a digit' }).check();
  await ui.submit('Save', 'is saved');
  await expect(ui.region('Password policy')).toContainText('Minimum length14');
  await ui.act('Edit password policy');
  await ui.fill('Password expiration (days)', '90');
  await ui.submit('Save', 'is saved');
  const wanted = { MinimumPasswordLength: 14, RequireNumbers: true, RequireSymbols: false, MaxPasswordAge: 90 };
  expect((await rules()).PasswordPolicy).toMatchObject(wanted);
  await ui.inspect('iam-account');
  await ui.act('Use the default');
  await ui.submit('Use the default', 'default password policy');
  expect(await outcome(rules())).toBe('NoSuchEntityException');
  await ui.act('Delete alias');
  await ui.submit('Delete alias', 'is deleted');
  expect(await aliases()).toEqual([]);
});

test('the search finds entities by name, ID and tag @long', async ({ ui, page, server }) => {
  const iam = new IAMClient(server.config());
  const trust = policy({ Effect: 'Allow', Principal: { Service: 'ec2.amazonaws.com' }, Action: 'sts:AssumeRole' });
  const { User } = await iam.send(new CreateUserCommand({ UserName: 'ann', Tags: tags }));
  await iam.send(new CreateRoleCommand({ RoleName: 'web', AssumeRolePolicyDocument: trust, Tags: tags }));
  await iam.send(new CreateGroupCommand({ GroupName: 'Blue-team' }));
  await iam.send(new CreatePolicyCommand({ PolicyName: 'blue', Path: '/a/', PolicyDocument: policy(allow('s3:*')) }));
  await iam.send(new CreateOpenIDConnectProviderCommand({ Url: 'https://blue.example.com/id', ClientIDList: ['a'] }));
  const lister = await server.user('lister', allow('iam:ListUsers'));
  const found = ui.region('Results').getByRole('link');

  await ui.open('/search?for=blue');
  await expect(found).toHaveCount(5);
  for (const kind of ['Users', 'Groups', 'Roles', 'Policies', 'Identity providers']) {
    await ui.row(kind).getByRole('link').click();
    await expect(ui.region('Details')).toContainText('arn:aws:iam::');
    await page.goBack();
  }

  // Tags need GetAccountAuthorizationDetails. Without that right, names and IDs are still found.
  await ui.open(`/search?for=${User?.UserId}`, lister);
  await expect(found).toHaveText(['ann']);
});
