import {
  CancelKeyDeletionCommand,
  CreateAliasCommand,
  CreateKeyCommand,
  DisableKeyCommand,
  EnableKeyCommand,
  type KeyMetadata,
  type KeySpec,
  type KeyUsageType,
  ScheduleKeyDeletionCommand,
} from '@aws-sdk/client-kms';
import { Call } from '../aws/call';
import { kms } from '../aws/kms';
import { action } from '../parts/action';
import { SelectField, TextField } from '../parts/fields';
import { State, time } from '../parts/format';
import { pageSize, ResourceTable } from '../parts/table';
import { type Tag, TagsField } from '../parts/tags';
import { aliasName } from './aliases';
import { allKeys, described, keyURL, type ListedKey, matches } from './listing';

const rsa = ['RSA_2048', 'RSA_3072', 'RSA_4096'] as const;

/** The uses of keys, with the specs that the server has for each. The first spec is the usual one. */
const usages: { value: KeyUsageType; label: string; description: string; specs: KeySpec[] }[] = [
  {
    value: 'ENCRYPT_DECRYPT',
    label: 'Encrypt and decrypt',
    description: 'Only a symmetric key can encrypt objects and volumes.',
    specs: ['SYMMETRIC_DEFAULT', ...rsa],
  },
  {
    value: 'SIGN_VERIFY',
    label: 'Sign and verify',
    description: 'A key pair whose public key anybody can verify with.',
    specs: ['ECC_NIST_P256', 'ECC_NIST_P384', 'ECC_NIST_P521', 'ECC_NIST_EDWARDS25519', ...rsa],
  },
  {
    value: 'GENERATE_VERIFY_MAC',
    label: 'Generate and verify MACs',
    description: 'A secret key for message authentication codes.',
    specs: ['HMAC_256', 'HMAC_224', 'HMAC_384', 'HMAC_512'],
  },
];

const usage = (value: string | undefined) => usages.find((u) => u.value === value);

export const usageOf = (key: KeyMetadata | undefined) => usage(key?.KeyUsage)?.label ?? key?.KeyUsage;

export const toKMSTags = (tags: Tag[]) => tags.map((tag) => ({ TagKey: tag.Key, TagValue: tag.Value }));

function createKey() {
  // The alias is a call of its own, so that a second attempt after a refused alias creates no second key.
  let created: string | undefined;
  return action({
    label: 'Create key',
    needs: 'kms:CreateKey',
    primary: true,
    initial: {
      alias: '',
      description: '',
      KeyUsage: 'ENCRYPT_DECRYPT' as KeyUsageType,
      KeySpec: 'SYMMETRIC_DEFAULT' as KeySpec,
      tags: [] as Tag[],
    },
    fields: (form) => (
      <>
        <TextField label="Alias" description="A name for the key. It is optional." {...form.bind('alias')} />
        <TextField label="Description" {...form.bind('description')} />
        <SelectField
          label="Key usage"
          choices={usages}
          value={form.values.KeyUsage}
          onChange={(KeyUsage) => form.set({ KeyUsage, KeySpec: usage(KeyUsage)?.specs[0] })}
        />
        <SelectField label="Key spec" choices={usage(form.values.KeyUsage)?.specs ?? []} {...form.bind('KeySpec')} />
        <TagsField {...form.bind('tags')} />
      </>
    ),
    calls: ({ alias, description, tags, ...type }): Call<unknown>[] => {
      const Tags = tags.length > 0 ? toKMSTags(tags) : undefined;
      const create = kms(CreateKeyCommand, { ...type, Description: description || undefined, Tags }).map((out) => {
        created = out.KeyMetadata?.KeyId;
        return out;
      });
      if (!alias) return [create];
      const name = (TargetKeyId?: string) => kms(CreateAliasCommand, { AliasName: aliasName(alias), TargetKeyId });
      return [
        create.shownAs(`key=$(${create.cli} --query KeyMetadata.KeyId --output text)`),
        Call.of(`${name().cli} --target-key-id "$key"`, (signal) => name(created).run(signal)),
      ];
    },
    done: () => `The key ${created} is created.`,
    next: () => keyURL(created),
  });
}

