import {
  AbortMultipartUploadCommand,
  type CompletedPart,
  CompleteMultipartUploadCommand,
  CreateMultipartUploadCommand,
  PutObjectCommand,
  type S3Client,
  UploadPartCommand,
} from '@aws-sdk/client-s3';
import { getSession } from '../../session';
import { partSize } from '../keys';
import { crc32 } from './checksum';
import { type Options, Transport } from './transport';

/** The maximum number of concurrent requests. A browser has six connections, and pages need some too. */
const concurrency = 4;

/** The seconds before each automatic retry of a request. */
const backoff = [0.25, 0.5, 1, 2, 4, 8, 15, 30];

/** Returns a function that runs tasks in order, at most n at a time. */
function limiter(n: number) {
  const waiting: (() => void)[] = [];
  let running = 0;
  return async <T>(task: () => Promise<T>) => {
    if (running < n) running++;
    else await new Promise<void>((resolve) => waiting.push(resolve));
    try {
      return await task();
    } finally {
      const next = waiting.shift();
      if (next) next();
      else running--;
    }
  };
}

/** Returns what all uploads share. */
export const newPool = (changed: () => void) => ({
  changed,
  transport: new Transport(),
  files: limiter(concurrency),
  parts: limiter(concurrency),
});

function isTransient(error: Error & { $metadata?: { httpStatusCode?: number } }) {
  const names = /^(TypeError|TimeoutError|RequestTimeout|RequestTimeTooSkewed|IncompleteBody|BadDigest)$/;
  return names.test(error.name) || [429, 500, 502, 503, 504].includes(error.$metadata?.httpStatusCode ?? 0);
}

function sleep(seconds: number, signal?: AbortSignal) {
  return new Promise<void>((resolve) => {
    const wake = () => resolve(signal?.removeEventListener('abort', wake));
    signal?.addEventListener('abort', wake);
    setTimeout(wake, signal?.aborted ? 0 : seconds * 1000);
  });
}

type Status = 'Waiting' | 'Uploading' | 'Canceling' | 'Completed' | 'Skipped' | 'Failed' | 'Canceled';

/** The upload of one file. After a failure, `start` resumes with the parts that are missing. */
export class Upload {
  status: Status = 'Waiting';
  error?: Error | undefined;
  /** The number of requests that were repeated automatically. */
  retries = 0;
  readonly owner = getSession()?.arn;
  private stop = new AbortController();
  private uploadId?: string | undefined;
  private parts: CompletedPart[] = [];
  /** The bytes that were sent, by part. */
  private progress: number[] = [];

  constructor(
    private readonly pool: ReturnType<typeof newPool>,
    readonly file: File,
    readonly target: { Bucket: string; Key: string },
    private readonly replace: boolean,
  ) {}

  get sent() {
    return this.progress.reduce((sum, n) => sum + n, 0);
  }

  get active() {
    return this.status === 'Waiting' || this.status === 'Uploading' || this.status === 'Canceling';
  }

  start() {
    this.stop = new AbortController();
    const { signal } = this.stop;
    this.set('Waiting');
    void this.pool.files(async () => signal.aborted || this.run(signal));
  }

  /** Stops the upload, and removes its parts from the server. */
  async cancel() {
    this.stop.abort();
    if (this.status === 'Uploading') this.set('Canceling');
    else if (this.status === 'Waiting' || this.status === 'Failed') await this.discard('Canceled');
  }

  private set(status: Status, error?: Error) {
    [this.status, this.error] = [status, error];
    this.pool.changed();
  }

  private async run(signal: AbortSignal) {
    this.set('Uploading');
    try {
      if (this.file.size <= partSize(this.file.size)) await this.putWhole(signal);
      else await this.putParts(signal);
      this.set('Completed');
    } catch (error) {
      const { name } = error as Error;
      if (name === 'NoSuchUpload') this.reset();
      if (signal.aborted) await this.discard('Canceled');
      else if (name === 'PreconditionFailed') await this.discard('Skipped');
      else this.set('Failed', error as Error);
    }
  }

