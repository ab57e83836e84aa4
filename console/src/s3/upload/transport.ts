import type { S3Client } from '@aws-sdk/client-s3';
import { Call } from '../../aws/call';
import { newS3Client } from '../../aws/s3';
import { getSession } from '../../session';

/** How long a request may go without a byte in either direction, in milliseconds. */
const stallTimeout = 60_000;

export interface Options {
  /** Stops the request unless all of it has been sent: then only the response tells what the server has done. */
  abortSignal?: AbortSignal;
  onProgress?: (sent: number) => void;
}

/** A request of the SDK. */
interface Request {
  method: string;
  protocol: string;
  hostname: string;
  port?: number;
  path: string;
  query: Record<string, string>;
  headers: Record<string, string>;
  body?: XMLHttpRequestBodyInit;
}

function responseOf(xhr: XMLHttpRequest) {
  const lines = xhr.getAllResponseHeaders().matchAll(/^([^:\n]+): (.*)$/gm);
  const headers = Object.fromEntries([...lines].map(([, name, value]) => [name, value]));
  return { statusCode: xhr.status, headers, body: new Blob([xhr.response]).stream() };
}

/** Sends a request with XMLHttpRequest, because fetch does not tell how much of a body has been sent. */
function handle(request: Request, { abortSignal, onProgress }: Options = {}) {
  const xhr = new XMLHttpRequest();
  const ended = new AbortController();
  let timer: ReturnType<typeof setTimeout>;
  return new Promise((resolve, reject) => {
    abortSignal?.throwIfAborted();
    const watch = () => {
      clearTimeout(timer);
      timer = setTimeout(() => reject(new DOMException('The connection has stalled.', 'TimeoutError')), stallTimeout);
    };
    abortSignal?.addEventListener('abort', () => reject(abortSignal.reason), { signal: ended.signal });
    xhr.upload.onprogress = (event) => {
      watch();
      onProgress?.(event.loaded);
    };
    xhr.upload.onload = () => ended.abort();
    xhr.onprogress = watch;
    xhr.onload = () => resolve({ response: responseOf(xhr) });
    xhr.onerror = () => reject(new TypeError('NetworkError: the connection has broken.'));

    const { protocol, hostname, port, path, query } = request;
    const parameters = Object.entries(query).map(([name, value]) => `${name}=${encodeURIComponent(value)}`);
    xhr.open(request.method, `${protocol}//${hostname}${port ? `:${port}` : ''}${path}?${parameters.join('&')}`);
    xhr.responseType = 'arraybuffer';
    for (const [name, value] of Object.entries(request.headers)) {
      if (!/^(host|content-length|expect)$/i.test(name)) xhr.setRequestHeader(name, value);
    }
    watch();
    xhr.send(request.body);
  }).finally(() => {
    clearTimeout(timer);
    ended.abort();
    xhr.abort();
  });
}

/** Sends the requests of uploads, without retries, with the keys of the current session. */
export class Transport {
  private client?: S3Client;
  private session = getSession();

  /** Runs f if the owner is still signed in: an upload never continues as another user. */
  send<T>(owner: string | undefined, f: (client: S3Client) => Promise<T>) {
    const session = getSession();
    if (session?.arn !== owner) throw new Error('The upload has stopped because its session has ended.');
    if (!this.client || session !== this.session) {
      [this.client, this.session] = [newS3Client({ maxAttempts: 1, requestHandler: { handle } }), session];
    }
    const { client } = this;
    // A Call notices expired keys.
    return Call.of('', () => f(client)).run(new AbortController().signal);
  }
}
