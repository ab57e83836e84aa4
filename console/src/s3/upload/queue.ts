import { useSyncExternalStore } from 'react';
import { getSession } from '../../session';
import { newPool, Upload } from './upload';

/** The most files that the list of uploads holds. */
export const maxFiles = 100_000;

const listeners = new Set<() => void>();
let uploads: Upload[] = [];
let due = false;

/** Renders the progress, at most five times in a second. */
function changed() {
  if (due) return;
  due = true;
  setTimeout(() => {
    due = false;
    uploads = [...uploads];
    for (const listener of listeners) listener();
  }, 200);
}

const pool = newPool(changed);

addEventListener('beforeunload', (event) => {
  if (uploads.some((upload) => upload.active)) event.preventDefault();
});

/** Begins to upload files by their keys. */
export function enqueue(Bucket: string, files: [key: string, file: File][], replace: boolean) {
  if (uploads.length + files.length > maxFiles || !uploads.some((upload) => upload.active)) clearFinished();
  if (uploads.length + files.length > maxFiles) throw new Error('Too many uploads are waiting. Try again later.');
  const added = files.map(([Key, file]) => new Upload(pool, file, { Bucket, Key }, replace));
  // A new upload of a key takes the place of an older one, which could otherwise finish later.
  const keys = new Set(files.map(([key]) => key));
  const superseded = ({ target, owner }: Upload) =>
    owner === getSession()?.arn && target.Bucket === Bucket && keys.has(target.Key);
  for (const upload of uploads.filter(superseded)) void upload.cancel();
  uploads = [...uploads.filter((upload) => !superseded(upload)), ...added];
  for (const upload of added) upload.start();
}

/** Removes the uploads that need no more attention from the list. */
export function clearFinished() {
  uploads = uploads.filter((upload) => upload.active || upload.status === 'Failed');
  changed();
}

function subscribe(listener: () => void) {
  listeners.add(listener);
  return () => listeners.delete(listener);
}

/** Returns the uploads that the signed-in user has begun in this tab of the browser. */
export const useUploads = () =>
  useSyncExternalStore(subscribe, () => uploads).filter((upload) => upload.owner === getSession()?.arn);
