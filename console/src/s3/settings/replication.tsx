import { ListRolesCommand } from '@aws-sdk/client-iam';
import {
  DeleteBucketReplicationCommand,
  GetBucketReplicationCommand,
  PutBucketReplicationCommand,
  type ReplicationConfiguration,
  type ReplicationRule,
} from '@aws-sdk/client-s3';
import { allPages } from '../../aws/call';
import { iam } from '../../aws/iam';
import { s3 } from '../../aws/s3';
import { encryptionKeys } from '../../kms/listing';
import { CheckField, SelectField, TextField } from '../../parts/fields';
import { State, yesNo } from '../../parts/format';
import { useCall } from '../../parts/load';
import { BucketBacklog } from './backlog';
import { colderClasses } from './choices';
import { Draft, Pair } from './draft';
import { FilterFields, scopeOf } from './filter';
import { RulesTable } from './setting';

const bucketARN = 'arn:aws:s3:::';

const destinationOf = (rule: ReplicationRule | undefined) => rule?.Destination?.Bucket?.replace(bucketARN, '');

const roles = allPages((Marker) =>
  iam(ListRolesCommand, { MaxItems: 1000, Marker }).map((out) => ({ items: out.Roles ?? [], next: out.Marker })),
).map((all) =>
  all
    .filter((role) => role.AssumeRolePolicyDocument?.includes('s3.amazonaws.com'))
    .map((role) => ({ value: role.Arn ?? '', label: role.RoleName })),
);

const classes = [{ value: '', label: 'Same as source' }, 'STANDARD', ...colderClasses];

function fields(rule: Draft<ReplicationRule>, document: Draft<ReplicationConfiguration>) {
  const destination = rule.at('Destination');
  const key = new Draft(destination.value?.EncryptionConfiguration?.ReplicaKmsKeyID, (ReplicaKmsKeyID) => {
    const { SseKmsEncryptedObjects, ...criteria } = rule.value?.SourceSelectionCriteria ?? {};
    const selected = ReplicaKmsKeyID
      ? { ...criteria, SseKmsEncryptedObjects: { Status: 'Enabled' as const } }
      : criteria;
    rule.merge({
      SourceSelectionCriteria: Object.keys(selected).length > 0 ? selected : undefined,
      Destination: {
        Bucket: undefined,
        ...destination.value,
        EncryptionConfiguration: ReplicaKmsKeyID ? { ReplicaKmsKeyID } : undefined,
      },
    });
  });
  return (
    <>
      <TextField label="Name" {...rule.at('ID').text()} />
      <CheckField label="Enabled" {...rule.at('Status').status()} />
      <TextField
        label="Destination"
        description="The name of a bucket with versioning, here or in the paired region, or of a target that the operator has given to this account."
        value={destinationOf(rule.value) ?? ''}
        onChange={(name) => destination.merge({ Bucket: bucketARN + name.replace(bucketARN, '') })}
      />
      <SelectField
        label="Role"
        description="All rules share it. It must trust s3.amazonaws.com, and be allowed to read here and to replicate to the destinations."
        choices={roles}
        {...document.at('Role').text()}
      />
      <FilterFields rule={rule} />
      <Pair>
        <SelectField label="Storage class" choices={classes} {...destination.at('StorageClass').text()} />
        {rule.value?.Filter && <TextField label="Priority" {...rule.at('Priority').number()} />}
      </Pair>
      <SelectField
        label="Key for replicas of SSE-KMS objects"
        choices={encryptionKeys.map((keys) => [{ value: '', label: 'Do not replicate such objects' }, ...keys])}
        {...key.text()}
      />

      <TextField
        label="Destination KMS key"
        description="For the paired region or a target, enter the ARN or the alias of a key there."
        {...key.text()}
      />
      {rule.value?.Filter && (
        <CheckField
          label="Replicate delete markers"
          description="An object that is deleted here then also looks deleted in the destination."
          {...rule.at('DeleteMarkerReplication').at('Status').status()}
        />
      )}
    </>
  );
}

const configuration = (Bucket: string) =>
  s3(GetBucketReplicationCommand, { Bucket })
    .optional('ReplicationConfigurationNotFoundError')
    .map((out) => out?.ReplicationConfiguration);

/** Shows the backlog of a bucket that has rules. */
export function ReplicationBacklog({ Bucket }: { Bucket: string }) {
  return useCall(configuration(Bucket)).data ? <BucketBacklog Bucket={Bucket} /> : null;
}

export function Replication({ Bucket }: { Bucket: string }) {
  return (
    <RulesTable<ReplicationConfiguration, ReplicationRule>
      title="Replication rules"
      name="replication rule"
      needs="s3:PutReplicationConfiguration"
      description="Copy new versions to another bucket or server. The bucket needs versioning."
      read={configuration(Bucket)}
      write={(ReplicationConfiguration) => {
        const { Role, Rules } = ReplicationConfiguration;
        if (!Rules) return s3(DeleteBucketReplicationCommand, { Bucket });
        if (!Role || !Rules.every(destinationOf)) throw new Error('Enter a destination, and choose a role.');
        return s3(PutBucketReplicationCommand, { Bucket, ReplicationConfiguration });
      }}
      lists={['Rules']}
      newRule={(others) => ({
        Status: 'Enabled',
        Priority: Math.max(0, ...others.map((rule) => rule.Priority ?? 0)) + 1,
        Filter: {},
        Destination: undefined,
        DeleteMarkerReplication: { Status: 'Disabled' },
      })}
      idOf={(rule) => rule.ID}
      columns={{
        Name: (rule) => rule.ID,
        Status: (rule) => <State value={rule.Status} />,
        Objects: scopeOf,
        Destination: destinationOf,
        Priority: (rule) => rule.Priority,
        'Delete markers': ({ DeleteMarkerReplication: markers, Filter }) =>
          yesNo(markers ? markers.Status === 'Enabled' : !Filter),
      }}
      fields={fields}
      empty="Nothing is replicated."
    />
  );
}
