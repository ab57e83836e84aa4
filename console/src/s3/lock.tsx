import {
  GetObjectLegalHoldCommand,
  GetObjectRetentionCommand,
  type ObjectLockRetention,
  type ObjectLockRetentionMode,
  PutObjectLegalHoldCommand,
  PutObjectRetentionCommand,
} from '@aws-sdk/client-s3';
import type { Call } from '../aws/call';
import { s3 } from '../aws/s3';
import { action } from '../parts/action';
import { CheckField, SelectField, TextField } from '../parts/fields';
import { time } from '../parts/format';
import { Load, useCall } from '../parts/load';
import { Panel, Properties, Stack } from '../parts/page';
import type { Address } from './keys';

const modes = [
  { value: 'GOVERNANCE', label: 'Governance', description: 'Users with s3:BypassGovernanceRetention can lift it.' },
  { value: 'COMPLIANCE', label: 'Compliance', description: 'Nobody can shorten or lift it, not even the root user.' },
  { value: 'none', label: 'No retention' },
];

function parseDay(text: string) {
  const day = new Date(`${text}T00:00:00Z`);
  if (day.toJSON()?.slice(0, 10) !== text) throw new Error('Enter a date such as 2035-01-31.');
  return day;
}

function editRetention(object: Address, { Mode, RetainUntilDate }: ObjectLockRetention) {
  const day = RetainUntilDate?.toISOString().slice(0, 10) ?? '';
  return action({
    label: 'Edit retention',
    needs: 's3:PutObjectRetention',
    initial: { mode: (Mode ?? 'GOVERNANCE') as ObjectLockRetentionMode | 'none', until: day, bypass: false },
    fields: (form) => (
      <>
        <SelectField label="Mode" choices={modes} {...form.bind('mode')} />
        {form.values.mode !== 'none' && (
          <TextField
            label="Retain until"
            description="The version can be deleted from the beginning of this day, in UTC."
            placeholder="YYYY-MM-DD"
            {...form.bind('until')}
          />
        )}
        {Mode === 'GOVERNANCE' && (
          <CheckField
            label="Bypass governance retention"
            description="Needed to shorten or lift the retention."
            {...form.bind('bypass')}
          />
        )}
      </>
    ),
    calls: ({ mode, until, bypass }) => {
      const end = () => (RetainUntilDate && until === day ? RetainUntilDate : parseDay(until));
      const Retention = mode === 'none' ? {} : { Mode: mode, RetainUntilDate: end() };
      return s3(PutObjectRetentionCommand, { ...object, Retention, BypassGovernanceRetention: bypass || undefined });
    },
    done: 'The retention is saved.',
  });
}

const setLegalHold = (object: Address, on: boolean) =>
  action({
    label: on ? 'Place legal hold' : 'Remove legal hold',
    needs: 's3:PutObjectLegalHold',
    calls: () => s3(PutObjectLegalHoldCommand, { ...object, LegalHold: { Status: on ? 'ON' : 'OFF' } }),
    done: `The legal hold is ${on ? 'placed' : 'removed'}.`,
  });

/** The result is empty for a version without the setting, and undefined in a bucket without object lock. */
const lockSetting = <T,>(call: Call<T>) =>
  call
    .optional('NoSuchObjectLockConfiguration')
    .chain('or empty', async (out): Promise<Partial<T>> => out ?? {})
    .optional('InvalidRequest');

const noLock = 'The bucket has no object lock.';

export function ObjectLock({ object }: { object: Address }) {
  const retention = lockSetting(s3(GetObjectRetentionCommand, object));
  const hold = lockSetting(s3(GetObjectLegalHoldCommand, object));
  const [retained, held] = [useCall(retention).data, useCall(hold).data];
  return (
    <Stack>
      <Panel
        title="Retention"
        description="Keeps this version from being deleted until a date."
        actions={retained && [editRetention(object, retained.Retention ?? {})]}
      >
        <Load call={retention}>
          {(out) => {
            const { Mode = 'No retention', RetainUntilDate } = out?.Retention ?? {};
            return out ? <Properties of={{ Mode, 'Retain until': time(RetainUntilDate) }} /> : noLock;
          }}
        </Load>
      </Panel>
      <Panel
        title="Legal hold"
        description="Keeps this version from being deleted until the hold is removed."
        actions={held && [setLegalHold(object, held.LegalHold?.Status !== 'ON')]}
      >
        <Load call={hold}>
          {(out) => (out ? <Properties of={{ Status: out.LegalHold?.Status ?? 'OFF' }} /> : noLock)}
        </Load>
      </Panel>
    </Stack>
  );
}
