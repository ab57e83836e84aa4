import { admin } from '../aws/admin';
import { bytes } from '../parts/format';
import { bucketURL } from './keys';

/** Lacks what the user may not know: see ListOwnBuckets in docs/reference/admin-api.md. */
export interface OwnBucket {
  name: string;
  created?: string | Date | undefined;
  objects?: number;
  bytes?: number;
}

/** Reads a page of the buckets that the user may list. */
export const ownBuckets = (prefix = '', after = '') =>
  admin<{ buckets: OwnBucket[]; next?: string }>(
    'GET',
    `/buckets?prefix=${encodeURIComponent(prefix)}&after=${encodeURIComponent(after)}`,
  ).map(({ buckets, next }) => ({ items: buckets, next }));

export const bucketTable = {
  id: (bucket: OwnBucket) => bucket.name,
  href: (bucket: OwnBucket) => bucketURL(bucket.name),
  columns: {
    Name: (bucket: OwnBucket) => bucket.name,
    Objects: (bucket: OwnBucket) => bucket.objects?.toLocaleString('en'),
    Size: (bucket: OwnBucket) => bytes(bucket.bytes),
  },
};
