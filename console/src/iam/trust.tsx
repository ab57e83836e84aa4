import { GetOpenIDConnectProviderCommand } from '@aws-sdk/client-iam';
import { iam } from '../aws/iam';
import { type Form, SelectField, TextField } from '../parts/fields';
import { PolicyField } from '../parts/policy';
import { getSession } from '../session';
import { decode, newPolicy, providers } from './lists';
import { providerName } from './names';

const presets = [
  {
    value: 'ec2',
    label: 'EC2 instances',
    description: 'Applications on an instance get credentials from its metadata.',
  },
  { value: 'account', label: 'An account', description: 'Its users and roles, if their own policies allow it too.' },
  {
    value: 'provider',
    label: 'An identity provider',
    description: 'Users and applications with an OpenID Connect token.',
  },
  { value: 'custom', label: 'A custom trust policy' },
];

export const initialTrust = () => ({
  preset: 'ec2',
  account: getSession()?.account ?? '',
  externalId: '',
  provider: '',
  audience: '',
  subject: '',
  custom: '',
});

type Trust = ReturnType<typeof initialTrust>;

const allow = (Principal: object, Action: string, Condition?: object) =>
  newPolicy({ Effect: 'Allow', Principal, Action, Condition });

export function trustPolicy({ preset, account, externalId, provider, audience, subject, custom }: Trust) {
  switch (preset) {
    case 'ec2':
      return allow({ Service: 'ec2.amazonaws.com' }, 'sts:AssumeRole');
    case 'account': {
      const condition = externalId ? { StringEquals: { 'sts:ExternalId': externalId } } : undefined;
      return allow({ AWS: `arn:aws:iam::${account}:root` }, 'sts:AssumeRole', condition);
    }
    case 'provider':
      return allow({ Federated: provider }, 'sts:AssumeRoleWithWebIdentity', {
        StringEquals: { [`${providerName(provider)}:aud`]: audience },
        StringLike: { [`${providerName(provider)}:sub`]: subject },
      });
    default:
      return custom;
  }
}

/** Throws a sentence about the first value that a preset still lacks. */
export function checkTrust({ preset, account, provider, audience, subject }: Trust) {
  if (preset === 'account' && !/^\d{12}$/.test(account)) throw new Error('Enter the 12 digits of an account ID.');
  if (preset === 'provider' && !(provider && audience && subject)) {
    throw new Error('Choose a provider and an audience, and enter a subject.');
  }
}

const providerChoices = providers.map((all) => all.map((value) => ({ value, label: providerName(value) })));

const audiencesOf = (OpenIDConnectProviderArn: string) =>
  iam(GetOpenIDConnectProviderCommand, { OpenIDConnectProviderArn }).map((out) => out.ClientIDList ?? []);

/** The fields that say who may assume a new role. A custom policy begins as the preset that was chosen before. */
export function TrustFields({ form }: { form: Form<Trust> }) {
  const { preset, provider } = form.values;
  return (
    <>
      <SelectField
        label="Trusted entity type"
        choices={presets}
        value={preset}
        onChange={(chosen) => form.set({ preset: chosen, custom: trustPolicy(form.values) })}
      />
      {preset === 'account' && (
        <>
          <TextField label="Account ID" {...form.bind('account')} />
          <TextField
            label="External ID"
            description="Optional: a value that the caller must present."
            {...form.bind('externalId')}
          />
        </>
      )}
      {preset === 'provider' && (
        <>
          <SelectField
            label="Provider"
            choices={providerChoices}
            value={provider}
            onChange={(chosen) => form.set({ provider: chosen, audience: '' })}
          />
          <SelectField label="Audience" choices={provider ? audiencesOf(provider) : []} {...form.bind('audience')} />
          <TextField
            label="Subject"
            description="A pattern for the sub claim. With * alone, every user of the provider can assume the role."
            {...form.bind('subject')}
          />
        </>
      )}
      {preset === 'custom' && <PolicyField label="Trust policy" kind="trust" {...form.bind('custom')} />}
    </>
  );
}

interface Statement {
  Effect?: string;
  Principal?: string | Record<string, string | string[]>;
}

/** Names the principals that the statements of an encoded trust policy allow. */
export function trustedEntities(document: string | undefined) {
  const statements: Statement[] = [JSON.parse(decode(document) || '{}').Statement ?? []].flat();
  const names = statements
    .filter((statement) => statement.Effect === 'Allow')
    .flatMap(({ Principal = '*' }) => (typeof Principal === 'string' ? Principal : Object.values(Principal).flat()))
    .map((name) => `${name}`.replace(/^arn:aws:iam::(\d+):root$/, 'account $1').replace(/^arn:.*:oidc-provider\//, ''));
  return [...new Set(names)].join(', ');
}
