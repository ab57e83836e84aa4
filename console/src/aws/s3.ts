import { S3Client, type S3ClientConfig } from '@aws-sdk/client-s3';
import { clientConfig, service } from './call';

/**
 * Keeps a request from reaching another object than it names. A browser removes the segments "." and ".." from a URL,
 * even if they are percent-encoded. With its slashes encoded, a key is a single segment, which the server decodes.
 */
function protectPath(path: string, { Bucket, Key = '' }: { Bucket?: string; Key?: string }) {
  if (Bucket !== undefined && !/^\w[\w.-]*$/.test(Bucket))
    throw new Error(`"${Bucket}" is not a valid bucket name. Use lowercase letters, digits, dots and hyphens.`);
  if (!/(^|\/)\.\.?(\/|$)/.test(Key)) return path;
  if (!Key.includes('/')) throw new Error(`No browser can address an object with the key "${Key}". Use the AWS CLI.`);
  const start = `/${Bucket}/`;
  return start + path.slice(start.length).replaceAll('/', '%2F');
}

export function newS3Client(config?: S3ClientConfig) {
  const client = new S3Client({
    ...clientConfig(),
    forcePathStyle: true,
    // The browser decodes a body with Content-Encoding before the SDK could compare its checksum.
    responseChecksumValidation: 'WHEN_REQUIRED',
    ...config,
  });
  client.middlewareStack.add(
    (next) => (args) => {
      const request = args.request as { path: string };
      request.path = protectPath(request.path, args.input as object);
      return next(args);
    },
    { step: 'build' },
  );
  return client;
}

let current: S3Client | undefined;

export const s3 = service('s3api', () => {
  current = newS3Client();
  return current;
});

/** Returns the time of the server, as far as calls have shown that the browser's clock is wrong. */
export const serverTime = () => new Date(Date.now() + (current?.config.systemClockOffset ?? 0));
