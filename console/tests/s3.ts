import { readFileSync } from 'node:fs';
import { S3 } from '@aws-sdk/client-s3';
import type { FileChooser } from '@playwright/test';
import type { Console } from './fixtures';
import type { Server } from './server';

/** A bucket as the SDK sees it, for preparing flows and checking their effects. */
export class TestBucket {
  readonly s3: S3;

  constructor(
    server: Server,
    readonly Bucket: string,
  ) {
    this.s3 = new S3(server.config());
  }

  static async create(server: Server, Bucket: string, ObjectLockEnabledForBucket?: boolean) {
    const bucket = new TestBucket(server, Bucket);
    await bucket.s3.createBucket({ Bucket, ObjectLockEnabledForBucket });
    return bucket;
  }

  /** Returns the console's URL of the bucket. */
  url = (parameters: Record<string, string> = {}) => `/s3/buckets/${this.Bucket}?${new URLSearchParams(parameters)}`;

  put = (Key: string, Body: string | Buffer = Key, more: Partial<Parameters<S3['putObject']>[0]> = {}) =>
    this.s3.putObject({ Bucket: this.Bucket, Key, Body, ...more });

  async putMany(keys: string[]) {
    for (let i = 0; i < keys.length; i += 32) await Promise.all(keys.slice(i, i + 32).map((key) => this.put(key)));
  }

  head = (Key: string) => this.s3.headObject({ Bucket: this.Bucket, Key });

  async text(Key: string) {
    return (await this.s3.getObject({ Bucket: this.Bucket, Key })).Body?.transformToString();
  }

  async keys() {
    const { Contents = [] } = await this.s3.listObjectsV2({ Bucket: this.Bucket, EncodingType: 'url' });
    return Contents.map((object) => decodeURIComponent(object.Key ?? ''));
  }

  async unfinished() {
    return (await this.s3.listMultipartUploads({ Bucket: this.Bucket })).Uploads?.map((upload) => upload.Key) ?? [];
  }
}

type Chosen = Parameters<FileChooser['setFiles']>[0];

/** Chooses files or a directory in the open dialog of an upload. */
export async function pick(ui: Console, button: 'Add files' | 'Add directory', files: Chosen) {
  const chooser = ui.page.waitForEvent('filechooser');
  await ui.act(button, ui.dialog);
  await (await chooser).setFiles(files);
}

/** Downloads the selected or shown object. */
export async function download(ui: Console) {
  await ui.act('Download');
  const started = ui.page.waitForEvent('download');
  await ui.submit('Download', 'is downloading 1 file');
  const file = await started;
  return { name: file.suggestedFilename(), content: readFileSync(await file.path()) };
}
