import { AbortMultipartUploadCommand, type MultipartUpload } from '@aws-sdk/client-s3';
import { s3 } from '../../aws/s3';
import { action } from '../../parts/action';
import { time } from '../../parts/format';
import { pageSize, ResourceTable } from '../../parts/table';
import { count } from '../keys';
import { listUploads } from '../listing';

const abort = (Bucket: string, uploads: MultipartUpload[]) =>
  action({
    label: 'Abort',
    needs: 's3:AbortMultipartUpload',
    disabled: uploads.length === 0,
    destroys: uploads.map((upload) => `the parts of ${upload.Key}, begun ${time(upload.Initiated)}`),
    calls: () => uploads.map(({ Key, UploadId }) => s3(AbortMultipartUploadCommand, { Bucket, Key, UploadId })),
    done: `Aborted: ${count(uploads.length, 'upload')}.`,
  });

export function UnfinishedUploads({ bucket }: { bucket: string }) {
  return (
    <ResourceTable
      title="Incomplete multipart uploads"
      description="Multipart uploads of any client. Their parts take space until they are completed or aborted."
      filter="Find by prefix"
      rows={(Prefix, token) => listUploads({ Bucket: bucket, Prefix, MaxUploads: pageSize }, token)}
      id={(upload) => `${upload.Key} ${upload.UploadId}`}
      columns={{
        Key: (upload) => upload.Key,
        Initiated: (upload) => time(upload.Initiated),
        Initiator: (upload) => upload.Initiator?.DisplayName ?? upload.Initiator?.ID,
      }}
      actions={(uploads) => [abort(bucket, uploads)]}
    />
  );
}
