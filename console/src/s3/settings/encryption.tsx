import {
  DeleteBucketEncryptionCommand,
  GetBucketEncryptionCommand,
  PutBucketEncryptionCommand,
  type ServerSideEncryptionConfiguration,
  type ServerSideEncryptionRule,
} from '@aws-sdk/client-s3';
import { s3 } from '../../aws/s3';
import { encryptionKeys } from '../../kms/listing';
import { kmsKeyLink } from '../../parts/arn';
import { CheckField, SelectField } from '../../parts/fields';
import { yesNo } from '../../parts/format';
import { Properties } from '../../parts/page';
import { Draft } from './draft';
import { SettingPanel } from './setting';

const methods = [
  {
    value: 'AES256',
    label: 'SSE-S3',
    description: 'With a server-managed key. Anyone who can read an object can decrypt it.',
  },
  {
    value: 'aws:kms',
    label: 'SSE-KMS',
    description: 'With a KMS key, which readers and writers must be allowed to use.',
  },
  { value: 'aws:kms:dsse', label: 'DSSE-KMS', description: 'Like SSE-KMS, with two layers of encryption.' },
];

const defaultKey = { value: '', label: 'alias/aws/s3', description: "The default key of the writer's account." };

const blocksCustomerKeys = (rule?: ServerSideEncryptionRule) =>
  !!rule?.BlockedEncryptionTypes?.EncryptionType?.includes('SSE-C');

function fields(document: Draft<ServerSideEncryptionConfiguration>) {
  const rule = document.at('Rules').item(0);
  const byDefault = rule.at('ApplyServerSideEncryptionByDefault');
  const { SSEAlgorithm, KMSMasterKeyID } = byDefault.value ?? {};
  const method = new Draft(SSEAlgorithm, (m) =>
    byDefault.merge({ SSEAlgorithm: m, KMSMasterKeyID: m === 'AES256' ? undefined : KMSMasterKeyID }),
  );
  return (
    <>
      <SelectField label="Method" choices={methods} {...method.text()} />
      {SSEAlgorithm?.startsWith('aws:kms') && (
        <SelectField
          label="KMS key"
          choices={encryptionKeys.map((keys) => [defaultKey, ...keys])}
          {...byDefault.at('KMSMasterKeyID').text()}
        />
      )}
      <CheckField
        label="Block customer-provided keys (SSE-C)"
        value={blocksCustomerKeys(rule.value)}
        onChange={(on) => rule.merge({ BlockedEncryptionTypes: { EncryptionType: [on ? 'SSE-C' : 'NONE'] } })}
      />
    </>
  );
}

function show({ Rules: [rule] = [] }: ServerSideEncryptionConfiguration) {
  const { SSEAlgorithm, KMSMasterKeyID: key } = rule?.ApplyServerSideEncryptionByDefault ?? {};
  const link = kmsKeyLink(key);
  return (
    <Properties
      of={{
        Method: methods.find((method) => method.value === SSEAlgorithm)?.label,
        'KMS key': link || (SSEAlgorithm?.startsWith('aws:kms') && defaultKey.label),
        'SSE-C blocked': yesNo(blocksCustomerKeys(rule)),
      }}
    />
  );
}

export function Encryption({ Bucket }: { Bucket: string }) {
  return (
    <SettingPanel<ServerSideEncryptionConfiguration>
      title="Default encryption"
      name="encryption"
      needs="s3:PutEncryptionConfiguration"
      description="Applies to new objects whose writer asks for no encryption. Existing objects stay as they are."
      read={s3(GetBucketEncryptionCommand, { Bucket })
        .optional('ServerSideEncryptionConfigurationNotFoundError')
        .map((out) => out?.ServerSideEncryptionConfiguration)}
      write={(document) => s3(PutBucketEncryptionCommand, { Bucket, ServerSideEncryptionConfiguration: document })}
      remove={s3(DeleteBucketEncryptionCommand, { Bucket })}
      initial={{ Rules: [{ ApplyServerSideEncryptionByDefault: { SSEAlgorithm: 'AES256' } }] }}
      fields={fields}
      show={show}
      absent="Objects are encrypted only if their writer asks for it."
    />
  );
}
