import { useParams } from 'wouter';
import { BucketCharts } from '../cloudwatch/resources';
import { Page, PageTabs } from '../parts/page';
import { useParameter } from '../parts/url';
import { deleteBuckets } from './buckets';
import { emptyBucket } from './delete';
import { ObjectPage } from './object';
import { Objects } from './objects';
import { settingsTabs } from './settings';
import { UnfinishedUploads } from './upload/unfinished';

/** The page of a bucket. It makes no call of its own, so a user needs only the rights for the tab that is open. */
export function Bucket() {
  const { name } = useParams<{ name: string }>();
  const [[Key], [version]] = [useParameter('key'), useParameter('version')];
  const object = { Bucket: name, Key, VersionId: version || undefined };
  if (Key) return <ObjectPage key={`${Key} ${version}`} object={object} />;
  const tabs = {
    Objects: <Objects bucket={name} />,
    ...settingsTabs,
    Monitoring: <BucketCharts name={name} />,
    'Unfinished uploads': <UnfinishedUploads bucket={name} />,
  };
  return (
    <Page title={name} actions={[emptyBucket(name), deleteBuckets([name])]}>
      <PageTabs tabs={tabs} />
    </Page>
  );
}
