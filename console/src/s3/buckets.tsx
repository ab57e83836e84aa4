import {
  type BucketLocationConstraint,
  CreateBucketCommand,
  DeleteBucketCommand,
  GetBucketLocationCommand,
  PutBucketVersioningCommand,
} from '@aws-sdk/client-s3';
import { useEffect } from 'react';
import { useAccess } from '../access';
import type { Call } from '../aws/call';
import { s3 } from '../aws/s3';
import { action, useOpen } from '../parts/action';
import { CheckField, TextField } from '../parts/fields';
import { time } from '../parts/format';
import { ResourceTable } from '../parts/table';
import { useParameter } from '../parts/url';
import { settings } from '../settings';
import { createBackupBucket } from './backup-bucket';
import { emptyBucket } from './delete';
import { bucketURL } from './keys';
import { visibleBuckets } from './listing';
import { bucketTable, type OwnBucket } from './own-buckets';

export const createBucket = action({
  label: 'Create bucket',
  needs: 's3:CreateBucket',
  primary: true,
  initial: { Bucket: '', versioning: false, lock: false },
  fields: (form) => (
    <>
      <TextField
        label="Name"
        description="3 to 63 lowercase letters, digits, dots and hyphens. No other account may have the name."
        {...form.bind('Bucket')}
      />
      <CheckField
        label="Versioning"
        description="Keeps objects that are replaced or deleted, so that they can be restored."
        value={form.values.versioning}
        onChange={(versioning) => form.set({ versioning, lock: versioning && form.values.lock })}
      />
      <CheckField
        label="Object Lock"
        description="Lets you protect versions from deletion. It needs versioning, and cannot be turned off."
        value={form.values.lock}
        onChange={(lock) => form.set({ lock, versioning: lock || form.values.versioning })}
      />
    </>
  ),
  calls: ({ Bucket, versioning, lock }): Call<unknown>[] => {
    if (!Bucket) throw new Error('Enter a name.');
    const LocationConstraint = settings.region as BucketLocationConstraint;
    const create = s3(CreateBucketCommand, {
      Bucket,
      CreateBucketConfiguration: settings.region === 'us-east-1' ? undefined : { LocationConstraint },
      ObjectLockEnabledForBucket: lock || undefined,
    });
    const enable = s3(PutBucketVersioningCommand, { Bucket, VersioningConfiguration: { Status: 'Enabled' } });
    return versioning && !lock ? [create, enable] : [create];
  },
  done: (_, { Bucket }) => `The bucket ${Bucket} is created.`,
  next: (_, { Bucket }) => bucketURL(Bucket),
});

export const deleteBuckets = (names: string[]) =>
  action({
    label: 'Delete bucket',
    needs: 's3:DeleteBucket',
    disabled: names.length === 0,
    destroys: names.map((name) => `bucket ${name}`),
    fields: () => 'Only an empty bucket can be deleted. Afterwards, any account may take its name.',
    calls: () => names.map((Bucket) => s3(DeleteBucketCommand, { Bucket })),
    done: `Deleted: ${names.join(', ')}.`,
    next: '/s3/buckets',
  });

const openBucket = action({
  label: 'Open by name',
  initial: { path: '' },
  fields: (form) => (
    <TextField
      label="Name"
      description="A bucket of another account, or BUCKET/DIRECTORY if you may list only that directory."
      {...form.bind('path')}
    />
  ),
  calls: ({ path }) => {
    const [Bucket] = path.split('/');
    if (!Bucket) throw new Error('Enter the name of a bucket.');
    return s3(GetBucketLocationCommand, { Bucket }).optional('AccessDenied');
  },
  done: '',
  next: (_, { path }) => {
    const [bucket = '', ...directories] = path.replace(/\/?$/, '/').split('/');
    return bucketURL(bucket, { prefix: directories.join('/') });
  },
});

/** The list of buckets. With `?dialog=create`, the dialog "Create bucket" opens once: not again after "Back". */
export function Buckets() {
  const [dialog, setDialog] = useParameter('dialog');
  const open = useOpen();
  const listsAll = useAccess()?.('s3:ListAllMyBuckets') ?? true;
  useEffect(() => {
    if (dialog !== 'create') return;
    setDialog('');
    open(createBucket);
  }, [dialog, setDialog, open]);
  return (
    <ResourceTable
      page
      title="Buckets"
      filter="Find by prefix"
      description={
        listsAll ? 'Objects and sizes include old versions.' : 'The buckets of this account that you may list.'
      }
      {...bucketTable}
      rows={visibleBuckets}
      columns={{ ...bucketTable.columns, ...(listsAll && { Created: (bucket: OwnBucket) => time(bucket.created) }) }}
      empty={
        listsAll
          ? 'There are no buckets yet. A bucket holds objects: files with names and metadata.'
          : 'If you were given a directory, or a bucket of another account, choose "Open by name".'
      }
      actions={(buckets) => [
        emptyBucket(buckets.length === 1 ? buckets[0]?.name : undefined),
        deleteBuckets(buckets.map((bucket) => bucket.name)),
        { ...openBucket, primary: !listsAll },
        createBackupBucket,
        { ...createBucket, primary: listsAll },
      ]}
    />
  );
}
