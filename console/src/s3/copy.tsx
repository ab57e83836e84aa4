import {
  AbortMultipartUploadCommand,
  type CompletedPart,
  CompleteMultipartUploadCommand,
  CopyObjectCommand,
  type CopyObjectCommandInput,
  CreateMultipartUploadCommand,
  GetObjectTaggingCommand,
  type HeadObjectOutput,
  UploadPartCopyCommand,
} from '@aws-sdk/client-s3';
import { Call } from '../aws/call';
import { aws } from '../aws/cli';
import { s3 } from '../aws/s3';
import { action, type Report } from '../parts/action';
import { SelectField, TextField } from '../parts/fields';
import { bytes } from '../parts/format';
import { type Address, count, limited, parentOf, partSize, quotedURI, s3URI } from './keys';
import { bucketNames, type Entry, listObjects, walk } from './listing';
import { addressOf, headObject } from './read';

/** The largest object that CopyObject takes. */
const maxWhole = 5 * 2 ** 30;

/** How long the server may take to copy an object or a part, in milliseconds. */
const copyTimeout = 30 * 60_000;

/** The destination of a copy, and its settings. */
type Target = Omit<CopyObjectCommandInput, 'CopySource'>;

/** Names the source of a copy. The AWS CLI encodes the key itself, and the SDK does not. */
const sourceOf = ({ Bucket, Key, VersionId }: Address, encode: (text: string) => string = encodeURIComponent) =>
  `${Bucket}/${encode(Key)}${VersionId ? `?versionId=${VersionId}` : ''}`;

/** Returns the headers that a copy has only if the request repeats them. */
export function metadataOf(head: HeadObjectOutput) {
  const { ContentType, CacheControl, ContentDisposition, ContentEncoding, ContentLanguage, Expires, Metadata } = head;
  return { ContentType, CacheControl, ContentDisposition, ContentEncoding, ContentLanguage, Expires, Metadata };
}

async function copyInParts(source: Address, target: Target, report: Report, signal: AbortSignal) {
  const head = await headObject(source).run(limited(signal));
  const tags = head.TagCount ? await s3(GetObjectTaggingCommand, addressOf(source)).run(limited(signal)) : undefined;
  const pairs = tags?.TagSet?.map(({ Key = '', Value = '' }) => [Key, Value].map(encodeURIComponent).join('='));
  const { CopySourceIfMatch = head.ETag, MetadataDirective, ...settings } = target;
  const input = { ...(MetadataDirective ? {} : metadataOf(head)), ...settings, Tagging: pairs?.join('&') };
  // These two requests are not stopped with the rest, or nobody would remove the parts.
  const { UploadId } = await s3(CreateMultipartUploadCommand, input).run();
  const upload = { Bucket: target.Bucket, Key: target.Key, UploadId };
  const abort = () => s3(AbortMultipartUploadCommand, upload).run();
  try {
    const [size, Parts] = [head.ContentLength ?? 0, [] as CompletedPart[]];
    const step = partSize(size, 256 << 20);
    for (let start = 0; start < size; start += step) {
      report(`${source.Key}: ${bytes(start)} of ${bytes(size)}`);
      const PartNumber = Parts.length + 1;
      const CopySourceRange = `bytes=${start}-${Math.min(size, start + step) - 1}`;
      const part = { ...upload, PartNumber, CopySource: sourceOf(source), CopySourceRange, CopySourceIfMatch };
      const { CopyPartResult } = await s3(UploadPartCopyCommand, part).run(limited(signal, copyTimeout));
      Parts.push({ PartNumber, ETag: CopyPartResult?.ETag });
    }
    const complete = s3(CompleteMultipartUploadCommand, { ...upload, MultipartUpload: { Parts } });
    await complete.run(limited(signal, copyTimeout));
  } catch (error) {
    // The first error explains the failure. What remains is listed as an unfinished upload.
    await abort().catch(Boolean);
    throw error;
  }
}

