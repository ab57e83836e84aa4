import { type AccessKey, CreateAccessKeyCommand, CreateUserCommand, PutUserPolicyCommand } from '@aws-sdk/client-iam';
import Alert from '@cloudscape-design/components/alert';
import FormField from '@cloudscape-design/components/form-field';
import RadioGroup from '@cloudscape-design/components/radio-group';
import Tabs from '@cloudscape-design/components/tabs';
import type { Call } from '../aws/call';
import { quote } from '../aws/cli';
import { iam } from '../aws/iam';
import { action } from '../parts/action';
import { TextField } from '../parts/fields';
import { Code } from '../parts/format';
import { Stack } from '../parts/page';
import { settings } from '../settings';

const read = `ListBucket ListBucketVersions GetBucketLocation GetBucketVersioning GetObject GetObjectVersion
  GetObjectTagging`;
const write = `${read} PutObject ListBucketMultipartUploads ListMultipartUploadParts AbortMultipartUpload`;

const levels = [
  { value: 'read', label: 'Read', description: 'List and download.', actions: read },
  {
    value: 'write',
    label: 'Read and write',
    description: 'Also upload and delete. Old versions cannot be deleted.',
    actions: `${write} DeleteObject PutObjectTagging`, // by a tag, a lifecycle rule may delete too
  },
  {
    value: 'upload',
    label: 'Write without delete',
    description: 'List, download and upload. Without versioning, an upload can still overwrite an object.',
    actions: write,
  },
] as const;

/** Returns the calls that create a user who may do only some actions in one bucket. The last returns the AccessKey. */
export function createBucketUser(
  UserName: string,
  PolicyName: string,
  bucket: string,
  actions: string,
): Call<unknown>[] {
  // The name may come from a link, and must not become a pattern.
  if (!/^[\w.-]+$/.test(bucket)) throw new Error(`"${bucket}" is not a valid bucket name.`);
  const Action = actions.split(/\s+/).map((name) => `s3:${name}`);
  const Resource = [`arn:aws:s3:::${bucket}`, `arn:aws:s3:::${bucket}/*`];
  const PolicyDocument = JSON.stringify({ Version: '2012-10-17', Statement: [{ Effect: 'Allow', Action, Resource }] });
  return [
    iam(CreateUserCommand, { UserName }),
    iam(PutUserPolicyCommand, { UserName, PolicyName, PolicyDocument }),
    iam(CreateAccessKeyCommand, { UserName }).map((out) => out.AccessKey),
  ];
}

function toolSettings(bucket: string, { AccessKeyId: key = '', SecretAccessKey: secret = '' }: AccessKey) {
  const { endpoint, region } = settings;
  const { host, protocol } = new URL(endpoint);
  return {
    'AWS CLI and SDKs': `unset AWS_SESSION_TOKEN
export AWS_ACCESS_KEY_ID=${key}
export AWS_SECRET_ACCESS_KEY=${quote(secret)}
export AWS_ENDPOINT_URL=${quote(endpoint)}
export AWS_REGION=${region} AWS_DEFAULT_REGION=${region}`,
    rclone: `# ~/.config/rclone/rclone.conf
[${bucket}]
type = s3
provider = Other
endpoint = ${endpoint}
region = ${region}
access_key_id = ${key}
secret_access_key = ${secret}
no_check_bucket = true`,
    s3cmd: `# ~/.s3cfg
[default]
host_base = ${host}
host_bucket = ${host}
use_https = ${protocol === 'https:' ? 'True' : 'False'}
bucket_location = ${region}
access_key = ${key}
secret_key = ${secret}`,
    'Other tools': `Endpoint:   ${endpoint}
Region:     ${region}
Bucket:     ${bucket}
Addressing: path style
Access key: ${key}
Secret key: ${secret}`,
  };
}

export function createBucketKey(bucket: string) {
  const usualName = (level: string) => `${bucket.slice(0, 57)}-${level}`;
  return action({
    label: 'Create access key',
    needs: 'iam:CreateUser',
    wide: true,
    initial: { level: 'read', user: '' },
    fields: ({ values, bind, set }) => (
      <>
        <FormField
          label={`Access to ${bucket}`}
          constraintText="For objects that a KMS key of yours encrypts, also give the user permissions to that key."
        >
          <RadioGroup items={levels} value={values.level} onChange={({ detail }) => set({ level: detail.value })} />
        </FormField>
        <TextField
          label="User name"
          description="The key belongs to a new IAM user. Delete the user to revoke the key."
          placeholder={usualName(values.level)}
          {...bind('user')}
        />
      </>
    ),
    calls: ({ level, user }) => {
      const { actions } = levels.find(({ value }) => value === level) ?? levels[0];
      return createBucketUser(user || usualName(level), bucket, bucket, actions);
    },
    done: (key) => `The user ${(key as AccessKey).UserName} is created.`,
    result: (key) => (
      <Stack>
        <Alert type="warning">Save the settings for your tool now. The secret cannot be read again.</Alert>
        <Tabs
          i18nStrings={{ scrollLeftAriaLabel: 'Scroll left', scrollRightAriaLabel: 'Scroll right' }}
          tabs={Object.entries(toolSettings(bucket, key as AccessKey)).map(([label, text], i) => ({
            id: `${i}`,
            label,
            content: <Code name="settings" text={text} />,
          }))}
        />
      </Stack>
    ),
  });
}
