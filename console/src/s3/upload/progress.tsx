import Button from '@cloudscape-design/components/button';
import Flashbar from '@cloudscape-design/components/flashbar';
import ProgressBar from '@cloudscape-design/components/progress-bar';
import SpaceBetween from '@cloudscape-design/components/space-between';
import StatusIndicator from '@cloudscape-design/components/status-indicator';
import { useEffect, useEffectEvent, useRef } from 'react';
import { usePathname } from 'wouter/use-browser-location';
import { showBackgroundWork } from '../../parts/background';
import { Failure } from '../../parts/failure';
import { bytes, State } from '../../parts/format';
import { useReloadAll } from '../../parts/load';
import { Page } from '../../parts/page';
import { ResourceTable } from '../../parts/table';
import { count, objectURL, s3URI } from '../keys';
import { clearFinished, useUploads } from './queue';
import type { Upload } from './upload';

const sum = (uploads: Upload[], f: (upload: Upload) => number) => uploads.reduce((total, u) => total + f(u), 0);

const having = (uploads: Upload[], ...statuses: Upload['status'][]) =>
  uploads.filter((u) => statuses.includes(u.status));

/** Returns a sentence such as "Uploads: 3 completed, 1 failed." */
function outcome(uploads: Upload[]) {
  const counts = (['Completed', 'Skipped', 'Failed', 'Canceled'] as const).flatMap((status) => {
    const { length } = having(uploads, status);
    return length > 0 ? `${length.toLocaleString('en')} ${status.toLowerCase()}` : [];
  });
  return `Uploads: ${counts.join(', ')}.`;
}

/** Sums up the uploads above every page. */
export function UploadBanner() {
  const uploads = useUploads();
  const left = uploads.filter((upload) => upload.active).length;
  const reloadAll = useEffectEvent(useReloadAll());
  const idle = left === 0;
  useEffect(() => {
    if (idle) reloadAll();
  }, [idle]);
  // The outcome goes when the user moves on, unless an upload has failed.
  const path = usePathname();
  const lastPath = useRef(path);
  const settled = idle && having(uploads, 'Failed').length === 0;
  useEffect(() => {
    if (settled && path !== lastPath.current && path !== '/s3/uploads') showBackgroundWork(undefined);
    lastPath.current = path;
  }, [path, settled]);
  if (uploads.length === 0) return null;

  const counted = having(uploads, 'Waiting', 'Uploading', 'Completed');
  const [sent, size] = [sum(counted, (u) => u.sent), sum(counted, (u) => u.file.size)];
  const progress = (
    <ProgressBar
      variant="flash"
      label={`Uploading ${count(left, 'file')}`}
      additionalInfo={`${bytes(sent)} of ${bytes(size)}. Keep this tab open; you may use other pages in it.`}
      value={(100 * sent) / (size || 1)}
    />
  );
  const ended = having(uploads, 'Failed').length > 0 ? 'error' : counted.length > 0 ? 'success' : 'info';
  return (
    <Flashbar
      items={[
        {
          type: idle ? ended : 'in-progress',
          ariaRole: idle ? 'status' : undefined,
          content: idle ? outcome(uploads) : progress,
          action: <Button href="/s3/uploads">Show uploads</Button>,
          dismissible: idle,
          dismissLabel: 'Dismiss',
          onDismiss: () => {
            clearFinished();
            showBackgroundWork(undefined);
          },
        },
      ]}
    />
  );
}

function status(upload: Upload) {
  if (upload.error)
    return (
      <div style={{ whiteSpace: 'normal', minWidth: 280 }}>
        <Failure error={upload.error} />
      </div>
    );
  if (upload.status === 'Skipped') return <StatusIndicator type="info">Skipped: the object exists</StatusIndicator>;
  return <State value={upload.status} />;
}

function retry(upload: Upload) {
  upload.start();
  showBackgroundWork(<UploadBanner />);
}

/** Buttons for those of the uploads that can be retried or canceled. */
function Controls({ uploads, suffix = '' }: { uploads: Upload[]; suffix?: string }) {
  const buttons = [
    ['Retry', having(uploads, 'Failed', 'Canceled'), retry],
    ['Cancel', having(uploads, 'Waiting', 'Uploading', 'Failed'), (upload: Upload) => void upload.cancel()],
  ] as const;
  return (
    <SpaceBetween direction="horizontal" size="s">
      {buttons
        .filter(([, some]) => some.length > 0)
        .map(([label, some, act]) => (
          <Button key={label} variant={suffix ? 'normal' : 'inline-link'} onClick={() => some.forEach(act)}>
            {label + suffix}
          </Button>
        ))}
    </SpaceBetween>
  );
}

export function Uploads() {
  const uploads = useUploads();
  const name = ({ target }: Upload) => s3URI(target.Bucket, target.Key);
  const urgent = ['Failed', 'Uploading', 'Canceling', 'Waiting', 'Canceled', 'Skipped', 'Completed'] as const;
  return (
    <Page title="Uploads" description="The uploads of this browser tab. A retry keeps the parts that have arrived.">
      {uploads.length > 1 && <Controls uploads={uploads.filter((u) => u.status !== 'Canceled')} suffix=" all" />}
      <ResourceTable
        title="Files"
        rows={urgent.flatMap((s) => having(uploads, s))}
        id={name}
        href={(upload) => (upload.status === 'Completed' ? objectURL(upload.target) : undefined)}
        columns={{
          Object: name,
          Status: status,
          Sent: (upload) => `${bytes(upload.sent)} of ${bytes(upload.file.size)}`,
          Retries: (upload) => upload.retries,
          Actions: (upload) => <Controls uploads={[upload]} />,
        }}
        empty='Nothing is being uploaded. Open a bucket, and choose "Upload" or drop files on its objects.'
      />
    </Page>
  );
}
