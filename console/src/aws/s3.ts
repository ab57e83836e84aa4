import { S3Client } from '@aws-sdk/client-s3';
import { clientConfig, service } from './call';

export const newS3Client = () => new S3Client({ ...clientConfig(), forcePathStyle: true });

export const s3 = service('s3api', newS3Client);
