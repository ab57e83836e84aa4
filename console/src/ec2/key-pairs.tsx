import {
  CreateKeyPairCommand,
  DeleteKeyPairCommand,
  DescribeKeyPairsCommand,
  ImportKeyPairCommand,
  type KeyPairInfo,
  type KeyType,
} from '@aws-sdk/client-ec2';
import Button from '@cloudscape-design/components/button';
import { useParams } from 'wouter';
import { ec2 } from '../aws/ec2';
import { action } from '../parts/action';
import { SelectField, TextField } from '../parts/fields';
import { Code, saveFile, time } from '../parts/format';
import { DetailPage, Stack } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { EC2Tags } from './tags';

export const keyPairs = ec2(DescribeKeyPairsCommand, {}).map((out) => out.KeyPairs ?? []);

/** `created` gets the name of the new key pair. */
export const createKeyPair = (created?: (name: string) => void) =>
  action({
    label: 'Create key pair',
    needs: 'ec2:CreateKeyPair',
    primary: true,
    initial: { KeyName: '', KeyType: 'ed25519' as KeyType },
    fields: (form) => (
      <>
        <TextField label="Name" {...form.bind('KeyName')} />
        <SelectField label="Type" choices={['ed25519', 'rsa']} {...form.bind('KeyType')} />
      </>
    ),
    calls: (values) =>
      ec2(CreateKeyPairCommand, values).map((key) => {
        created?.(values.KeyName);
        return key;
      }),
    done: (key) => `The key pair ${key.KeyName} is created.`,
    result: (key) => (
      <Stack>
        Save the private key now. It cannot be read again.
        <Button iconName="download" onClick={() => saveFile(`${key.KeyName}.pem`, key.KeyMaterial ?? '')}>
          Save the private key
        </Button>
      </Stack>
    ),
  });

const importKeyPair = action({
  label: 'Import key pair',
  needs: 'ec2:ImportKeyPair',
  initial: { KeyName: '', key: '' },
  fields: (form) => (
    <>
      <TextField label="Name" {...form.bind('KeyName')} />
      <TextField label="Public key" placeholder="ssh-ed25519 AAAA…" rows={4} {...form.bind('key')} />
    </>
  ),
  calls: ({ KeyName, key }) => ec2(ImportKeyPairCommand, { KeyName, PublicKeyMaterial: new TextEncoder().encode(key) }),
  done: (key) => `The key pair ${key.KeyName} is imported.`,
});

const deleteKeyPairs = (keys: KeyPairInfo[]) =>
  action({
    label: 'Delete',
    needs: 'ec2:DeleteKeyPair',
    disabled: keys.length === 0,
    destroys: keys.map((key) => `key pair ${key.KeyName}`),
    calls: () => keys.map(({ KeyPairId }) => ec2(DeleteKeyPairCommand, { KeyPairId })),
    done: `Deleted: ${keys.map((key) => key.KeyName).join(', ')}.`,
    next: '/ec2/key-pairs',
  });

export function KeyPairs() {
  return (
    <ResourceTable
      page
      title="Key pairs"
      rows={keyPairs}
      id={(key) => key.KeyName ?? ''}
      href={(key) => `/ec2/key-pairs/${key.KeyPairId}`}
      columns={{
        Name: (key) => key.KeyName,
        ID: (key) => key.KeyPairId,
        Type: (key) => key.KeyType,
        Created: (key) => time(key.CreateTime),
      }}
      actions={(keys) => [deleteKeyPairs(keys), importKeyPair, createKeyPair()]}
    />
  );
}

export function KeyPair() {
  const { id } = useParams<{ id: string }>();
  return (
    <DetailPage
      title={id}
      call={ec2(DescribeKeyPairsCommand, { KeyPairIds: [id], IncludePublicKey: true }).map((out) => out.KeyPairs?.[0])}
      properties={(key) => ({
        Name: key.KeyName,
        Type: key.KeyType,
        Created: time(key.CreateTime),
        Fingerprint: key.KeyFingerprint,
        'Public key': <Code name="public key" text={key.PublicKey ?? ''} />,
      })}
      actions={(key) => [deleteKeyPairs([key])]}
      tabs={(key) => ({ Tags: <EC2Tags id={id} tags={key.Tags} /> })}
    />
  );
}
