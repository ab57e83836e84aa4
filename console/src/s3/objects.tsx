import { bytes, time } from '../parts/format';
import { pageSize, ResourceTable } from '../parts/table';
import { useParameter } from '../parts/url';
import { deleteObjects } from './delete';
import { bucketURL } from './keys';
import { listObjects } from './listing';

export function Objects({ bucket }: { bucket: string }) {
  const [prefix] = useParameter('prefix');
  return (
    <ResourceTable
      key={prefix}
      title="Objects"
      filter="Find by prefix"
      rows={(text, token) =>
        listObjects({ Bucket: bucket, Prefix: prefix + text, Delimiter: '/', MaxKeys: pageSize }, token)
      }
      id={(entry) => entry.Key}
      href={(entry) => (entry.kind === 'directory' ? bucketURL(bucket, { prefix: entry.Key }) : undefined)}
      columns={{
        Name: (entry) => entry.Key.slice(prefix.length),
        Size: (entry) => bytes(entry.Size),
        Modified: (entry) => time(entry.LastModified),
      }}
      actions={(entries) => [deleteObjects(entries, false)]}
    />
  );
}
