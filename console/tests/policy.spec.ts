import { CreateRoleCommand, IAMClient, PutUserPolicyCommand } from '@aws-sdk/client-iam';
import { CreateKeyCommand, KMSClient } from '@aws-sdk/client-kms';
import { CreateBucketCommand, PutBucketPolicyCommand, S3Client } from '@aws-sdk/client-s3';
import { indentJSON, position } from '../src/parts/json';
import { checkPolicy, type PolicyKind } from '../src/parts/policy-grammar';
import { expect, test } from './fixtures';

const valid: Record<PolicyKind, object> = {
  identity: { Effect: 'Allow', Action: 's3:GetObject', Resource: '*' },
  resource: { Effect: 'Deny', Principal: '*', Action: 's3:GetObject', Resource: 'arn:aws:s3:::bucket/*' },
  trust: { Effect: 'Allow', Principal: { Service: 'ec2.amazonaws.com' }, Action: 'sts:AssumeRole' },
};

const each = (name: string, values: unknown[]) => values.map((value) => ({ [name]: value }));
const conditions = (operator: string, values: unknown[]) =>
  values.map((value) => ({ Condition: { [operator]: { 'aws:SourceIp': value } } }));

/** Changes to a valid statement. */
const changes = (account: string) => [
  ...each('Sid', ['One', 'two words', '', 1, null]),
  ...each('Effect', ['Deny', 'allow', undefined, 1, ['Allow']]),
  { Effect: undefined, effect: 'Deny' },
  { Efect: 'Deny' },
  ...each('Action', [
    undefined,
    [],
    '*',
    's3:*',
    'sts:*',
    'GetObject',
    's3:Get Object',
    's3:',
    '*:*',
    'a:b:c',
    1,
    null,
  ]),
  { NotAction: 'sts:TagSession' },
  { Action: undefined, NotAction: 'sts:TagSession' },
  ...each('Resource', [undefined, [], '*', '*/x', 'bucket', 'arn:', 'arn:*', 'arn:aws:s3', 'arn:aws:s3:*', [1]]),
  ...each('Resource', ['arn:aws:*:::b', 'arn:aws-cn:s3:::b', 'arn:aws:s3:us-east-1::b', 'arn:aws:s3::1:b']),
  ...each('Resource', ['arn:aws:s3:us-east-1:1:accesspoint/a', 'arn:aws:s3:b/*', 'arn:aws::::b', 'arn::s3:::b']),
  ...['user/a', 'users/a', 'us*', 'root', '*'].map((path) => ({ Resource: `arn:aws:iam::${account}:${path}` })),
  ...['{aws:username}', '{aws:username', '{}'].map((rest) => ({ Resource: `arn:aws:s3:::bucket/$${rest}` })),
  ...each('Principal', [undefined, '*', account, {}, [], null, { Aws: '*' }, { AWS: [] }, { Service: '*' }]),
  ...['*', account, `arn:aws:iam::${account}:root`, `arn:aws:iam::${account}:group/g`, 'a b', 1].map((AWS) => ({
    Principal: { AWS },
  })),
  { Principal: { CanonicalUser: 'a'.repeat(64) } },
  { Principal: undefined, NotPrincipal: { AWS: account } },
  ...each('Condition', [{}, null, [], 'x', { Unknown: {} }, { Bool: null }, { Bool: 'true' }, { Bool: { '': true } }]),
  ...['StringEqual', 'stringequals', 'NullIfExists', 'ForAnyValue:Null', 'ForAllValues:ArnNotLikeIfExists'].flatMap(
    (operator) => conditions(operator, ['true']),
  ),
  ...conditions('StringLike', [[], ['a', 1, true], null, {}, [[]], '${']),
  ...conditions('NumericLessThan', [1.5, '-1e3', 'Inf', 'ten']),
  ...conditions('DateLessThan', ['2030-01-31', '2030-01-31T12:00:00+01:00', 1900000000, 'tomorrow']),
  ...conditions('Bool', [true, 'FALSE', 'yes']),
  ...conditions('BinaryEquals', ['YQ==', '!']),
  ...conditions('IpAddress', ['10.0.0.0/8', '255.249.199.0', '::/0', '10.0.0/8', '10.0.0.0/33', '256.0.0.1']),
];

