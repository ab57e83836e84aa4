import {
  GetObjectTaggingCommand,
  type HeadObjectOutput,
  PutObjectTaggingCommand,
  RestoreObjectCommand,
} from '@aws-sdk/client-s3';
import { s3 } from '../aws/s3';
import { action } from '../parts/action';
import { Failure } from '../parts/failure';
import { TextField } from '../parts/fields';
import { bytes, Code, time } from '../parts/format';
import { Loading, useCall } from '../parts/load';
import { Page, PageTabs, Panel, Properties, Stack } from '../parts/page';
import { TagsPanel, toTags } from '../parts/tags';
import { copyObjects } from './copy';
import { deleteObjects } from './delete';
import { type Address, bucketURL, count, nameOf, parentOf, s3URI } from './keys';
import type { Entry } from './listing';
import { ObjectLock } from './lock';
import { Encryption, Metadata } from './metadata';
import { Path } from './path';
import { Preview } from './preview';
import { headObject } from './read';
import { download, share } from './share';
import { makeCurrent, Versions } from './versions';

const restoreArchived = (object: Address) =>
  action({
    label: 'Restore from archive',
    needs: 's3:RestoreObject',
    initial: { days: '7' },
    fields: (form) => (
      <TextField label="Days" type="number" description="How long the object can be read." {...form.bind('days')} />
    ),
    calls: ({ days }) => s3(RestoreObjectCommand, { ...object, RestoreRequest: { Days: Number(days) } }),
    done: 'The restore is requested.',
  });

function actions(object: Address, head: HeadObjectOutput) {
  const entry: Entry = { ...object, kind: 'object', Size: head.ContentLength };
  return [
    { ...download([object]), primary: true },
    object.VersionId ? makeCurrent(object, head) : share(object),
    copyObjects([entry]),
    ...(head.StorageClass === 'GLACIER' || head.StorageClass === 'DEEP_ARCHIVE' ? [restoreArchived(object)] : []),
    deleteObjects([entry], !!object.VersionId, bucketURL(object.Bucket, { prefix: parentOf(object.Key) })),
  ];
}

/** Returns the date in a header such as x-amz-expiration. */
const expiryOf = (header?: string) => time(header?.match(/expiry-date="(.*?)"/)?.[1]);

function Details({ object, head }: { object: Address; head: HeadObjectOutput }) {
  const size = head.ContentLength ?? 0;
  const optional = {
    'Version ID': head.VersionId,
    Expires: expiryOf(head.Expiration),
    'Restored until': expiryOf(head.Restore),
    Replication: head.ReplicationStatus,
  };
  return (
    <Panel title="Details">
      <Properties
        of={{
          Size: size < 1024 ? bytes(size) : `${bytes(size)} (${count(size, 'byte')})`,
          Type: head.ContentType,
          'Last modified': time(head.LastModified),
          'S3 URI': <Code name="S3 URI" text={s3URI(object.Bucket, object.Key)} />,
          ETag: head.ETag?.replaceAll('"', ''),
          'Storage class': head.StorageClass ?? 'STANDARD',
          ...Object.fromEntries(Object.entries(optional).filter(([, value]) => value)),
        }}
      />
    </Panel>
  );
}

function Tags({ object }: { object: Address }) {
  return (
    <TagsPanel
      needs={['s3:PutObjectTagging', 's3:PutObjectVersionTagging']}
      tags={s3(GetObjectTaggingCommand, object).map((out) => toTags(out.TagSet))}
      save={({ all }) => [s3(PutObjectTaggingCommand, { ...object, Tagging: { TagSet: all } })]}
    />
  );
}

/** The page of an object or version. A deleted object still shows its versions. */
export function ObjectPage({ object }: { object: Address }) {
  const { data: head, error, loading, reload } = useCall(headObject(object));
  const versions = <Versions object={object} />;
  const tabs = head && {
    Preview: <Preview object={object} head={head} />,
    Properties: (
      <Stack>
        <Metadata object={object} head={head} />
        <Encryption object={object} head={head} />
      </Stack>
    ),
    Tags: <Tags object={object} />,
    'Object Lock': <ObjectLock object={object} />,
    Versions: versions,
  };
  return (
    <Page
      title={nameOf(object.Key)}
      description={object.VersionId && `Version ${object.VersionId}`}
      actions={head && actions(object, head)}
    >
      <Path bucket={object.Bucket} path={object.Key} />
      {head && <Details object={object} head={head} />}
      {error && <Failure error={error} retry={reload} />}
      {loading && <Loading />}
      {tabs && <PageTabs tabs={tabs} />}
      {error && /^(NoSuchKey|NoSuchVersion|MethodNotAllowed)$/.test(error.name) && versions}
    </Page>
  );
}
