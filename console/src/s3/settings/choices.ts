import { listBuckets } from '../listing';

/** The names of the account's buckets. A page of this size is far more than the default quota. */
export const bucketNames = listBuckets('', 10_000).map((page) => page.items.map((bucket) => bucket.Name ?? ''));

/** The storage classes that objects can move to, from the warmest to the coldest. */
export const colderClasses = [
  'STANDARD_IA',
  'INTELLIGENT_TIERING',
  'ONEZONE_IA',
  'GLACIER_IR',
  'GLACIER',
  'DEEP_ARCHIVE',
];
