import {
  AddUserToGroupCommand,
  AttachGroupPolicyCommand,
  CreateGroupCommand,
  CreatePolicyCommand,
  CreateUserCommand,
  IAMClient,
  ListRolesCommand,
  PutUserPermissionsBoundaryCommand,
} from '@aws-sdk/client-iam';
import { CreateBucketCommand, PutBucketPolicyCommand, S3Client } from '@aws-sdk/client-s3';
import { type Console, expect, markup, test } from './fixtures';
import { move } from './views';

const policy = (...Statement: object[]) => JSON.stringify({ Version: '2012-10-17', Statement }, null, 2);
const allow = (...Action: string[]) => ({ Effect: 'Allow', Action, Resource: '*' });

const why = (ui: Console, within = ui.page.getByRole('main')) =>
  within.getByRole('link', { name: 'why?' }).first().click();

test('"why?" shows the statement that decided, to those who may see it', async ({ ui, page, server }) => {
  const main = page.getByRole('main');
  const ann = await server.user(
    'ann_b',
    allow('aureole:GetDenial', 'ec2:*', 'iam:Get*', 'iam:ListUserPolicies', 'iam:ListAttachedUserPolicies'),
    { Sid: 'NoKeys', Effect: 'Deny', Action: 'ec2:CreateKeyPair', Resource: 'arn:aws:ec2:*:*:key-pair/*' },
    { ...allow('iam:ListRoles'), Condition: { StringEquals: { 'aws:SourceIp': markup } } },
  );
  await ui.open('/ec2/key-pairs', ann);
  await ui.act('Create key pair');
  await ui.fill('Name', 'mine');
  await ui.submit('Create key pair');
  await why(ui, ui.dialog);
  await expect(ui.dialog).toHaveCount(0);
  await expect(main).toContainText('A statement denies ec2:CreateKeyPair');
  await expect(ui.region('Deciding statement')).toContainText('"Sid": "NoKeys"');
  await expect(ui.region('Insufficient Allow statements')).toContainText('ec2:*');
  await ui.inspect('iam-why');
  await ui.act('inline policy rights of the user ann_b', ui.region('Deciding statement'));
  await expect(ui.region('Inline policy rights')).toContainText('NoKeys');

  await move(page, '/iam/roles');
  await expect(ui.region('Roles')).toContainText('iam:ListRoles');
  await why(ui);
  await expect(main).toContainText('No identity-based policy allows iam:ListRoles');
  const unmatched = ui.region('Unmatched statements');
  await expect(unmatched).toContainText('The condition on aws:SourceIp is not met. The request had: 127.0.0.1.');
  await expect(unmatched).toContainText(markup);

  await ui.open('/iam/users', await server.user('bob'));
  await why(ui);
  await expect(main.getByRole('alert')).toContainText('Give this link to an administrator');
  await expect(main).not.toContainText('iam:ListUsers');
  await ui.inspect('iam-why-hidden');
  const link = await page.getByRole('figure', { name: 'link' }).locator('pre').innerText();
  await ui.open(new URL(link).pathname);
  await expect(main).toContainText('No identity-based policy allows iam:ListUsers');
  await expect(ui.region('Request')).toContainText('user/bob');
  await expect(ui.region('Missing statement')).toContainText('"Action": "iam:ListUsers"');
});

test('"why?" names bucket policies and boundaries, and says when it has forgotten @long', async ({
  ui,
  page,
  server,
}) => {
  const main = page.getByRole('main');
  const [iam, s3] = [new IAMClient(server.config()), new S3Client(server.config())];
  const ann = await server.user('ann', allow('*'));
  await s3.send(new CreateBucketCommand({ Bucket: 'pay' }));
  const deny = { Sid: 'Closed', Effect: 'Deny', Principal: '*', Action: 's3:List*', Resource: 'arn:aws:s3:::pay' };
  await s3.send(new PutBucketPolicyCommand({ Bucket: 'pay', Policy: policy(deny) }));
  await ui.open('/s3/buckets/pay', ann);
  await why(ui);
  await expect(ui.region('Deciding statement')).toContainText(/policy of the bucket pay.*"Sid": "Closed"/s);
  await ui.act('policy of the bucket pay');
  await expect(main).toContainText('"Closed"');

  const limit = { PolicyName: 'limit', PolicyDocument: policy(allow('aureole:GetDenial')) };
  const PermissionsBoundary = (await iam.send(new CreatePolicyCommand(limit))).Policy?.Arn;
  await iam.send(new PutUserPermissionsBoundaryCommand({ UserName: 'ann', PermissionsBoundary }));
  await ui.open('/iam/users', ann);
  await why(ui);
  await expect(main).toContainText('No permissions boundary allows iam:ListUsers');
  await ui.inspect('iam-why-boundary');

  await server.stop('SIGTERM');
  await server.start();
  await page.reload();
  await expect(main.getByRole('alert')).toContainText('is not among the recent denials that this server has recorded');
});

