import Box from '@cloudscape-design/components/box';
import Button from '@cloudscape-design/components/button';
import { getSession, setNotice } from '../session';
import { signOut } from './account-menu';
import { Card } from './card';
import { Enrolment, ownName } from './mfa';

/** Stands in for any view while the operator demands MFA and the user has no device. */
export function MustEnrol() {
  const session = getSession();
  if (!session) return null;
  const done = () => {
    signOut(session);
    setNotice('Your MFA device is enabled. Sign in again, with the next code that your app shows.');
  };
  return (
    <Card title="Add an MFA device">
      <Box>The operator of this server requires multi-factor authentication (MFA).</Box>
      <Enrolment user={ownName(session)} done={done} />
      <Button variant="link" fullWidth onClick={() => signOut(session)}>
        Sign out
      </Button>
    </Card>
  );
}