/** Copies an object of any size, with its metadata and tags. */
export function copyObject(source: Address, size: number | undefined, target: Target, report: Report) {
  const { cli } = s3(CopyObjectCommand, { CopySource: sourceOf(source, String), ...target });
  if ((size ?? 0) > maxWhole) {
    const note = '# Above 5 GiB, this is done in parts with create-multipart-upload and upload-part-copy.';
    return Call.of(`${note}\n${cli}`, (signal) => copyInParts(source, target, report, signal));
  }
  const whole = s3(CopyObjectCommand, { CopySource: sourceOf(source), ...target });
  return Call.of(cli, async (signal) => void (await whole.run(limited(signal, copyTimeout))));
}

function copyDirectory(source: Address, target: Address, report: Report) {
  // The listing would find the copies, and never end.
  if (target.Bucket === source.Bucket && target.Key.startsWith(source.Key)) {
    throw new Error('Choose a destination outside the directory that is copied.');
  }
  const cli = `${aws} s3 cp ${quotedURI(source.Bucket, source.Key)} ${quotedURI(target.Bucket, target.Key)} --recursive`;
  return Call.of(cli, async (signal) => {
    let copied = 0;
    for await (const page of walk(listObjects, { Bucket: source.Bucket, Prefix: source.Key }, signal)) {
      for (const object of page) {
        const Key = target.Key + object.Key.slice(source.Key.length);
        if (Key) await copyObject(object, object.Size, { Bucket: target.Bucket, Key }, report).run(signal);
        report(`${source.Key}: ${count(++copied, 'object')} copied`);
      }
    }
  });
}

/** Copies objects and directories, which are rows of the directory `prefix`. A single object may get a new name. */
export function copyObjects(entries: Entry[], prefix = parentOf(entries[0]?.Key ?? '')) {
  const [first] = entries;
  const single = entries.length === 1 && first?.kind === 'object';
  const copy = (entry: Entry, target: Address, report: Report) => {
    if (entry.kind === 'directory') return copyDirectory(entry, target, report);
    if (!target.Key || (target.Bucket === entry.Bucket && target.Key === entry.Key)) {
      throw new Error('Choose another bucket or another name.');
    }
    const call = copyObject(entry, entry.Size, target, report);
    // "aws s3 cp" copies in parts by itself, but knows no versions.
    if (entry.VersionId) return call;
    return call.shownAs(`${aws} s3 cp ${quotedURI(entry.Bucket, entry.Key)} ${quotedURI(target.Bucket, target.Key)}`);
  };
  return action({
    label: 'Copy',
    needs: 's3:PutObject',
    disabled: !first || entries.some((entry) => entry.kind === 'delete marker'),
    long: true,
    initial: { Bucket: first?.Bucket ?? '', to: single ? first.Key : prefix },
    fields: (form) => (
      <>
        <SelectField label="Destination bucket" choices={bucketNames} {...form.bind('Bucket')} />
        <TextField
          label={single ? 'Destination key' : 'Destination directory'}
          description="A copy replaces an object of the same name."
          {...form.bind('to')}
        />
        A copy keeps metadata and tags, and gets the default encryption of its bucket.
      </>
    ),
    calls: ({ Bucket, to }, report) => {
      if (new Set(entries.map((entry) => entry.Key)).size < entries.length)
        throw new Error('Select only one version of each object.');
      const directory = to === '' || to.endsWith('/') ? to : `${to}/`;
      const keyOf = (entry: Entry) => (single && to !== directory ? to : directory + entry.Key.slice(prefix.length));
      return entries.map((entry) => copy(entry, { Bucket, Key: keyOf(entry) }, report));
    },
    done: (_, { Bucket, to }) => `Copied to ${s3URI(Bucket, to)}.`,
  });
}

/** Copies an object onto its own key. It keeps what a copy would otherwise take from the bucket's defaults. */
export function rewrite(object: Address, head: HeadObjectOutput, changes: Partial<Target>, report: Report) {
  const { ServerSideEncryption, SSEKMSKeyId, BucketKeyEnabled, StorageClass, WebsiteRedirectLocation } = head;
  const kept = { ServerSideEncryption, SSEKMSKeyId, BucketKeyEnabled, StorageClass, WebsiteRedirectLocation };
  const target = { Bucket: object.Bucket, Key: object.Key, CopySourceIfMatch: head.ETag, ...kept, ...changes };
  return copyObject(object, head.ContentLength, target, report);
}
