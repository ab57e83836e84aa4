import {
  ListBucketsCommand,
  ListMultipartUploadsCommand,
  ListObjectsV2Command,
  ListObjectVersionsCommand,
} from '@aws-sdk/client-s3';
import { Call, type Page } from '../aws/call';
import { s3 } from '../aws/s3';
import { pageSize } from '../parts/table';
import { type Address, limited } from './keys';
import { type OwnBucket, ownBuckets } from './own-buckets';

/** A row of a listing. The key of a directory is its prefix. */
export interface Entry extends Address {
  kind: 'directory' | 'object' | 'delete marker';
  Size?: number | undefined;
  ETag?: string | undefined;
  LastModified?: Date | undefined;
  StorageClass?: string | undefined;
  IsLatest?: boolean | undefined;
}

interface Query {
  Bucket: string;
  Prefix: string;
  Delimiter?: '/';
  MaxKeys?: number;
}

export type Listing = (query: Query, token?: string) => Call<Page<Entry>>;

export const listBuckets = (prefix: string, MaxBuckets: number, ContinuationToken?: string) =>
  s3(ListBucketsCommand, { Prefix: prefix || undefined, MaxBuckets, ContinuationToken }).map((out) => ({
    items: out.Buckets ?? [],
    next: out.ContinuationToken,
  }));

/** Reads buckets with their sizes. If that fails, as under a policy that denies all but S3, it asks S3 for the names. */
export function visibleBuckets(prefix: string, token?: string): Call<Page<OwnBucket>> {
  // The colon distinguishes an S3 continuation token from a bucket name.
  const names = listBuckets(prefix, pageSize, token?.slice(1)).map(({ items, next }) => ({
    items: items.map(({ Name = '', CreationDate }) => ({ name: Name, created: CreationDate })),
    next: next && `:${next}`,
  }));
  const own = ownBuckets(prefix, token);
  if (token) return token.startsWith(':') ? names : own;
  return Call.of(names.cli, (signal) => own.run(signal).catch(() => names.run(signal)), `${own.key} or names`);
}

/** The names of the account's buckets. A page has at most 10,000, which is far more than the default quota. */
export const bucketNames = listBuckets('', 10_000).map((page) => page.items.map((bucket) => bucket.Name ?? ''));

// Keys are listed in URL encoding, because XML cannot hold every character.
const decode = (key = '') => decodeURIComponent(key.replaceAll('+', ' '));

function entries(Bucket: string, kind: Entry['kind'], rows: { Key?: string; Prefix?: string }[] = []): Entry[] {
  return rows.map((row) => ({ ...row, Bucket, kind, Key: decode(row.Key ?? row.Prefix) }));
}

export const listObjects: Listing = (query, ContinuationToken) =>
  s3(ListObjectsV2Command, { ...query, ContinuationToken, EncodingType: 'url' }).map((out) => ({
    items: [
      ...entries(query.Bucket, 'directory', out.CommonPrefixes),
      ...entries(query.Bucket, 'object', out.Contents),
    ],
    next: out.NextContinuationToken,
  }));

/** A response has versions and delete markers in two lists. */
function byKeyThenNewest(a: Entry, b: Entry) {
  if (a.Key !== b.Key) return a.Key < b.Key ? -1 : 1;
  return Number(b.IsLatest) - Number(a.IsLatest) || Number(b.LastModified) - Number(a.LastModified);
}

export const listVersions: Listing = (query, token) => {
  const [KeyMarker, VersionIdMarker]: string[] = JSON.parse(token ?? '[]');
  const markers = { KeyMarker, VersionIdMarker: VersionIdMarker || undefined };
  return s3(ListObjectVersionsCommand, { ...query, ...markers, EncodingType: 'url' }).map((out) => ({
    items: [
      ...entries(query.Bucket, 'directory', out.CommonPrefixes),
      ...entries(query.Bucket, 'object', out.Versions)
        .concat(entries(query.Bucket, 'delete marker', out.DeleteMarkers))
        .sort(byKeyThenNewest),
    ],
    next: out.IsTruncated ? JSON.stringify([decode(out.NextKeyMarker), out.NextVersionIdMarker]) : undefined,
  }));
};

export function listUploads(query: { Bucket: string; Prefix?: string; MaxUploads?: number }, token?: string) {
  const [KeyMarker, UploadIdMarker]: string[] = JSON.parse(token ?? '[]');
  return s3(ListMultipartUploadsCommand, { ...query, KeyMarker, UploadIdMarker, EncodingType: 'url' }).map((out) => ({
    items: (out.Uploads ?? []).map((upload) => ({ ...upload, Key: decode(upload.Key) })),
    next: out.IsTruncated ? JSON.stringify([decode(out.NextKeyMarker), out.NextUploadIdMarker]) : undefined,
  }));
}

/** Yields all pages of a listing. It reads one page ahead, so the caller may delete the row that a token names. */
export async function* walk(list: Listing, query: Query, signal: AbortSignal) {
  let page = await list(query).run(limited(signal));
  while (page.next) {
    const { items } = page;
    page = await list(query, page.next).run(limited(signal));
    yield items;
  }
  yield page.items;
}
