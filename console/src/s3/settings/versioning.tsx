import {
  GetBucketVersioningCommand,
  GetObjectLockConfigurationCommand,
  type ObjectLockConfiguration,
  PutBucketVersioningCommand,
  PutObjectLockConfigurationCommand,
  type VersioningConfiguration,
} from '@aws-sdk/client-s3';
import Alert from '@cloudscape-design/components/alert';
import { s3 } from '../../aws/s3';
import { SelectField, TextField } from '../../parts/fields';
import { State } from '../../parts/format';
import { Properties } from '../../parts/page';
import { count } from '../keys';
import { Draft } from './draft';
import { SettingPanel } from './setting';

const states = [
  {
    value: 'Enabled',
    description: 'Each write makes a new version. Versioning can later be suspended, but not removed.',
  },
  { value: 'Suspended', description: 'Writes make no further versions. The existing versions stay.' },
];

export function Versioning({ Bucket }: { Bucket: string }) {
  return (
    <SettingPanel<VersioningConfiguration>
      title="Versioning"
      name="versioning"
      needs="s3:PutBucketVersioning"
      description="Keeps objects that are replaced or deleted, so that they can be restored."
      read={s3(GetBucketVersioningCommand, { Bucket }).map(({ Status }) => Status && { Status })}
      write={(VersioningConfiguration) => s3(PutBucketVersioningCommand, { Bucket, VersioningConfiguration })}
      initial={{ Status: 'Enabled' }}
      fields={(document) => <SelectField label="Status" choices={states} {...document.at('Status').text()} />}
      show={({ Status }) => <State value={Status} />}
      absent="Versioning has never been enabled."
    />
  );
}

const modes = [
  { value: '', label: 'None', description: 'Only the versions that are given a retention are protected.' },
  { value: 'GOVERNANCE', label: 'Governance', description: 'Users with a special permission may delete a version.' },
  { value: 'COMPLIANCE', label: 'Compliance', description: 'Nobody may delete a version, not even the root user.' },
];

function lockFields(document: Draft<ObjectLockConfiguration>) {
  const retention = document.at('Rule').at('DefaultRetention');
  const { Mode, Days, Years } = retention.value ?? {};
  const mode = new Draft(Mode, (m) =>
    retention.onChange(m && { Mode: m, Days: Years ? undefined : (Days ?? 30), Years }),
  );
  return (
    <>
      <Alert>Object Lock needs versioning. Afterwards, neither can be turned off.</Alert>
      <SelectField label="Default retention" choices={modes} {...mode.text()} />
      {Mode && (
        <>
          <TextField
            label="Days"
            {...new Draft(Days, (n) => retention.merge({ Days: n, Years: undefined })).number()}
          />
          <TextField
            label="Or years"
            {...new Draft(Years, (n) => retention.merge({ Years: n, Days: undefined })).number()}
          />
        </>
      )}
    </>
  );
}

export function ObjectLock({ Bucket }: { Bucket: string }) {
  return (
    <SettingPanel<ObjectLockConfiguration>
      title="Object Lock"
      name="object lock"
      needs="s3:PutBucketObjectLockConfiguration"
      description="Protects versions from deletion for a period. The default retention applies to new versions."
      read={s3(GetObjectLockConfigurationCommand, { Bucket })
        .optional('ObjectLockConfigurationNotFoundError')
        .map((out) => out?.ObjectLockConfiguration)}
      write={(ObjectLockConfiguration) => s3(PutObjectLockConfigurationCommand, { Bucket, ObjectLockConfiguration })}
      initial={{ ObjectLockEnabled: 'Enabled' }}
      fields={lockFields}
      show={({ ObjectLockEnabled, Rule }) => {
        const { Mode = '', Days, Years } = Rule?.DefaultRetention ?? {};
        return (
          <Properties
            of={{
              Status: <State value={ObjectLockEnabled} />,
              'Default retention': modes.find((mode) => mode.value === Mode)?.label,
              Period: Days ? count(Days, 'day') : Years && count(Years, 'year'),
            }}
          />
        );
      }}
      absent="Object Lock is not enabled."
    />
  );
}
