import { quote } from '../aws/cli';
import { url } from '../parts/url';

/** An object or one of its versions, as the API names them. */
export interface Address {
  Bucket: string;
  Key: string;
  VersionId?: string | undefined;
}

export const bucketURL = (bucket: string, parameters?: Record<string, string | undefined>) =>
  url(`/s3/buckets/${encodeURIComponent(bucket)}`, parameters);

export const objectURL = ({ Bucket, Key, VersionId }: Address) => bucketURL(Bucket, { key: Key, version: VersionId });

export const s3URI = (bucket: string, key: string) => `s3://${bucket}/${key}`;

export const quotedURI = (bucket: string, key: string) => quote(s3URI(bucket, key));

/** Returns the prefix of the directory that lists a key: "a/" for both "a/b" and "a/b/". */
export const parentOf = (key: string) => key.slice(0, key.slice(0, -1).lastIndexOf('/') + 1);

export const nameOf = (key: string) => key.slice(parentOf(key).length);

/** Formats a number of things: "1 object", "1,024 objects". */
export const count = (n: number, thing: string) => `${n.toLocaleString('en')} ${thing}${n === 1 ? '' : 's'}`;

/** Limits one request of a long operation. */
export const limited = (signal: AbortSignal, milliseconds = 60_000) =>
  AbortSignal.any([signal, AbortSignal.timeout(milliseconds)]);

/** Returns the size of the parts of an object, which may have 10,000. */
export const partSize = (size: number, least = 8 << 20) => Math.max(least, Math.ceil(size / 10_000));
