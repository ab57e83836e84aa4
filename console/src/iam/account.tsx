import {
  CreateAccountAliasCommand,
  DeleteAccountAliasCommand,
  DeleteAccountPasswordPolicyCommand,
  GetAccountPasswordPolicyCommand,
  ListAccountAliasesCommand,
  type PasswordPolicy,
  UpdateAccountPasswordPolicyCommand,
} from '@aws-sdk/client-iam';
import { iam } from '../aws/iam';
import { action } from '../parts/action';
import { CheckField, TextField } from '../parts/fields';
import { yesNo } from '../parts/format';
import { Load, useCall } from '../parts/load';
import { Page, Panel, Properties } from '../parts/page';
import { getSession } from '../session';
import { MFADevices } from './mfa';

const accountAlias = iam(ListAccountAliasesCommand, {}).map((out) => out.AccountAliases?.[0]);

const passwordPolicy = iam(GetAccountPasswordPolicyCommand, {})
  .optional('NoSuchEntityException')
  .map((out) => out?.PasswordPolicy);

const setAlias = (AccountAlias = '') =>
  action({
    label: 'Set alias',
    needs: 'iam:CreateAccountAlias',
    initial: { AccountAlias },
    fields: (form) => (
      <TextField label="Alias" description="Lowercase letters, digits and hyphens." {...form.bind('AccountAlias')} />
    ),
    calls: (values) => iam(CreateAccountAliasCommand, values),
    done: 'The alias is set.',
  });

const deleteAlias = (AccountAlias: string | undefined) =>
  action({
    label: 'Delete alias',
    needs: 'iam:DeleteAccountAlias',
    disabled: !AccountAlias,
    destroys: [`account alias ${AccountAlias}`],
    calls: () => iam(DeleteAccountAliasCommand, { AccountAlias }),
    done: 'The alias is deleted.',
  });

/** The members of a password policy, with their labels. */
const numbers = [
  ['MinimumPasswordLength', 'Minimum length'],
  ['MaxPasswordAge', 'Password expiration (days)'],
  ['PasswordReusePrevention', 'Number of passwords to remember'],
] as const;

const flags = [
  ['RequireUppercaseCharacters', 'Requires an uppercase letter'],
  ['RequireLowercaseCharacters', 'Requires a lowercase letter'],
  ['RequireNumbers', 'Requires a digit'],
  ['RequireSymbols', 'Requires a symbol'],
  ['AllowUsersToChangePassword', 'All users may change their own password'],
  ['HardExpiry', 'Only an administrator can replace an expired password'],
] as const;

const editPasswordPolicy = ({ ExpirePasswords: _, ...initial }: PasswordPolicy = { MinimumPasswordLength: 8 }) =>
  action({
    label: 'Edit password policy',
    needs: 'iam:UpdateAccountPasswordPolicy',
    initial,
    fields: ({ values, set }) => (
      <>
        {numbers.map(([name, label]) => (
          <TextField
            key={name}
            label={label}
            type="number"
            value={`${values[name] ?? ''}`}
            onChange={(text) => set({ [name]: text ? Number(text) : undefined })}
          />
        ))}
        <div>
          {flags.map(([name, label]) => (
            <CheckField key={name} label={label} value={!!values[name]} onChange={(on) => set({ [name]: on })} />
          ))}
        </div>
      </>
    ),
    calls: (values) => iam(UpdateAccountPasswordPolicyCommand, values),
    done: 'The password policy is saved.',
  });

const deletePasswordPolicy = (policy: PasswordPolicy | undefined) =>
  action({
    label: 'Use the default',
    needs: 'iam:DeleteAccountPasswordPolicy',
    disabled: !policy,
    destroys: ['password policy of the account'],
    calls: () => iam(DeleteAccountPasswordPolicyCommand, {}),
    done: 'The default password policy applies.',
  });

function Rules({ policy }: { policy: PasswordPolicy | undefined }) {
  if (!policy) {
    return 'The default applies: at least 8 characters, with three of uppercase letters, lowercase letters, digits and symbols.';
  }
  const rules = [
    ...numbers.map(([name, label]) => [label, policy[name]]),
    ...flags.map(([name, label]) => [label, yesNo(policy[name])]),
  ];
  return <Properties of={Object.fromEntries(rules)} />;
}

export function Account() {
  const [alias, policy] = [useCall(accountAlias), useCall(passwordPolicy)];
  const session = getSession();
  return (
    <Page title="Account settings">
      <Panel
        title="Account"
        description="Users can sign in with the alias instead of the account ID."
        actions={alias.loading ? [] : [deleteAlias(alias.data), setAlias(alias.data)]}
      >
        <Load call={accountAlias}>{(Alias) => <Properties of={{ 'Account ID': session?.account, Alias }} />}</Load>
      </Panel>
      <Panel
        title="Password policy"
        description="The rules for the passwords of users."
        actions={policy.loading ? [] : [deletePasswordPolicy(policy.data), editPasswordPolicy(policy.data)]}
      >
        <Load call={passwordPolicy}>{(current) => <Rules policy={current} />}</Load>
      </Panel>
      {session?.arn.endsWith(':root') && <MFADevices user={session.account} title="Root user MFA devices" />}
    </Page>
  );
}
