import { allPages, type Call } from '../aws/call';
import type { Hit, Search } from '../section';
import { bucketURL, objectURL, s3URI } from './keys';
import { bucketNames, listObjects } from './listing';
import { ownBuckets } from './own-buckets';

const listable = allPages((after) => ownBuckets('', after)).map((all) => all.map((bucket) => bucket.name));

const names = bucketNames
  .optional('AccessDenied')
  .chain('or listable', async (all, signal) => all ?? listable.run(signal));

/** Finds buckets by a part of their name, and objects by "BUCKET/PREFIX", as a URI or an ARN too. */
export const search: Search = (text): Record<string, Call<Hit[]>> => {
  const path = text.replace(/^(s3:\/\/|arn:aws:s3:::)/, '');
  const [, Bucket, Prefix = ''] = path.match(/^([a-z0-9][a-z0-9.-]{2,62})\/(.*)$/s) ?? [];
  if (Bucket) {
    const page = listObjects({ Bucket, Prefix, MaxKeys: 25 }).optional('NoSuchBucket');
    return { Objects: page.map((p) => p?.items.map((o) => ({ id: s3URI(Bucket, o.Key), href: objectURL(o) })) ?? []) };
  }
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
