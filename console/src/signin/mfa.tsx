import Modal from '@cloudscape-design/components/modal';
import type { EnrolmentProps } from '../iam/enrolment';
import type { Action } from '../parts/action';
import { lazy } from '../parts/lazy';
import { useReloadAll } from '../parts/load';
import { useNotify } from '../parts/notices';
import type { Session } from '../session';

export const Enrolment = lazy<'Enrolment', EnrolmentProps>(() => import('../iam/enrolment'), 'Enrolment');

/** Returns the name by which the actions about MFA know the user or the root of a session. */
export const ownName = ({ arn, account }: Session) => (arn.endsWith(':root') ? account : (arn.split('/').at(-1) ?? ''));

const label = 'Add MFA device';

function Dialog({ user, close }: { user: string; close: () => void }) {
  const [notify, reloadAll] = [useNotify(), useReloadAll()];
  const done = () => {
    notify('The MFA device is enabled. The next sign-in asks for its code.');
    reloadAll();
    close();
  };
  return (
    <Modal visible header={label} closeAriaLabel="Close" onDismiss={(e) => e.detail.reason !== 'overlay' && close()}>
      <Enrolment user={user} done={done} />
    </Modal>
  );
}

export const addMFADevice = (user: string): Action => ({
  label,
  needs: 'iam:EnableMFADevice',
  dialog: (close) => <Dialog user={user} close={close} />,
});
