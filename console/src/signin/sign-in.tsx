import Box from '@cloudscape-design/components/box';
import Button from '@cloudscape-design/components/button';
import Tabs from '@cloudscape-design/components/tabs';
import { useState } from 'react';
import { type Binding, TextField, useForm } from '../parts/fields';
import { setSession } from '../session';
import { newSession } from './api';
import { Card, SubmitForm } from './card';
import { SignInForm } from './code';
import { isConfirmed, NewPassword, noNewPassword } from './new-password';
import { goToProvider } from './provider';

/** Like useState, for a choice that is no secret and is offered again at the next sign-in. */
function useRemembered(key: string, given?: string | null): Binding<string> {
  const [value, setValue] = useState(given ?? localStorage.getItem(key) ?? '');
  const onChange = (text: string) => {
    localStorage.setItem(key, text);
    setValue(text);
  };
  return { value, onChange };
}

interface Password {
  account: string;
  userName: string;
  password: string;
}

function ByPassword({ account, mustChange }: { account: Binding<string>; mustChange: (old: Password) => void }) {
  const form = useForm({ userName: '', password: '' });
  const input = { ...form.values, account: account.value.trim(), userName: form.values.userName.trim() };
  const submit = (code: object) =>
    newSession('password', { ...input, ...code }).then(setSession, (error) =>
      error.name === 'PasswordChangeRequired' ? mustChange(input) : Promise.reject(error),
    );
  return (
    <SignInForm label="Sign in" submit={submit} disabled={Object.values(input).includes('')}>
      <TextField label="Account ID or alias" {...account} />
      <TextField label="IAM user name" autoComplete="username" {...form.bind('userName')} />
      <TextField label="Password" type="password" autoComplete="current-password" {...form.bind('password')} />
    </SignInForm>
  );
}

function ChangePassword({ old, cancel }: { old: Password; cancel: () => void }) {
  const form = useForm(noNewPassword);
  const submit = (code: object) =>
    newSession('password', { ...old, ...code, newPassword: form.values.newPassword }).then(setSession);
  return (
    <Card title="Choose a new password">
      <SignInForm label="Change the password and sign in" submit={submit} disabled={!isConfirmed(form.values)}>
        <Box>The password of {old.userName} has expired, or was meant for one sign-in only.</Box>
        <NewPassword form={form} />
      </SignInForm>
      <Button variant="link" fullWidth onClick={cancel}>
        Cancel
      </Button>
    </Card>
  );
}

function ByAccessKey() {
  const form = useForm({ id: '', secret: '' });
  const keys = { accessKeyId: form.values.id.trim(), secretAccessKey: form.values.secret.trim() };
  const submit = (code: object) =>
    newSession('access-key', code, keys).then(setSession, (error) => {
      const wrong = error.name === 'UnrecognizedClientException' || /does not match/.test(error.message);
      throw wrong ? Object.assign(error, { message: 'The access key is wrong, inactive or deleted.' }) : error;
    });
  return (
    <SignInForm label="Sign in" submit={submit} disabled={Object.values(keys).includes('')}>
      <TextField label="Access key ID" {...form.bind('id')} />
      <TextField
        label="Secret access key"
        description="The secret signs one request. It is neither sent nor stored."
        type="password"
        {...form.bind('secret')}
      />
    </SignInForm>
  );
}

function ByProvider({ account }: { account: Binding<string> }) {
  const name = account.value.trim();
  return (
    <SubmitForm label="Go to the identity provider" submit={() => goToProvider(name)} disabled={!name}>
      <TextField label="Account ID or alias" {...account} />
    </SubmitForm>
  );
}

/** Stands in for any view until there is a session. The URL stays, so that view follows. */
export function SignIn() {
  const account = useRemembered('sign-in account', new URLSearchParams(location.search).get('account'));
  const way = useRemembered('sign-in way');
  const [old, setOld] = useState<Password>();
  if (old) return <ChangePassword old={old} cancel={() => setOld(undefined)} />;
  return (
    <Card title="Sign in">
      <Tabs
        ariaLabel="Sign-in methods"
        i18nStrings={{ scrollLeftAriaLabel: 'Scroll left', scrollRightAriaLabel: 'Scroll right' }}
        activeTabId={way.value || 'password'}
        onChange={({ detail }) => way.onChange(detail.activeTabId)}
        tabs={[
          { id: 'password', label: 'IAM user', content: <ByPassword account={account} mustChange={setOld} /> },
          { id: 'access-key', label: 'Access key', content: <ByAccessKey /> },
          { id: 'provider', label: 'SSO', content: <ByProvider account={account} /> },
        ]}
      />
      <Box color="text-body-secondary">
        On the server, <Box variant="code">aureole sign-in</Box> prints a link that signs in as root.
      </Box>
    </Card>
  );
}
