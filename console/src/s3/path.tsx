import BreadcrumbGroup from '@cloudscape-design/components/breadcrumb-group';
import { useParameter } from '../parts/url';
import { bucketURL } from './keys';

/** Shows a key or prefix as links to the directories that it is in. */
export function Path({ bucket, path }: { bucket: string; path: string }) {
  const [versions] = useParameter('versions');
  const segments = [...path.matchAll(/[^/]*\/|[^/]+/g)].map(({ 0: text, index }) => ({
    text,
    href: bucketURL(bucket, { prefix: path.slice(0, index + text.length), versions }),
  }));
  const root = { text: `s3://${bucket}`, href: bucketURL(bucket, { versions }) };
  return <BreadcrumbGroup ariaLabel="Path" expandAriaLabel="Show the path" items={[root, ...segments]} />;
}
