import { useParams } from 'wouter';
import { Page, PageTabs } from '../parts/page';
import { deleteBuckets } from './buckets';
import { emptyBucket } from './delete';
import { Objects } from './objects';
import { settingsTabs } from './settings';

/** The page of a bucket. It makes no call of its own, so a user needs only the rights for the tab that is open. */
export function Bucket() {
  const { name } = useParams<{ name: string }>();
  return (
    <Page title={name} actions={[emptyBucket(name), deleteBuckets([name])]}>
      <PageTabs tabs={{ Objects: <Objects bucket={name} />, ...settingsTabs }} />
    </Page>
  );
}