test('the simulator shows each decision with its statement @long', async ({ ui, page, server }) => {
  const iam = new IAMClient(server.config());
  const outside = { NotIpAddress: { 'aws:SourceIp': '192.0.2.0/24' } };
  await server.user(
    'ann',
    { Effect: 'Allow', Action: 's3:GetObject', Resource: 'arn:aws:s3:::bücher/*' },
    { Sid: 'Office', Effect: 'Deny', Action: 's3:PutObject', Resource: '*', Condition: outside },
  );
  const writers = { PolicyName: 'writers', PolicyDocument: policy({ Sid: 'Write', ...allow('s3:Put*') }) };
  const PolicyArn = (await iam.send(new CreatePolicyCommand(writers))).Policy?.Arn;
  await iam.send(new CreateGroupCommand({ GroupName: 'staff' }));
  await iam.send(new AttachGroupPolicyCommand({ GroupName: 'staff', PolicyArn }));
  await iam.send(new AddUserToGroupCommand({ GroupName: 'staff', UserName: 'ann' }));
  const resource = `arn:aws:s3:::books/${markup}`;
  const result = (action: string) => ui.region(`${action} on ${resource}`);

  await ui.open('/iam/users/ann');
  await ui.act('Simulate');
  await ui.fill('Actions', 's3:GetObject, s3:PutObject');
  await ui.fill('Resources', resource);
  await ui.submit('Simulate');
  await expect(result('s3:GetObject')).toContainText('Denied: no statement allows it');
  await expect(result('s3:PutObject')).toContainText(/Denied by a statement.*aws:SourceIp.*rights.*"Sid": "Office"/s);
  await expect(result('s3:PutObject').getByText('Denied by a statement')).toBeInViewport();
  await ui.fill('Context', 'aws:SourceIp=192.0.2.7');
  await expect(ui.region('Results')).toHaveCount(0);
  await ui.submit('Simulate');
  await page.reload();
  await expect(result('s3:PutObject')).toContainText(/Allowed.*policy writers.*"Sid": "Write"/s);
  await ui.inspect('iam-simulator');

  await page.getByRole('checkbox', { name: 'Add a resource policy' }).check();
  await ui.submit('Simulate');
  await expect(result('s3:GetObject')).toContainText(/Allowed.*resource policy.*"Principal": "\*"/s);

  await ui.choose('Policy source', 'A custom policy');
  await ui.fill('Policy', policy(allow('ec2:*'), { Sid: 'Typed', ...allow('s3:Get*') }));
  await ui.submit('Simulate');
  await expect(result('s3:GetObject')).toContainText(/Allowed.*custom policy.*"Sid": "Typed"/s);
  await expect(result('s3:GetObject')).not.toContainText('ec2:*');
});

test('the audit log is searched by attribute and time, and leads to "why?" @long', async ({ ui, page, server }) => {
  const iam = new IAMClient(server.config());
  const ann = await server.user('ann');
  for (let i = 0; i < 25; i++) await iam.send(new CreateUserCommand({ UserName: `user-${i}` }));
  await new IAMClient(server.config(ann)).send(new ListRolesCommand({ PathPrefix: '/<script>' })).catch(Boolean);

  await ui.open('/iam/audit');
  await expect(ui.row('user-24')).toContainText('CreateUser');
  await expect(ui.row(/CreateAccessKey|ListRoles/)).toHaveCount(0);
  await ui.inspect('iam-audit');
  await ui.act('Next page');
  await expect(ui.row('CreateAccessKey')).toContainText('Success');

  await ui.choose('Find', 'User name');
  await ui.fill('Exact value', 'ann');
  await ui.fill('Until', '2020-01-01T00:00');
  await ui.submit('Search');
  await expect(ui.region('Events')).toContainText('No event matches');
  await ui.fill('Until', '');
  await ui.fill('From', '2020-01-01T00:00');
  await ui.submit('Search');
  await page.reload();
  await expect(page.getByLabel('From', { exact: true })).toHaveValue('2020-01-01T00:00');
  await expect(ui.row('ListRoles')).toContainText('AccessDenied');
  await expect(ui.row('CreateUser')).toHaveCount(0);

  await ui.act('ListRoles');
  await expect(ui.region('Event record')).toContainText('"pathPrefix": "/<script>"');
  await ui.inspect('iam-event');
  await why(ui);
  await expect(page.getByRole('main')).toContainText('No identity-based policy allows iam:ListRoles');
});
