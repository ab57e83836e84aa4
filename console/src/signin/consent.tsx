import Alert from '@cloudscape-design/components/alert';
import Box from '@cloudscape-design/components/box';
import Button from '@cloudscape-design/components/button';
import { useState } from 'react';
import { Call, credentials } from '../aws/call';
import { Code } from '../parts/format';
import { useSession } from '../session';
import { post } from './api';
import { Card, SubmitForm } from './card';

/** The only addresses that the page leaves for. The server checks them too before it gives a code. */
const loopback = /^http:\/\/(127\.0\.0\.1|\[::1\])(:\d{1,5})?\/oauth\/callback$/;

/** Asks whether "aws login" may act as the session. */
export function Consent() {
  const session = useSession();
  const [outcome, setOutcome] = useState<{ code?: string }>();
  const parameter = (name: string) => new URLSearchParams(location.search).get(name) ?? '';
  const [clientId, redirectUri] = [parameter('client_id'), parameter('redirect_uri')];
  const remote = clientId.endsWith('/cross-device');

  function respond(result: { code: string } | { error: string }) {
    const query = new URLSearchParams({ ...result, state: parameter('state') });
    if (!remote && loopback.test(redirectUri)) location.replace(`${redirectUri}?${query}`);
    else setOutcome('code' in result ? { code: btoa(`${query}`) } : {});
  }
  const input = { clientId, redirectUri, codeChallenge: parameter('code_challenge') };
  const consent = Call.of('aws login', () => post<{ code: string }>('consent', input, credentials()));

  if (outcome?.code) {
    return (
      <Card title="Copy this code to the AWS CLI">
        <Code name="authorization code" text={outcome.code} />
        <Alert type="warning">Do not share the code: it lets the CLI act as you. It is valid for 5 minutes.</Alert>
      </Card>
    );
  }
  if (outcome) return <Card title="The AWS CLI has no access">You can close this tab.</Card>;
  return (
    <Card title="Let the AWS CLI act as you?">
      <SubmitForm label="Allow" submit={() => consent.run().then(respond)}>
        <Box>
          A program on {remote ? 'another' : 'this'} computer asks for all permissions of <b>{session?.arn}</b>, until{' '}
          {new Date(session?.expiration ?? '').toLocaleString()} or until you sign out of the console.
        </Box>
        <Box>
          Allow this only if you have just run <Box variant="code">aws login{remote && ' --remote'}</Box> yourself.
        </Box>
      </SubmitForm>
      <Button fullWidth onClick={() => respond({ error: 'access_denied' })}>
        Deny
      </Button>
    </Card>
  );
}
