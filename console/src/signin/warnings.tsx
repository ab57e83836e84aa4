import Alert from '@cloudscape-design/components/alert';
import { setNotice, useNotice } from '../session';

/** Says that the connection is not private, and why the last session has ended. */
export function Warnings() {
  const notice = useNotice();
  if (isSecureContext && !notice) return null;
  return (
    <div role="note" style={{ display: 'grid', gap: 8 }}>
      {!isSecureContext && (
        <Alert type="warning" header="This connection is not encrypted">
          Others on the network can read passwords, keys and data. Ask the operator to turn TLS on.
        </Alert>
      )}
      {notice && (
        <Alert dismissible i18nStrings={{ dismissAriaLabel: 'Dismiss' }} onDismiss={() => setNotice('')}>
          {notice}
        </Alert>
      )}
    </div>
  );
}
