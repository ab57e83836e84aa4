import { type HeadObjectOutput, UpdateObjectEncryptionCommand } from '@aws-sdk/client-s3';
import AttributeEditor from '@cloudscape-design/components/attribute-editor';
import Input from '@cloudscape-design/components/input';
import { s3 } from '../aws/s3';
import { action } from '../parts/action';
import { kmsKeyLink } from '../parts/arn';
import { type Binding, TextField } from '../parts/fields';
import { yesNo } from '../parts/format';
import { Panel, Properties } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { metadataOf, rewrite } from './copy';
import type { Address } from './keys';

interface Props {
  object: Address;
  head: HeadObjectOutput;
}

type Header = [name: string, value: string];

const standard = {
  'content-type': 'ContentType',
  'cache-control': 'CacheControl',
  'content-disposition': 'ContentDisposition',
  'content-encoding': 'ContentEncoding',
  'content-language': 'ContentLanguage',
} as const;

const userPrefix = 'x-amz-meta-';

const headersOf = (head: HeadObjectOutput): Header[] => [
  ...Object.entries(standard).flatMap(([name, field]): Header[] => (head[field] ? [[name, head[field]]] : [])),
  ...Object.entries(head.Metadata ?? {}).map(([name, value]): Header => [userPrefix + name, value]),
];

/** Returns the parameters of a request that has exactly these headers. */
function parametersOf(headers: Header[]) {
  const all = new Map(headers.map(([name, value]) => [name.toLowerCase(), value]));
  if (all.size < headers.length) throw new Error('Each name may occur only once.');
  for (const [name, value] of all) {
    if (!Object.hasOwn(standard, name) && !/^x-amz-meta-[\w!#$%&'*+.^`|~-]+$/.test(name)) {
      throw new Error(`A name is ${Object.keys(standard).join(', ')}, or begins with ${userPrefix}.`);
    }
    if (/[^ -~]/.test(value)) throw new Error(`A browser can send only ASCII as the value of ${name}.`);
  }
  const user = [...all].filter(([name]) => name.startsWith(userPrefix));
  return {
    ...Object.fromEntries(Object.entries(standard).map(([name, field]) => [field, all.get(name)])),
    Metadata: Object.fromEntries(user.map(([name, value]) => [name.slice(userPrefix.length), value])),
  };
}

function HeadersField({ value, onChange }: Binding<Header[]>) {
  const input = (part: 0 | 1) => (header: Header, index: number) => (
    <Input
      value={header[part]}
      onChange={(e) => onChange(value.with(index, header.with(part, e.detail.value) as Header))}
    />
  );
  return (
    <AttributeEditor
      items={value}
      definition={[
        { label: 'Name', control: input(0) },
        { label: 'Value', control: input(1) },
      ]}
      addButtonText="Add metadata"
      removeButtonText="Remove"
      onAddButtonClick={() => onChange([...value, [userPrefix, '']])}
      onRemoveButtonClick={({ detail }) => onChange(value.toSpliced(detail.itemIndex, 1))}
    />
  );
}

const editMetadata = ({ object, head }: Props) =>
  action({
    label: 'Edit metadata',
    needs: 's3:PutObject',
    long: true,
    wide: true,
    initial: { headers: headersOf(head) },
    fields: (form) => (
      <>
        S3 changes metadata by copying the object onto itself. The copy keeps tags and encryption, but not an access
        control list, a retention or a legal hold.
        <HeadersField {...form.bind('headers')} />
      </>
    ),
    calls: ({ headers }, report) =>
      rewrite(object, head, { MetadataDirective: 'REPLACE', ...metadataOf(head), ...parametersOf(headers) }, report),
    done: 'The metadata is saved.',
  });

export function Metadata({ object, head }: Props) {
  return (
    <ResourceTable
      title="Metadata"
      rows={headersOf(head)}
      id={([name]) => name}
      columns={{ Name: ([name]) => name, Value: ([, value]) => value }}
      actions={() => (object.VersionId ? [] : [editMetadata({ object, head })])}
    />
  );
}

const encryptionNames: Record<string, string> = {
  AES256: 'SSE-S3: server-managed key',
  'aws:kms': 'SSE-KMS: a KMS key',
  'aws:kms:dsse': 'DSSE-KMS: two layers with a KMS key',
};

const changeKey = ({ object, head }: Props) =>
  action({
    label: 'Change key',
    needs: 's3:UpdateObjectEncryption',
    initial: { KMSKeyArn: head.SSEKMSKeyId ?? '' },
    fields: (form) => (
      <TextField
        label="KMS key ARN"
        description="The object's data key is encrypted with this key. The content is not written again."
        {...form.bind('KMSKeyArn')}
      />
    ),
    calls: ({ KMSKeyArn }) => {
      const SSEKMS = { KMSKeyArn, BucketKeyEnabled: head.BucketKeyEnabled };
      return s3(UpdateObjectEncryptionCommand, { ...object, ObjectEncryption: { SSEKMS } });
    },
    done: 'The key is changed.',
  });

export function Encryption({ object, head }: Props) {
  const { ServerSideEncryption: type, SSEKMSKeyId: arn } = head;
  if (!type) return <Panel title="Encryption">The object is not encrypted.</Panel>;
  const key = kmsKeyLink(arn);
  return (
    <Panel title="Encryption" actions={[changeKey({ object, head })]}>
      <Properties of={{ Type: encryptionNames[type] ?? type, Key: key, 'Bucket key': yesNo(head.BucketKeyEnabled) }} />
    </Panel>
  );
}
