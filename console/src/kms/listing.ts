import {
  DescribeKeyCommand,
  type KeyMetadata,
  ListAliasesCommand,
  ListKeysCommand,
  ListResourceTagsCommand,
} from '@aws-sdk/client-kms';
import { allPages } from '../aws/call';
import { kms } from '../aws/kms';

/** The refusals that leave a key in a list, with less to show. Each key has a policy of its own. */
export const unreadable = ['AccessDeniedException', 'NotFoundException'];

/** KMS has no filters and no call that describes several keys. A view makes at most this many calls for single keys. */
export const maxLookups = 50;

export interface ListedKey {
  id: string;
  arn: string;
  aliases: string[];
  metadata?: KeyMetadata | undefined;
}

export const keyURL = (id = '') => `/kms/keys/${encodeURIComponent(id)}`;

export const listAliases = (KeyId?: string) =>
  allPages((Marker) =>
    kms(ListAliasesCommand, { KeyId, Limit: 1000, Marker }).map((out) => ({
      items: out.Aliases ?? [],
      next: out.NextMarker,
    })),
  );

/** The quota of tags is the size of a page. */
export const listTags = (KeyId: string) => kms(ListResourceTagsCommand, { KeyId }).map((out) => out.Tags ?? []);

/** The keys of the account, of which there are at most 10,000, in the order of their aliases. */
export const allKeys = allPages((Marker) =>
  kms(ListKeysCommand, { Limit: 1000, Marker }).map((out) => ({ items: out.Keys ?? [], next: out.NextMarker })),
).chain('with aliases', async (keys, signal) => {
  const byId = new Map<string, ListedKey>();
  for (const { KeyId = '', KeyArn = '' } of keys) byId.set(KeyId, { id: KeyId, arn: KeyArn, aliases: [] });
  const aliases = await listAliases()
    .optional(...unreadable)
    .run(signal);
  for (const { TargetKeyId = '', AliasName = '' } of aliases ?? []) byId.get(TargetKeyId)?.aliases.push(AliasName);
  const order = (key: ListedKey) => key.aliases[0] ?? `~${key.id}`;
  return [...byId.values()].sort((a, b) => (order(a) < order(b) ? -1 : 1));
});

export const matches = (key: ListedKey, text: string) =>
  key.arn === text || [key.id, ...key.aliases].some((name) => name.toLowerCase().includes(text.toLowerCase()));

/** Adds the metadata to the keys that the user may describe. */
export const described = (keys: ListedKey[], signal: AbortSignal) =>
  Promise.all(
    keys.map(async (key): Promise<ListedKey> => {
      const describe = kms(DescribeKeyCommand, { KeyId: key.id }).optional(...unreadable);
      return { ...key, metadata: (await describe.run(signal))?.KeyMetadata };
    }),
  );

const isUnfit = ({ metadata }: ListedKey) =>
  metadata && (metadata.KeySpec !== 'SYMMETRIC_DEFAULT' || !metadata.Enabled || metadata.KeyManager === 'AWS');

/** The choices of a field for the ARN of a key that encrypts objects or volumes. */
export const encryptionKeys = allKeys.chain('for encryption', async (keys, signal) =>
  [...(await described(keys.slice(0, maxLookups), signal)), ...keys.slice(maxLookups)]
    .filter((key) => !isUnfit(key))
    .map((key) => ({ value: key.arn, label: key.aliases[0] ?? key.id, description: key.metadata?.Description })),
);
