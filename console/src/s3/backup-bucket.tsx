import type { AccessKey } from '@aws-sdk/client-iam';
import {
  CreateBucketCommand,
  GetBucketLocationCommand,
  PutBucketLifecycleConfigurationCommand,
  PutObjectLockConfigurationCommand,
} from '@aws-sdk/client-s3';
import Alert from '@cloudscape-design/components/alert';
import type { Call } from '../aws/call';
import { quote } from '../aws/cli';
import { s3 } from '../aws/s3';
import { command } from '../operator/api';
import { action } from '../parts/action';
import { CheckField, TextField } from '../parts/fields';
import { Code } from '../parts/format';
import { Stack } from '../parts/page';
import { settings } from '../settings';
import { createBucketUser } from './bucket-key';

// The documents and the settings are those of cmd/internal/cli/backup_bucket.go.

const allowed = `ListBucket ListBucketVersions ListBucketMultipartUploads GetBucketLocation GetBucketVersioning
  GetBucketObjectLockConfiguration GetObject GetObjectVersion GetObjectRetention PutObject DeleteObject
  AbortMultipartUpload ListMultipartUploadParts`;

function toolSettings(bucket: string, { AccessKeyId: key = '', SecretAccessKey: secret = '' }: AccessKey) {
  const { endpoint, region } = settings;
  const lines = (prefix: string, values: Record<string, string>) =>
    Object.entries(values).map(([name, value]) => `export ${prefix}_${name}=${quote(value)}`);
  return [
    'unset AWS_SESSION_TOKEN',
    ...lines('AWS', { ACCESS_KEY_ID: key, SECRET_ACCESS_KEY: secret }),
    ...lines('AWS', { ENDPOINT_URL: endpoint, REGION: region, DEFAULT_REGION: region }),
    ...lines('RESTIC', { REPOSITORY: `s3:${endpoint}/${bucket}/restic` }),
    ...lines('PGBACKREST_REPO1', { TYPE: 's3', PATH: '/pgbackrest', S3_URI_STYLE: 'path', S3_ENDPOINT: endpoint }),
    ...lines('PGBACKREST_REPO1_S3', { REGION: region, BUCKET: bucket, KEY: key, KEY_SECRET: secret }),
    ...lines('RCLONE_CONFIG_BACKUP', { TYPE: 's3', PROVIDER: 'Other', ENV_AUTH: 'true' }),
    ...lines('RCLONE_CONFIG_BACKUP', { ENDPOINT: endpoint, REGION: region, NO_CHECK_BUCKET: 'true' }),
  ].join('\n');
}

export const createBackupBucket = action({
  label: 'Create backup target',
  needs: 'iam:CreateUser',
  initial: { Bucket: '', days: '30', quota: '', compliance: false },
  fields: (form) => (
    <>
      <TextField
        label="Name"
        description="Creates a bucket with Object Lock, and a user whose access key cannot delete versions."
        {...form.bind('Bucket')}
      />
      <TextField
        label="Days"
        description="How long new versions are locked, and deleted ones can be restored."
        {...form.bind('days')}
      />
      <TextField label="Quota (GiB)" description="Optional. Only operators may set it." {...form.bind('quota')} />
      <CheckField
        label="Compliance mode"
        description="Not even the root user can remove the lock."
        {...form.bind('compliance')}
      />
    </>
  ),
  calls: ({ Bucket, days, quota, compliance }): Call<unknown>[] => {
    const [Days, UserName, maxBytes] = [Number(days), `backup-${Bucket}`, Number(quota) * 2 ** 30];
    if (!/^[a-z0-9.-]{3,57}$/.test(Bucket))
      throw new Error('Enter 3 to 57 lowercase letters, digits, dots and hyphens.');
    if (!Number.isInteger(Days) || Days < 1 || Days > 36500) throw new Error('Enter 1 to 36500 days.');
    if (!/^\d{0,7}$/.test(quota)) throw new Error('The quota is a whole number.');
    const setQuota = ['admin', 'quota', 'set', '--bucket', Bucket, '--bytes', `${quota}GiB`];
    return [
      // CreateBucket may succeed for a bucket that exists, whose old versions the lifecycle rule would then delete.
      s3(GetBucketLocationCommand, { Bucket })
        .optional('NoSuchBucket')
        .map((found) => {
          if (found) throw new Error(`The bucket ${Bucket} exists. Choose another name.`);
          return found;
        }),
      s3(CreateBucketCommand, { Bucket, ObjectLockEnabledForBucket: true }),
      s3(PutObjectLockConfigurationCommand, {
        Bucket,
        ObjectLockConfiguration: {
          ObjectLockEnabled: 'Enabled',
          Rule: { DefaultRetention: { Mode: compliance ? 'COMPLIANCE' : 'GOVERNANCE', Days } },
        },
      }),
      s3(PutBucketLifecycleConfigurationCommand, {
        Bucket,
        LifecycleConfiguration: {
          Rules: [
            {
              ID: 'expire-deleted',
              Status: 'Enabled',
              Filter: {},
              NoncurrentVersionExpiration: { NoncurrentDays: Days },
              Expiration: { ExpiredObjectDeleteMarker: true },
              AbortIncompleteMultipartUpload: { DaysAfterInitiation: 7 },
            },
          ],
        },
      }),
      ...(maxBytes ? [command(setQuota, 'PUT', '/quotas', { bucket: Bucket, maxBytes })] : []),
      ...createBucketUser(UserName, 'backup', Bucket, allowed),
    ];
  },
  done: (_, { Bucket }) => `The bucket ${Bucket} and the user backup-${Bucket} are created.`,
  result: (key, { Bucket }) => (
    <Stack>
      <Alert type="warning">
        Save these settings for restic, pgBackRest and rclone now. The secret cannot be read again.
      </Alert>
      <Code name="settings" text={toolSettings(Bucket, key as AccessKey)} />
    </Stack>
  ),
});
