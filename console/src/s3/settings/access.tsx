import {
  type AccessControlPolicy,
  GetBucketAclCommand,
  GetBucketOwnershipControlsCommand,
  GetPublicAccessBlockCommand,
  type Grant,
  type OwnershipControls,
  type PublicAccessBlockConfiguration,
  PutBucketAclCommand,
  PutBucketOwnershipControlsCommand,
  PutPublicAccessBlockCommand,
} from '@aws-sdk/client-s3';
import { s3 } from '../../aws/s3';
import { CheckField, SelectField, TextField } from '../../parts/fields';
import { yesNo } from '../../parts/format';
import { useCall } from '../../parts/load';
import { Properties } from '../../parts/page';
import type { Draft } from './draft';
import { RulesTable, SettingPanel } from './setting';

const blocks = [
  ['BlockPublicAcls', 'Block public ACLs'],
  ['IgnorePublicAcls', 'Ignore public ACLs'],
  ['BlockPublicPolicy', 'Block public policy'],
  ['RestrictPublicBuckets', 'Restrict public buckets'],
] as const;

export function PublicAccessBlock({ Bucket }: { Bucket: string }) {
  return (
    <SettingPanel<PublicAccessBlockConfiguration>
      title="Public access block"
      name="public access block"
      needs="s3:PutBucketPublicAccessBlock"
      description="Keeps policies and access control lists (ACLs) from making the bucket public. Account-level settings apply too."
      read={s3(GetPublicAccessBlockCommand, { Bucket })
        .optional('NoSuchPublicAccessBlockConfiguration')
        .map((out) => out?.PublicAccessBlockConfiguration)}
      write={(document) => s3(PutPublicAccessBlockCommand, { Bucket, PublicAccessBlockConfiguration: document })}
      initial={Object.fromEntries(blocks.map(([name]) => [name, true]))}
      fields={(document) =>
        blocks.map(([name, label]) => <CheckField key={name} label={label} {...document.at(name).flag()} />)
      }
      show={(document) => (
        <Properties of={Object.fromEntries(blocks.map(([name, label]) => [label, yesNo(document[name])]))} />
      )}
      absent="The bucket has no public access block."
    />
  );
}

const ownerships = [
  {
    value: 'BucketOwnerEnforced',
    label: 'Bucket owner enforced',
    description: 'ACLs are disabled. This account owns all objects, and only policies grant access.',
  },
  {
    value: 'BucketOwnerPreferred',
    label: 'Bucket owner preferred',
    description: 'ACLs are enabled. This account owns the objects that are written with bucket-owner-full-control.',
  },
  { value: 'ObjectWriter', label: 'Object writer', description: 'ACLs are enabled. The writer of an object owns it.' },
];

const readOwnership = (Bucket: string) =>
  s3(GetBucketOwnershipControlsCommand, { Bucket })
    .optional('OwnershipControlsNotFoundError')
    .map((out) => out?.OwnershipControls);

export function Ownership({ Bucket }: { Bucket: string }) {
  return (
    <SettingPanel<OwnershipControls>
      title="Object ownership"
      name="ownership"
      needs="s3:PutBucketOwnershipControls"
      description="Decides who owns the objects that other accounts write, and whether ACLs apply."
      read={readOwnership(Bucket)}
      write={(OwnershipControls) => s3(PutBucketOwnershipControlsCommand, { Bucket, OwnershipControls })}
      initial={{ Rules: [{ ObjectOwnership: 'BucketOwnerEnforced' }] }}
      fields={(document) => (
        <SelectField
          label="Ownership"
          choices={ownerships}
          {...document.at('Rules').item(0).at('ObjectOwnership').text()}
        />
      )}
      show={({ Rules }) => {
        const chosen = ownerships.find((ownership) => ownership.value === Rules?.[0]?.ObjectOwnership);
        return `${chosen?.label}: ${chosen?.description}`;
      }}
      absent="ACLs are enabled. The writer of an object owns it."
    />
  );
}

const grantees = [
  { value: '', label: 'An account' },
  { value: 'http://acs.amazonaws.com/groups/global/AllUsers', label: 'Everyone (public access)' },
  {
    value: 'http://acs.amazonaws.com/groups/global/AuthenticatedUsers',
    label: 'Authenticated users group (public access)',
  },
  { value: 'http://acs.amazonaws.com/groups/s3/LogDelivery', label: 'S3 log delivery group' },
];

const permissions = [
  { value: 'READ', description: 'List the objects.' },
  { value: 'WRITE', description: 'Create objects.' },
  { value: 'READ_ACP', description: 'Read this ACL.' },
  { value: 'WRITE_ACP', description: 'Change this ACL.' },
  { value: 'FULL_CONTROL', description: 'All four.' },
];

function grantFields(grant: Draft<Grant>) {
  const grantee = grant.at('Grantee');
  const { URI = '', ID = '' } = grantee.value ?? {};
  const account = (id: string) => grantee.onChange({ Type: 'CanonicalUser', ID: id });
  return (
    <>
      <SelectField
        label="Grantee"
        choices={grantees}
        value={URI}
        onChange={(group) => (group ? grantee.onChange({ Type: 'Group', URI: group }) : account(ID))}
      />
      {!URI && <TextField label="Canonical user ID" value={ID} onChange={account} />}
      <SelectField label="Permission" choices={permissions} {...grant.at('Permission').text()} />
    </>
  );
}

export function ACL({ Bucket }: { Bucket: string }) {
  const disabled = useCall(readOwnership(Bucket)).data?.Rules?.[0]?.ObjectOwnership === 'BucketOwnerEnforced';
  return (
    <RulesTable<AccessControlPolicy, Grant>
      title="Access control list"
      name="grant"
      needs="s3:PutBucketAcl"
      description={
        disabled ? 'The object ownership has disabled ACLs.' : 'Grants permissions on the bucket, not on its objects.'
      }
      readOnly={disabled}
      read={s3(GetBucketAclCommand, { Bucket }).map(({ Owner, Grants }) => ({ Owner, Grants }))}
      write={({ Owner, Grants = [] }) => s3(PutBucketAclCommand, { Bucket, AccessControlPolicy: { Owner, Grants } })}
      lists={['Grants']}
      newRule={() => ({ Grantee: { Type: 'CanonicalUser', ID: '' }, Permission: 'READ' })}
      columns={{
        Grantee: ({ Grantee: g }) => (g?.URI ? grantees.find(({ value }) => value === g.URI)?.label : g?.DisplayName),
        Permission: (grant) => grant.Permission,
        'Canonical user ID': (grant) => grant.Grantee?.ID,
      }}
      fields={grantFields}
      empty="The ACL has no grants."
    />
  );
}
