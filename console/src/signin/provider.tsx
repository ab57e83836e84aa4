import Box from '@cloudscape-design/components/box';
import Button from '@cloudscape-design/components/button';
import RadioGroup from '@cloudscape-design/components/radio-group';
import { useEffect, useState } from 'react';
import { Failure } from '../parts/failure';
import { Loading } from '../parts/load';
import { navigate } from '../parts/url';
import { setSession } from '../session';
import { newSession, post } from './api';
import { Card, SubmitForm } from './card';

const storageKey = 'sign-in flow';

/** Leaves for the identity provider of an account. Only this tab can finish the sign-in. */
export async function goToProvider(account: string) {
  const { url, flowToken } = await post<{ url: string; flowToken: string }>('oidc/start', { account, origin });
  sessionStorage.setItem(storageKey, JSON.stringify({ flowToken, view: location.href }));
  location.assign(url);
}

interface Identity {
  roles: string[];
  identityToken: string;
  /** The URL at which the sign-in began. */
  view: string;
}

async function identify(): Promise<Identity> {
  const response = new URLSearchParams(location.search);
  const { flowToken, view } = JSON.parse(sessionStorage.getItem(storageKey) ?? '{}');
  sessionStorage.removeItem(storageKey);
  history.replaceState(null, '', location.pathname);
  if (!flowToken) throw new Error('The sign-in was not begun in this tab, or has been finished.');
  if (response.has('error')) {
    throw new Error(`The identity provider says: ${response.get('error_description') ?? response.get('error')}`);
  }
  const redirectUri = origin + location.pathname;
  const input = { flowToken, redirectUri, code: response.get('code'), state: response.get('state') };
  return { ...(await post<Identity>('oidc/roles', input)), view };
}

async function signIn({ identityToken, view }: Identity, roleArn: string | undefined) {
  setSession(await newSession('oidc', { identityToken, roleArn }));
  navigate(view, { replace: true });
}

/** The page to which the provider sends the browser back. */
export function FromProvider() {
  const [identity, setIdentity] = useState<Identity>();
  const [error, setError] = useState<Error>();
  const [chosen, setChosen] = useState('');
  useEffect(() => {
    identify()
      .then((found) => (found.roles.length === 1 ? signIn(found, found.roles[0]) : setIdentity(found)))
      .catch(setError);
  }, []);
  return (
    <Card title={identity ? 'Choose a role' : 'Sign in'}>
      {identity && (
        <SubmitForm label="Sign in" submit={() => signIn(identity, chosen)} disabled={!chosen}>
          <Box>You can assume several roles.</Box>
          <RadioGroup
            ariaLabel="Role"
            value={chosen}
            onChange={({ detail }) => setChosen(detail.value)}
            items={identity.roles.map((arn) => ({ value: arn, label: arn.split('/').at(-1), description: arn }))}
          />
        </SubmitForm>
      )}
      {error && <Failure error={error} />}
      {identity || error ? (
        <Button variant="link" fullWidth href="/">
          Start again
        </Button>
      ) : (
        <Loading />
      )}
    </Card>
  );
}