/** Returns the actions that change the state of keys. Each action applies only if it fits all of the keys. */
export function stateActions(keys: Pick<ListedKey, 'id' | 'aliases' | 'metadata'>[]) {
  const names = keys.map((key) => (key.aliases[0] ? `${key.id} (${key.aliases[0]})` : key.id));
  // The state of a key that the user may not describe is unknown, so the server decides.
  const unless = (...states: string[]) =>
    keys.length === 0 ||
    keys.some(({ metadata: m }) => m && (m.KeyManager === 'AWS' || !states.includes(m.KeyState ?? '')));
  return [
    action({
      label: 'Enable',
      needs: 'kms:EnableKey',
      disabled: unless('Disabled'),
      calls: () => keys.map((key) => kms(EnableKeyCommand, { KeyId: key.id })),
      done: `Enabled: ${names.join(', ')}.`,
    }),
    action({
      label: 'Disable',
      needs: 'kms:DisableKey',
      disabled: unless('Enabled'),
      fields: () => 'While a key is disabled, nothing that it has encrypted can be read. You can enable it again.',
      calls: () => keys.map((key) => kms(DisableKeyCommand, { KeyId: key.id })),
      done: `Disabled: ${names.join(', ')}.`,
    }),
    action({
      label: 'Schedule deletion',
      needs: 'kms:ScheduleKeyDeletion',
      disabled: unless('Enabled', 'Disabled'),
      destroys: names.map((name) => `key ${name} and all data that it has encrypted, when the waiting period ends`),
      initial: { days: '30' },
      fields: (form) => (
        <TextField
          label="Waiting period (days)"
          description="7 to 30. During this period, the key cannot be used, and you can cancel the deletion."
          type="number"
          {...form.bind('days')}
        />
      ),
      calls: ({ days }) =>
        keys.map((key) => kms(ScheduleKeyDeletionCommand, { KeyId: key.id, PendingWindowInDays: Number(days) })),
      done: (out) => `To be deleted on ${time(out.DeletionDate)}: ${names.join(', ')}.`,
    }),
    action({
      label: 'Cancel deletion',
      needs: 'kms:CancelKeyDeletion',
      disabled: unless('PendingDeletion'),
      fields: () => 'A key stays disabled until you enable it.',
      calls: () => keys.map((key) => kms(CancelKeyDeletionCommand, { KeyId: key.id })),
      done: `No longer to be deleted: ${names.join(', ')}.`,
    }),
  ];
}

const keysPage = (filter: string, token = '0') =>
  allKeys.chain(`page ${token} ${filter}`, async (all, signal) => {
    const [keys, end] = [all.filter((key) => matches(key, filter)), Number(token) + pageSize];
    const items = await described(keys.slice(Number(token), end), signal);
    return { items, next: end < keys.length ? `${end}` : undefined };
  });

export function Keys() {
  return (
    <ResourceTable
      page
      title="Keys"
      filter="Find by alias or ID"
      rows={keysPage}
      id={(key) => key.aliases[0] ?? key.id}
      href={(key) => keyURL(key.id)}
      columns={{
        Key: (key) => key.aliases.join(', ') || key.id,
        ID: (key) => key.id,
        State: ({ metadata }) => (metadata ? <State value={metadata.KeyState} /> : 'You may not describe this key'),
        Usage: ({ metadata }) => usageOf(metadata),
        'Key spec': ({ metadata }) => metadata?.KeySpec,
        Description: ({ metadata }) => metadata?.Description,
      }}
      empty="There are no keys yet. A key encrypts objects, volumes or your own data, or signs messages."
      actions={(keys) => [...stateActions(keys), createKey()]}
    />
  );
}
