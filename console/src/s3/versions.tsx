import { DeleteObjectCommand, type HeadObjectOutput } from '@aws-sdk/client-s3';
import Badge from '@cloudscape-design/components/badge';
import { Call } from '../aws/call';
import { s3 } from '../aws/s3';
import { action } from '../parts/action';
import { bytes, time } from '../parts/format';
import { pageSize, ResourceTable } from '../parts/table';
import { rewrite } from './copy';
import { deleteObjects } from './delete';
import { type Address, count, limited, objectURL } from './keys';
import { type Entry, listVersions } from './listing';
import { addressOf } from './read';
import { download } from './share';

/** Removes delete markers until a version is current. An object that was deleted twice has two. */
function removeMarkers(marker: Entry) {
  const { Bucket, Key } = marker;
  const remove = (entry: Entry) => s3(DeleteObjectCommand, addressOf(entry));
  return Call.of(remove(marker).cli, async (signal) => {
    for (;;) {
      const [latest] = (await listVersions({ Bucket, Prefix: Key, MaxKeys: 1 }).run(limited(signal))).items;
      if (latest?.Key !== Key) throw new Error(`${Key} has no version that could be restored.`);
      if (latest.kind === 'object') return;
      await remove(latest).run(limited(signal));
    }
  });
}

export const undelete = (entries: Entry[]) =>
  action({
    label: 'Undelete',
    needs: 's3:DeleteObjectVersion',
    disabled: entries.length === 0 || !entries.every((entry) => entry.kind === 'delete marker' && entry.IsLatest),
    long: true,
    fields: () => 'The delete marker is removed, and the newest version becomes the object again.',
    calls: () => entries.map(removeMarkers),
    done: `Restored: ${count(entries.length, 'object')}.`,
  });

export const makeCurrent = (version: Address, head: HeadObjectOutput) =>
  action({
    label: 'Make current',
    needs: 's3:PutObject',
    long: true,
    fields: () =>
      'A copy of this version becomes the newest version. While versioning is enabled, all others are kept.',
    calls: (_, report) => rewrite(version, head, {}, report),
    done: 'A copy of the version is now the current version.',
    next: objectURL({ ...version, VersionId: undefined }),
  });

export function versionState({ kind, IsLatest }: Entry) {
  if (kind === 'directory') return undefined;
  if (kind === 'delete marker') return IsLatest ? <Badge color="red">Deleted</Badge> : 'Delete marker';
  return IsLatest ? <Badge color="green">Current</Badge> : 'Noncurrent';
}

/** Returns the entries if all of them have a body. */
export const onlyObjects = (entries: Entry[]) => (entries.every((entry) => entry.kind === 'object') ? entries : []);

export function Versions({ object: { Bucket, Key } }: { object: Address }) {
  // The versions of a key come before those of all longer keys that begin with it.
  const page = (_: string, token?: string) =>
    listVersions({ Bucket, Prefix: Key, MaxKeys: pageSize }, token).map(({ items, next }) => ({
      items: items.filter((entry) => entry.Key === Key),
      next: items.every((entry) => entry.Key === Key) ? next : undefined,
    }));
  return (
    <ResourceTable
      title="Versions"
      filter={false}
      rows={page}
      id={(entry) => entry.VersionId ?? ''}
      href={(entry) => (entry.kind === 'object' ? objectURL(entry) : undefined)}
      columns={{
        'Version ID': (entry) => entry.VersionId,
        State: versionState,
        Size: (entry) => bytes(entry.Size),
        'Last modified': (entry) => time(entry.LastModified),
      }}
      actions={(entries) => [download(onlyObjects(entries)), undelete(entries), deleteObjects(entries, true)]}
    />
  );
}
