import Box from '@cloudscape-design/components/box';
import Button from '@cloudscape-design/components/button';
import { useEffect, useState } from 'react';
import { navigate } from '../parts/url';
import { setSession, useSession } from '../session';
import { newSession } from './api';
import { Card } from './card';
import { SignInForm } from './code';

async function signIn(input: object) {
  setSession(await newSession('link', input));
  navigate('/', { replace: true });
}

/**
 * Signs in by the token in the fragment. It always asks first, because any page can open a link of its owner's account.
 * A token begins with its account, and the server takes it for no other.
 */
export function ByLink() {
  const [token, setToken] = useState('');
  const session = useSession();
  useEffect(() => {
    const take = () => {
      const given = location.hash.slice(1);
      history.replaceState(null, '', location.pathname);
      if (/^\d{12}/.test(given)) setToken(given);
      else navigate('/', { replace: true });
    };
    take();
    addEventListener('hashchange', take); // a new link in the same tab
    return () => removeEventListener('hashchange', take);
  }, []);
  if (!token) return null;
  return (
    <Card title="Sign in with a link">
      <SignInForm key={token} label="Sign in with the link" submit={(code) => signIn({ token, ...code })}>
        {session && <Box>You are signed in as {session.arn}.</Box>}
        <Box>
          The link signs you in to the account <b>{token.slice(0, 12)}</b>, as whoever has made the link. Continue only
          if you have asked for it: the owner of that account sees all that you store there.
        </Box>
      </SignInForm>
      <Box color="text-body-secondary">
        A link works once. <Box variant="code">aureole sign-in</Box> prints a new link.
      </Box>
      <Button variant="link" fullWidth href="/">
        {session ? 'Stay signed in' : 'Sign in another way'}
      </Button>
    </Card>
  );
}