function documents(statement: object, account: string) {
  const policy = (Statement: unknown, more = {}) => JSON.stringify({ Version: '2012-10-17', Statement, ...more });
  const text = policy([statement]);
  return [
    ...changes(account).map((change) => policy([{ ...statement, ...change }])),
    ...[statement, [], undefined, 'x', [null], Array(2).fill({ ...statement, Sid: 'Same' })].map((s) => policy(s)),
    ...[...each('Version', [undefined, '2008-10-17', '2012', null]), ...each('Id', ['a', 1, null]), { Other: 1 }].map(
      (more) => policy(statement, more),
    ),
    ...[
      text,
      indentJSON(text),
      `${text} x`,
      text.slice(0, -1),
      text.replace('}]', '},]'),
      text.replaceAll('"', "'"),
      '[]',
    ],
    text.replace('"Effect"', '"Effect":"Deny","Effect"'),
    text.replace('Effect', '\\u0045ffect'),
    text.replace('{', `{${' '.repeat(20 << 10)}`),
  ];
}

test('the editor finds an error in a policy exactly if the server refuses the policy', async ({ server }) => {
  const [iam, kms, s3] = [
    new IAMClient(server.config()),
    new KMSClient(server.config()),
    new S3Client(server.config()),
  ];
  await server.user('user');
  await s3.send(new CreateBucketCommand({ Bucket: 'bucket' }));
  let roles = 0;
  const store: Record<PolicyKind, (text: string) => Promise<unknown>> = {
    identity: (PolicyDocument) =>
      iam.send(new PutUserPolicyCommand({ UserName: 'user', PolicyName: 'p', PolicyDocument })),
    trust: (text) => iam.send(new CreateRoleCommand({ RoleName: `role${roles++}`, AssumeRolePolicyDocument: text })),
    resource: (Policy) =>
      s3
        .send(new PutBucketPolicyCommand({ Bucket: 'bucket', Policy }))
        .catch(() => kms.send(new CreateKeyCommand({ Policy, BypassPolicyLockoutSafetyCheck: true }))),
  };
  const { account } = await server.signIn();
  for (const kind of ['identity', 'resource', 'trust'] as const) {
    for (const text of documents(valid[kind], account)) {
      const refusal = await store[kind](text).then(
        () => undefined,
        (error: Error) => error,
      );
      const errors = checkPolicy(text, kind).filter((finding) => finding.severity === 'error');
      if (errors.length > 0 !== !!refusal) {
        expect.soft(errors[0]?.message, `the ${kind} policy ${text.slice(0, 300)}`).toBe(refusal?.message);
      }
    }
  }
});

test('a finding has a position and suggests the right spelling', () => {
  const first = (text: string) => {
    const [{ at, message } = { at: 0, message: '' }] = checkPolicy(text, 'identity');
    return `${Object.values(position(text, at)).join(':')} ${message}`;
  };
  const text = indentJSON(
    JSON.stringify({ Version: '2012-10-17', Statement: { ...valid.identity, Condition: { Bool: { key: true } } } }),
  );
  expect(first(text.replace('"Allow",', '"Allow"'))).toBe('5:5 A comma or } is expected here.');
  expect(first(text.replace('true', 'true,'))).toBe('9:20 A comma must not come before }.');
  expect(first(text.replace('Allow', 'Alow'))).toMatch(/^4:15 .* Did you mean "Allow"\?$/);
  expect(first(text.replace('Condition', 'Conditions'))).toMatch(/^7:5 .* Did you mean "Condition"\?$/);
  expect(first(text.replace('Bool', 'StringEqual'))).toMatch(/^8:7 .* Did you mean "StringEquals"\?$/);
});
