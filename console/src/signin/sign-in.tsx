import Box from '@cloudscape-design/components/box';
import Button from '@cloudscape-design/components/button';
import { useState } from 'react';
import { clientConfig } from '../aws/call';
import { Failure } from '../parts/failure';
import { TextField, useForm } from '../parts/fields';
import { Stack } from '../parts/page';
import { sessionExpired, setSession } from '../session';

export function SignIn() {
  const form = useForm({ accessKeyId: '', secretAccessKey: '' });
  const [error, setError] = useState<Error>();
  async function signIn() {
    const { GetCallerIdentityCommand, GetSessionTokenCommand, STSClient } = await import('@aws-sdk/client-sts');
    const sts = new STSClient({ ...clientConfig(), credentials: { ...form.values } });
    const { Account = '', Arn = '' } = await sts.send(new GetCallerIdentityCommand());
    const { Credentials: keys } = await sts.send(new GetSessionTokenCommand());
    const { AccessKeyId = '', SecretAccessKey = '', SessionToken: sessionToken } = keys ?? {};
    setSession({
      accessKeyId: AccessKeyId,
      secretAccessKey: SecretAccessKey,
      sessionToken,
      account: Account,
      arn: Arn,
    });
  }
  return (
    <main style={{ maxWidth: 420, margin: '10vh auto', padding: 16 }}>
      <Stack>
        <Box variant="h1">Sign in</Box>
        {sessionExpired() && 'Your session has ended. Sign in again.'}
        <TextField label="Access key ID" {...form.bind('accessKeyId')} />
        <TextField label="Secret access key" type="password" {...form.bind('secretAccessKey')} />
        {error && <Failure error={error} />}
        <Button variant="primary" onClick={() => signIn().catch(setError)}>
          Sign in
        </Button>
      </Stack>
    </main>
  );
}
