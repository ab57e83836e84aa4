import type { Call } from '../aws/call';
import type { Hit, Search } from '../section';
import { bucketURL, objectURL, s3URI } from './keys';
import { listBuckets, listObjects } from './listing';

/** The most that a page of ListBuckets has, and far more than the default quota of an account. */
const maxBuckets = 10_000;

/** Finds buckets by a part of their name, and objects by "BUCKET/PREFIX", as a URI or an ARN too. */
export const search: Search = (text): Record<string, Call<Hit[]>> => {
  const path = text.replace(/^(s3:\/\/|arn:aws:s3:::)/, '');
  const [, Bucket, Prefix = ''] = path.match(/^([a-z0-9][a-z0-9.-]{2,62})\/(.*)$/s) ?? [];
  if (Bucket) {
    const page = listObjects({ Bucket, Prefix, MaxKeys: 25 }).optional('NoSuchBucket');
    return { Objects: page.map((p) => p?.items.map((o) => ({ id: s3URI(Bucket, o.Key), href: objectURL(o) })) ?? []) };
  }
  const names = listBuckets('', maxBuckets).map((page) => page.items.map((bucket) => bucket.Name ?? ''));
  const matches = (name: string) => name.includes(path.toLowerCase());
  return {
    Buckets: names.map((all) =>
      all
        .filter(matches)
        .slice(0, 25)
        .map((id) => ({ id, href: bucketURL(id) })),
    ),
  };
};
