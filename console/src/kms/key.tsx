import {
  DescribeKeyCommand,
  GetKeyPolicyCommand,
  GetPublicKeyCommand,
  type GrantListEntry,
  ListGrantsCommand,
  PutKeyPolicyCommand,
  RevokeGrantCommand,
  TagResourceCommand,
  UntagResourceCommand,
  UpdateKeyDescriptionCommand,
} from '@aws-sdk/client-kms';
import { useParams } from 'wouter';
import { allPages } from '../aws/call';
import { kms } from '../aws/kms';
import { action } from '../parts/action';
import { arnLinks } from '../parts/arn';
import { TextField } from '../parts/fields';
import { Code, State, time } from '../parts/format';
import { Load, useCall } from '../parts/load';
import { DetailPage, Panel } from '../parts/page';
import { PolicyDocument, PolicyField, policyText } from '../parts/policy';
import { ResourceTable } from '../parts/table';
import { TagsPanel } from '../parts/tags';
import { Aliases } from './aliases';
import { stateActions, toKMSTags, usageOf } from './keys';
import { listAliases, listTags } from './listing';
import { Rotation } from './rotation';

function KeyPolicy({ id: KeyId, managed }: { id: string; managed: boolean }) {
  const policy = kms(GetKeyPolicyCommand, { KeyId }).map((out) => out.Policy ?? '');
  const { data } = useCall(policy);
  const edit = action({
    label: 'Edit policy',
    needs: 'kms:PutKeyPolicy',
    wide: true,
    initial: { Policy: policyText(data ?? '') },
    fields: (form) => (
      <PolicyField
        label="Policy"
        description="The server refuses a policy that would not let you replace it."
        kind="resource"
        {...form.bind('Policy')}
      />
    ),
    calls: ({ Policy }) => kms(PutKeyPolicyCommand, { KeyId, Policy }),
    done: 'The key policy is saved.',
  });
  return (
    <Panel
      title="Key policy"
      description="A statement for the account's root leaves the decision to the policies of users and roles."
      actions={data && !managed ? [edit] : []}
    >
      <Load call={policy}>{(text) => <PolicyDocument document={text} />}</Load>
    </Panel>
  );
}

const revokeGrants = (KeyId: string, grants: GrantListEntry[]) =>
  action({
    label: 'Revoke',
    needs: 'kms:RevokeGrant',
    disabled: grants.length === 0,
    destroys: grants.map((grant) => `grant ${grant.Name || grant.GrantId} for ${grant.GranteePrincipal}`),
    calls: () => grants.map(({ GrantId }) => kms(RevokeGrantCommand, { KeyId, GrantId })),
    done: `Revoked: ${grants.map((grant) => grant.Name || grant.GrantId).join(', ')}.`,
  });

function constraintsOf({ Constraints = {} }: GrantListEntry) {
  const { EncryptionContextEquals: equals, EncryptionContextSubset: subset } = Constraints;
  const pairs = Object.entries(equals ?? subset ?? {}).map(([key, value]) => `${key}=${value}`);
  return pairs.length > 0 && `Encryption context ${equals ? 'equals' : 'includes'} ${pairs.join(', ')}`;
}

function Grants({ id: KeyId }: { id: string }) {
  return (
    <ResourceTable
      title="Grants"
      description="A grant allows operations besides those that the key policy allows."
      rows={allPages((Marker) =>
        kms(ListGrantsCommand, { KeyId, Marker }).map((out) => ({ items: out.Grants ?? [], next: out.NextMarker })),
      )}
      id={(grant) => grant.GrantId ?? ''}
      columns={{
        Name: (grant) => grant.Name || grant.GrantId,
        Grantee: (grant) => arnLinks(grant.GranteePrincipal),
        Operations: (grant) => grant.Operations?.join(', '),
        Constraints: (grant) => constraintsOf(grant),
        Created: (grant) => time(grant.CreationDate),
      }}
      actions={(grants) => [revokeGrants(KeyId, grants)]}
    />
  );
}

function PublicKey({ id: KeyId }: { id: string }) {
  const pem = kms(GetPublicKeyCommand, { KeyId }).map(({ PublicKey = [] }) => {
    const lines = btoa(String.fromCharCode(...PublicKey)).match(/.{1,64}/g) ?? [];
    return ['-----BEGIN PUBLIC KEY-----', ...lines, '-----END PUBLIC KEY-----', ''].join('\n');
  });
  return (
    <Panel title="Public key">
      <Load call={pem}>{(text) => <Code name="public key" text={text} />}</Load>
    </Panel>
  );
}

function KeyTags({ id: KeyId }: { id: string }) {
  return (
    <TagsPanel
      needs={['kms:UntagResource', 'kms:TagResource']}
      tags={listTags(KeyId).map((tags) => tags.map((tag) => ({ Key: tag.TagKey ?? '', Value: tag.TagValue ?? '' })))}
      save={({ changed, removed }) => [
        ...(removed.length ? [kms(UntagResourceCommand, { KeyId, TagKeys: removed })] : []),
        ...(changed.length ? [kms(TagResourceCommand, { KeyId, Tags: toKMSTags(changed) })] : []),
      ]}
    />
  );
}

/** The page of a key, which the URL names by ID, ARN or alias. */
export function Key() {
  const name = useParams<{ id: string }>().id.replace(/%3A|%2F/gi, decodeURIComponent);
  const describe = kms(DescribeKeyCommand, { KeyId: name }).map((out) => out.KeyMetadata);
  const key = useCall(describe).data;
  // Only its ARN names a key of another account.
  const id = (name.startsWith('arn:') ? key?.Arn : key?.KeyId) ?? name;
  const aliases = useCall(key && listAliases(id)).data?.map((alias) => alias.AliasName ?? '') ?? [];
  const managed = key?.KeyManager === 'AWS';
  const editDescription = action({
    label: 'Edit description',
    needs: 'kms:UpdateKeyDescription',
    disabled: managed || key?.KeyState === 'PendingDeletion',
    initial: { Description: key?.Description ?? '' },
    fields: (form) => <TextField label="Description" {...form.bind('Description')} />,
    calls: ({ Description }) => kms(UpdateKeyDescriptionCommand, { KeyId: id, Description }),
    done: 'The description is saved.',
  });
  return (
    <DetailPage
      title={aliases[0] ?? name}
      call={describe}
      properties={(k) => ({
        Aliases: aliases.join(', '),
        State: <State value={k.KeyState} />,
        ...(k.DeletionDate && { 'Scheduled deletion date': time(k.DeletionDate) }),
        Description: k.Description,
        Usage: usageOf(k),
        'Key spec': k.KeySpec,
        Algorithms: (k.SigningAlgorithms ?? k.MacAlgorithms ?? k.EncryptionAlgorithms)?.join(', '),
        'Managed by': managed ? 'The server' : 'The account',
        Created: time(k.CreationDate),
        ARN: <Code name="ARN" text={k.Arn ?? ''} />,
      })}
      actions={(metadata) => [editDescription, ...stateActions([{ id, aliases, metadata }])]}
      tabs={(k) => ({
        Policy: <KeyPolicy id={id} managed={managed} />,
        Aliases: <Aliases id={id} managed={managed} />,
        ...(k.KeySpec === 'SYMMETRIC_DEFAULT' && { Rotation: <Rotation id={id} managed={managed} /> }),
        ...(/^(RSA|ECC)/.test(k.KeySpec ?? '') && { 'Public key': <PublicKey id={id} /> }),
        Grants: <Grants id={id} />,
        Tags: <KeyTags id={id} />,
      })}
    />
  );
}
