import type { TopNavigationProps } from '@cloudscape-design/components/top-navigation';
import { Call, clientConfig } from '../aws/call';
import { aws, commandLine } from '../aws/cli';
import { type Action, action } from '../parts/action';
import { TextField } from '../parts/fields';
import { showsAllActions, toggleAllActions } from '../parts/permissions';
import { type Session, setNotice, setSession } from '../session';
import { newSession, post } from './api';
import { CodeField } from './code';
import { addMFADevice, ownName } from './mfa';
import { isConfirmed, NewPassword, noNewPassword } from './new-password';

const lastName = (arn: string) => arn.split(/[:/]/).at(-1) ?? '';

/** Returns the name of the role, or else of the user. */
const nameOf = ({ arn }: Session) => arn.match(/:assumed-role\/([^/]+)/)?.[1] ?? lastName(arn);

/** Always assumes the role as the session that has signed in, as AWS does. */
const switchRole = (base: Session) =>
  action({
    label: 'Switch role',
    initial: { account: base.account, role: '' },
    fields: (form) => (
      <>
        <TextField label="Account ID" {...form.bind('account')} />
        <TextField label="Role name" description="With its path, if it has one." {...form.bind('role')} />
      </>
    ),
    calls: (values) => {
      const [account, role] = [values.account.trim(), values.role.trim().replace(/^\//, '')];
      if (!account || !role) throw new Error('Enter the account and the role.');
      const RoleSessionName = lastName(base.arn).padEnd(2, '-');
      const input = { RoleArn: `arn:aws:iam::${account}:role/${role}`, RoleSessionName };
      return Call.of(commandLine('sts', 'AssumeRole', input), async (abortSignal) => {
        const { AssumeRoleCommand, STSClient } = await import('@aws-sdk/client-sts');
        const { accessKeyId, secretAccessKey, sessionToken } = base;
        const sts = new STSClient({ ...clientConfig(), credentials: { accessKeyId, secretAccessKey, sessionToken } });
        const { Credentials: keys, AssumedRoleUser } = await sts.send(new AssumeRoleCommand(input), { abortSignal });
        setSession({
          accessKeyId: keys?.AccessKeyId ?? '',
          secretAccessKey: keys?.SecretAccessKey ?? '',
          sessionToken: keys?.SessionToken,
          expiration: keys?.Expiration?.toISOString(),
          arn: AssumedRoleUser?.Arn ?? '',
          account,
          base,
        });
      });
    },
    done: 'The role is switched.',
  });

/** The change revokes the sessions of the old password, so it signs in again in the same request. */
const changePassword = ({ account, arn }: Session) =>
  action({
    label: 'Change password',
    initial: { password: '', tokenCode: '', ...noNewPassword },
    fields: (form) => (
      <>
        <TextField label="Old password" type="password" autoComplete="current-password" {...form.bind('password')} />
        <NewPassword form={form} />
        <CodeField label="MFA code" description="Only if you have an MFA device." {...form.bind('tokenCode')} />
      </>
    ),
    calls: (values) => {
      const { password, newPassword, tokenCode } = values;
      if (!password || !isConfirmed(values)) throw new Error('Enter the old password, and the new one twice.');
      return Call.of(`${aws} iam change-password --old-password OLD --new-password NEW`, async () => {
        setSession(
          await newSession('password', { account, userName: lastName(arn), password, newPassword, tokenCode }),
        );
        setNotice('Your password is changed.');
      });
    },
    done: 'Your password is changed.',
  });

/** The browser forgets the keys even if the server cannot be told. */
export function signOut(base: Session) {
  setSession();
  post('sign-out', {}, base).catch((error) => {
    if (/^(UnrecognizedClient|ExpiredToken)/.test(error.name)) return;
    const end = new Date(base.expiration ?? '').toLocaleString();
    setNotice(`You are signed out in this browser, but the server could not revoke the session. It expires at ${end}.`);
  });
}

/** Returns the menu that says who is signed in. */
export function accountMenu(session: Session, open: (action: Action) => void): TopNavigationProps.Utility {
  const base = session.base ?? session;
  const choices: Record<string, () => void> = {};
  if (!base.arn.endsWith(':root')) choices['Switch role'] = () => open(switchRole(base));
  if (session.base) choices[`Switch back to ${nameOf(base)}`] = () => setSession(base);
  if (session.arn.includes(':user/')) choices['Change password'] = () => open(changePassword(session));
  if (!session.arn.includes(':assumed-role/')) choices['Add MFA device'] = () => open(addMFADevice(ownName(session)));
  if (!session.arn.endsWith(':root')) {
    choices[showsAllActions() ? 'Hide denied actions' : 'Show all actions'] = toggleAllActions;
  }
  choices['Sign out'] = () => signOut(base);
  const text = `${nameOf(session)} @ ${session.account}`;
  return {
    type: 'menu-dropdown',
    iconName: session.base ? 'group-active' : 'user-profile',
    text,
    ariaLabel: text,
    description: session.arn,
    items: Object.keys(choices).map((choice) => ({ id: choice, text: choice })),
    onItemClick: ({ detail }) => choices[detail.id]?.(),
  };
}
