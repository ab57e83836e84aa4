import { GetObjectCommand, type GetObjectCommandInput, HeadObjectCommand } from '@aws-sdk/client-s3';
import { getSignedUrl } from '@aws-sdk/s3-request-presigner';
import { Call } from '../aws/call';
import { newS3Client, s3, serverTime } from '../aws/s3';
import type { Address } from './keys';

/** Returns only the fields that name an object, so that no other field of a row gets into a request. */
export const addressOf = ({ Bucket, Key, VersionId }: Address): Address => ({ Bucket, Key, VersionId });

/** Fails with the server's message if the object cannot be read. */
export const checkReadable = (object: Address) =>
  s3(GetObjectCommand, { ...addressOf(object), Range: 'bytes=0-0', ResponseContentEncoding: 'identity' })
    .optional('InvalidRange')
    .chain('discard', async (out) => void (await out?.Body?.transformToByteArray()));

/** Reads the metadata. A refusal of HEAD has no body, so the same request as a GET supplies the reason. */
export function headObject(object: Address) {
  const head = s3(HeadObjectCommand, addressOf(object));
  const send = (signal: AbortSignal) =>
    head.run(signal).catch(async (error) => {
      if (error.$metadata?.httpStatusCode) await checkReadable(object).run(signal);
      throw error;
    });
  return Call.of(head.cli, send, head.key);
}

/** Returns a URL of the endpoint that reads an object without further credentials. */
export const presign = (input: GetObjectCommandInput, expiresIn: number) =>
  getSignedUrl(newS3Client(), new GetObjectCommand(input), { expiresIn, signingDate: serverTime() });