  private reset() {
    [this.uploadId, this.parts, this.progress] = [undefined, [], []];
  }

  private async discard(status: Status) {
    this.set('Canceling');
    try {
      const input = { ...this.target, UploadId: this.uploadId };
      if (this.uploadId) await this.request((client) => client.send(new AbortMultipartUploadCommand(input)));
    } catch (error) {
      if ((error as Error).name !== 'NoSuchUpload') return this.set('Failed', error as Error);
    }
    this.reset();
    this.set(status);
  }

  private async request<T>(send: (client: S3Client) => Promise<T>, signal?: AbortSignal) {
    for (let attempt = 0; ; attempt++) {
      signal?.throwIfAborted();
      try {
        return await this.pool.transport.send(this.owner, send);
      } catch (error) {
        const seconds = backoff[attempt];
        if (seconds === undefined || !isTransient(error as Error)) throw error;
        this.retries++;
        this.pool.changed();
        await sleep(seconds, signal);
      }
    }
  }

  /** Sends a part when a request is free. The browser streams it from the file, and the server checks its CRC32. */
  private sendPart<T>(
    index: number,
    abortSignal: AbortSignal,
    send: (client: S3Client, body: { Body: Blob; ChecksumCRC32: string }, options: Options) => Promise<T>,
  ) {
    const onProgress = (sent: number) => {
      this.progress[index] = sent;
      this.pool.changed();
    };
    return this.pool.parts(async () => {
      abortSignal.throwIfAborted();
      const size = partSize(this.file.size);
      const Body = this.file.slice(index * size, (index + 1) * size);
      // Each attempt reads the part, so that a file which has changed is not taken for a broken connection.
      const attempt = async (client: S3Client) =>
        send(client, { Body, ChecksumCRC32: await crc32(Body) }, { abortSignal, onProgress });
      try {
        const result = await this.request(attempt, abortSignal);
        onProgress(Body.size);
        return result;
      } catch (error) {
        onProgress(0);
        throw error;
      }
    });
  }

  private get description() {
    return { ...this.target, ContentType: this.file.type || undefined, ChecksumAlgorithm: 'CRC32' as const };
  }

  private get condition() {
    return { IfNoneMatch: this.replace ? undefined : '*' };
  }

  private putWhole(signal: AbortSignal) {
    return this.sendPart(0, signal, (client, body, options) =>
      client.send(new PutObjectCommand({ ...this.description, ...this.condition, ...body }), options),
    );
  }

  private async putParts(signal: AbortSignal) {
    const create = (client: S3Client) => client.send(new CreateMultipartUploadCommand(this.description));
    this.uploadId ??= (await this.request(create, signal)).UploadId;
    const upload = { ...this.target, UploadId: this.uploadId };
    const length = Math.ceil(this.file.size / partSize(this.file.size));
    const missing = Array.from({ length }, (_, index) => index).filter((index) => !this.parts[index]);

    const failure = new AbortController();
    const stop = AbortSignal.any([signal, failure.signal]);
    const work = async () => {
      for (let index = missing.shift(); index !== undefined; index = missing.shift()) {
        const PartNumber = index + 1;
        const { ETag, ChecksumCRC32 } = await this.sendPart(index, stop, (client, body, options) =>
          client.send(new UploadPartCommand({ ...upload, PartNumber, ...body }), options),
        );
        this.parts[index] = { PartNumber, ETag, ChecksumCRC32 };
      }
    };
    await Promise.all(Array.from({ length: concurrency }, () => work().catch((error) => failure.abort(error))));
    stop.throwIfAborted();

    const input = { ...upload, ...this.condition, MultipartUpload: { Parts: this.parts } };
    await this.request((client) => client.send(new CompleteMultipartUploadCommand(input)), signal);
  }
}
