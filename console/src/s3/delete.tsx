import { AbortMultipartUploadCommand, DeleteObjectCommand, DeleteObjectsCommand } from '@aws-sdk/client-s3';
import { Call } from '../aws/call';
import { aws, quote } from '../aws/cli';
import { s3 } from '../aws/s3';
import { action, type Report } from '../parts/action';
import { CheckField, TextField } from '../parts/fields';
import { type Address, count, limited, quotedURI, s3URI } from './keys';
import { type Entry, listObjects, listUploads, listVersions, walk } from './listing';

/** The characters that a document of DeleteObjects cannot hold. */
const outsideXML = /[^\t\n\r\u0020-\ufffd]/;

interface Options {
  /** Deletes all versions below a prefix, instead of the current objects. */
  versions: boolean;
  bypass: boolean;
  report: Report;
}

/** Deletes as much as it may, and remembers the first key that the server has refused. */
class Deletion {
  private deleted = 0;
  private refused = 0;
  private first?: Error;

  constructor(
    private readonly options: Options,
    private readonly signal: AbortSignal,
  ) {}

  async delete(Bucket: string, all: Address[]) {
    const common = { Bucket, BypassGovernanceRetention: this.options.bypass || undefined };
    const objects = all.map(({ Key, VersionId }) => ({ Key, VersionId }));
    for (const object of objects.filter(({ Key }) => outsideXML.test(Key))) {
      await s3(DeleteObjectCommand, { ...common, ...object }).run(limited(this.signal));
    }
    const Objects = objects.filter(({ Key }) => !outsideXML.test(Key));
    const batch = s3(DeleteObjectsCommand, { ...common, Delete: { Objects, Quiet: true } });
    const { Errors = [], $metadata } = Objects.length > 0 ? await batch.run(limited(this.signal)) : {};
    const [error] = Errors;
    if (error)
      this.first ??= Object.assign(new Error(`${error.Key}: ${error.Message}`), { name: error.Code, $metadata });
    this.refused += Errors.length;
    this.deleted += all.length - Errors.length;
    this.options.report(`Deleted so far: ${count(this.deleted, 'object')}`);
  }

  async deletePrefix(Bucket: string, Prefix: string) {
    const list = this.options.versions ? listVersions : listObjects;
    for await (const page of walk(list, { Bucket, Prefix }, this.signal)) await this.delete(Bucket, page);
  }

  /** Returns the number of deleted objects, or throws if any were refused. */
  finish() {
    if (!this.first) return this.deleted;
    this.first.message = `${this.deleted} deleted, ${this.refused} not deleted. The first is ${this.first.message}`;
    throw this.first;
  }
}

function prefixCommand(bucket: string, prefix: string, { versions, bypass }: Options) {
  if (!versions) return `${aws} s3 rm ${quotedURI(bucket, prefix)} --recursive`;
  const query = quote('{Objects: [Versions, DeleteMarkers][].{Key: Key, VersionId: VersionId}}');
  const list = `${aws} s3api list-object-versions --bucket ${quote(bucket)} --prefix=${quote(prefix)}`;
  return (
    `# Deletes up to 1,000 versions. Repeat it until none is left.\n` +
    `${aws} s3api delete-objects --bucket ${quote(bucket)}${bypass ? ' --bypass-governance-retention' : ''}` +
    ` --delete "$(${list} --no-paginate --output json --query ${query})"`
  );
}

function deleteEntries(Bucket: string, entries: Entry[], options: Options) {
  const prefixes = entries.filter((e) => e.kind === 'directory').map((e) => e.Key);
  const objects = entries.filter((e) => e.kind !== 'directory');
  const BypassGovernanceRetention = options.bypass || undefined;
  const commands = [
    ...objects.map(
      ({ Key, VersionId }) => s3(DeleteObjectCommand, { Bucket, Key, VersionId, BypassGovernanceRetention }).cli,
    ),
    ...prefixes.map((prefix) => prefixCommand(Bucket, prefix, options)),
  ];
  return Call.of(commands.join('\n'), async (signal) => {
    const deletion = new Deletion(options, signal);
    await deletion.delete(Bucket, objects);
    for (const prefix of prefixes) await deletion.deletePrefix(Bucket, prefix);
    return deletion.finish();
  });
}

function describe({ Bucket, Key, VersionId, kind }: Entry, versions: boolean) {
  const uri = s3URI(Bucket, Key);
  if (kind === 'directory') return `${versions ? 'all versions of ' : ''}all objects whose names begin with ${uri}`;
  return VersionId ? `${kind === 'object' ? 'version' : kind} ${VersionId} of ${uri}` : `object ${uri}`;
}

const bypassField = {
  label: 'Bypass governance retention',
  description: 'Also deletes versions that are retained in governance mode. Needs s3:BypassGovernanceRetention.',
};

/** Deletes objects and directories of one bucket. With `versions`, it deletes versions permanently. */
export const deleteObjects = (entries: Entry[], versions: boolean, next?: string) =>
  action({
    label: versions ? 'Delete permanently' : 'Delete',
    needs: versions ? 's3:DeleteObjectVersion' : 's3:DeleteObject',
    disabled: entries.length === 0,
    long: true,
    destroys: entries.map((entry) => describe(entry, versions)),
    initial: { bypass: false },
    fields: (form) =>
      versions ? (
        <CheckField {...bypassField} {...form.bind('bypass')} />
      ) : (
        'Only a bucket with versioning keeps deleted objects: "Show versions" lists them, and "Undelete" restores them.'
      ),
    calls: ({ bypass }, report) => deleteEntries(entries[0]?.Bucket ?? '', entries, { versions, bypass, report }),
    done: (deleted) => `Deleted: ${count(deleted, versions ? 'version' : 'object')}.`,
    next,
  });

async function abortUploads(Bucket: string, signal: AbortSignal) {
  for (let more = true; more; ) {
    const page = await listUploads({ Bucket }).run(limited(signal));
    for (const { Key, UploadId } of page.items) {
      await s3(AbortMultipartUploadCommand, { Bucket, Key, UploadId }).optional('NoSuchUpload').run(limited(signal));
    }
    more = !!page.next;
  }
}

export const emptyBucket = (Bucket: string | undefined = '') =>
  action({
    label: 'Empty bucket',
    needs: 's3:DeleteObjectVersion',
    disabled: !Bucket,
    long: true,
    destroys: [`all objects, versions and unfinished uploads in the bucket ${Bucket}`],
    initial: { name: '', bypass: false },
    fields: (form) => (
      <>
        <TextField label="Bucket name" placeholder={Bucket} {...form.bind('name')} />
        <CheckField {...bypassField} {...form.bind('bypass')} />
      </>
    ),
    calls: ({ name, bypass }, report) => {
      if (name !== Bucket) throw new Error('Type the name of the bucket to confirm.');
      const all = deleteEntries(Bucket, [{ Bucket, Key: '', kind: 'directory' }], { versions: true, bypass, report });
      return all.chain('abort uploads', (_, signal) => abortUploads(Bucket, signal));
    },
    done: `The bucket ${Bucket} is empty.`,
  });
