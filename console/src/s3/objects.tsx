import { PutObjectCommand } from '@aws-sdk/client-s3';
import Icon from '@cloudscape-design/components/icon';
import Toggle from '@cloudscape-design/components/toggle';
import { s3 } from '../aws/s3';
import { action, useOpen } from '../parts/action';
import { TextField } from '../parts/fields';
import { bytes, time } from '../parts/format';
import { pageSize, ResourceTable } from '../parts/table';
import { useParameter } from '../parts/url';
import { copyObjects } from './copy';
import { deleteObjects } from './delete';
import { bucketURL, objectURL } from './keys';
import { type Entry, listObjects, listVersions } from './listing';
import { Path } from './path';
import { restoreToTime } from './restore-to-time';
import { download, share } from './share';
import { uploadFiles } from './upload/dialog';
import { DropTarget } from './upload/files';
import { onlyObjects, undelete, versionState } from './versions';

const createDirectory = (Bucket: string, prefix: string) =>
  action({
    label: 'Create directory',
    needs: 's3:PutObject',
    initial: { name: '' },
    fields: (form) => (
      <TextField
        label="Name"
        description='A directory is an empty object whose key ends with "/".'
        {...form.bind('name')}
      />
    ),
    calls: ({ name }) => {
      if (!name) throw new Error('Enter a name.');
      const input = { Bucket, Key: `${prefix}${name.replace(/\/$/, '')}/`, IfNoneMatch: '*' };
      // Without a body, the SDK warns of a stream of unknown length.
      return s3(PutObjectCommand, { ...input, Body: '' }).shownAs(s3(PutObjectCommand, input).cli);
    },
    done: (_, { name }) => `The directory ${name} is created.`,
  });

function Name({ entry, prefix }: { entry: Entry; prefix: string }) {
  return (
    <span style={{ whiteSpace: 'pre' }}>
      <span style={{ marginRight: 6 }}>
        <Icon name={entry.kind === 'directory' ? 'folder' : 'file'} />
      </span>
      {entry.Key.slice(prefix.length) || '(this directory)'}
    </span>
  );
}

/** Browses a bucket by prefix. Each page is one request, so the size of the bucket does not matter. */
export function Objects({ bucket: Bucket }: { bucket: string }) {
  const [prefix] = useParameter('prefix');
  const [versions, setVersions] = useParameter('versions');
  const open = useOpen();

  const list = versions ? listVersions : listObjects;
  const isMarkerOfDirectory = (entry: Entry) => !versions && entry.Key === prefix && entry.Size === 0;
  const page = (text: string, token?: string) =>
    list({ Bucket, Prefix: prefix + text, Delimiter: '/', MaxKeys: pageSize }, token).map(({ items, next }) => ({
      items: items.filter((entry) => !isMarkerOfDirectory(entry)),
      next,
    }));
  const href = (entry: Entry) => {
    if (entry.kind === 'directory') return bucketURL(Bucket, { prefix: entry.Key, versions });
    return entry.kind === 'object' ? objectURL(entry) : bucketURL(Bucket, { key: entry.Key, tab: 'versions' });
  };
  const actions = (entries: Entry[]) => [
    download(onlyObjects(entries)),
    ...(versions
      ? [undelete(entries), restoreToTime(Bucket, prefix)]
      : [share(entries.length === 1 ? onlyObjects(entries)[0] : undefined)]),
    copyObjects(entries, prefix),
    deleteObjects(entries, !!versions),
    createDirectory(Bucket, prefix),
    uploadFiles(Bucket, prefix),
  ];
  return (
    <DropTarget onFiles={(files) => open(uploadFiles(Bucket, prefix, files))}>
      <div style={{ display: 'flex', flexWrap: 'wrap', alignItems: 'center', gap: 8, marginBottom: 12 }}>
        <div style={{ flex: '1 1 240px', minWidth: 0 }}>
          <Path bucket={Bucket} path={prefix} />
        </div>
        <Toggle checked={!!versions} onChange={({ detail }) => setVersions(detail.checked ? 'shown' : '')}>
          Show versions
        </Toggle>
      </div>
      <ResourceTable
        key={`${versions} ${prefix}`}
        title="Objects"
        filter="Find by prefix"
        rows={page}
        id={({ Key, VersionId }) => (VersionId ? `${Key} ${VersionId}` : Key)}
        href={href}
        columns={{
          Name: (entry) => <Name entry={entry} prefix={prefix} />,
          ...(versions && { State: versionState, 'Version ID': (entry: Entry) => entry.VersionId }),
          Size: (entry) => bytes(entry.Size),
          'Last modified': (entry) => time(entry.LastModified),
          'Storage class': (entry) => entry.StorageClass,
        }}
        empty='There are no objects here. Drop files and directories on this table, or choose "Upload".'
        actions={actions}
      />
    </DropTarget>
  );
}
