import Box from '@cloudscape-design/components/box';
import Button from '@cloudscape-design/components/button';
import { useEffect, useState } from 'react';
import { Failure } from '../parts/failure';
import { Loading } from '../parts/load';
import { navigate } from '../parts/url';
import { getSession, setSession } from '../session';
import { newSession } from './api';
import { Card, SubmitForm } from './card';

async function signIn(token: string) {
  setSession(await newSession('link', { token }));
  navigate('/', { replace: true });
}

/** Signs in by the token in the fragment. A link from somebody else must not replace a session unnoticed. */
export function ByLink() {
  const [state, setState] = useState<{ token?: string; error?: Error }>({});
  useEffect(() => {
    const take = () => {
      const token = location.hash.slice(1);
      history.replaceState(null, '', location.pathname);
      if (!token) return navigate('/', { replace: true });
      if (getSession()) return setState({ token });
      setState({});
      signIn(token).catch((error) => setState({ error }));
    };
    take();
    addEventListener('hashchange', take); // a new link in the same tab
    return () => removeEventListener('hashchange', take);
  }, []);
  const { token, error } = state;
  return (
    <Card title="Sign in with a link">
      {token && (
        <SubmitForm label="Sign in with the link" submit={() => signIn(token)}>
          <Box>You are signed in as {getSession()?.arn}. The link signs you in as whoever has made it.</Box>
        </SubmitForm>
      )}
      {error && <Failure error={error} />}
      {error && (
        <Box>
          <Box variant="code">aureole sign-in</Box> prints a new link.
        </Box>
      )}
      {token || error ? (
        <Button variant="link" fullWidth href="/">
          {token ? 'Stay signed in' : 'Sign in another way'}
        </Button>
      ) : (
        <Loading />
      )}
    </Card>
  );
}
