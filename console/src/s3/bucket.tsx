import { useParams } from 'wouter';
import { BucketCharts } from '../cloudwatch/resources';
import { bytes } from '../parts/format';
import { useCall } from '../parts/load';
import { Page, PageTabs } from '../parts/page';
import { useParameter } from '../parts/url';
import { createBucketKey } from './bucket-key';
import { deleteBuckets } from './buckets';
import { emptyBucket } from './delete';
import { count } from './keys';
import { ObjectPage } from './object';
import { Objects } from './objects';
import { ownBuckets } from './own-buckets';
import { settingsTabs } from './settings';
import { UnfinishedUploads } from './upload/unfinished';

/** The page of a bucket. A user needs only the permissions for the tab that is open. */
export function Bucket() {
  const { name } = useParams<{ name: string }>();
  const [[Key], [version]] = [useParameter('key'), useParameter('version')];
  const object = { Bucket: name, Key, VersionId: version || undefined };

  const held = useCall(Key ? undefined : ownBuckets(name)).data?.items.find((bucket) => bucket.name === name);
  if (Key) return <ObjectPage key={`${Key} ${version}`} object={object} />;
  const tabs = {
    Objects: <Objects bucket={name} />,
    ...settingsTabs,
    Monitoring: <BucketCharts name={name} />,
    'Incomplete multipart uploads': <UnfinishedUploads bucket={name} />,
  };
  return (
    <Page
      title={name}
      // The line is kept free, so that the tabs do not move when the metrics arrive.
      description={held?.objects === undefined ? '\u00a0' : `${count(held.objects, 'object')}, ${bytes(held.bytes)}`}
      actions={[createBucketKey(name), emptyBucket(name), deleteBuckets([name])]}
    >
      <PageTabs tabs={tabs} />
    </Page>
  );
}
