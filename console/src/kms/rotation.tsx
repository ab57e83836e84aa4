import {
  DisableKeyRotationCommand,
  EnableKeyRotationCommand,
  GetKeyRotationStatusCommand,
  type GetKeyRotationStatusResponse,
  ListKeyRotationsCommand,
  RotateKeyOnDemandCommand,
} from '@aws-sdk/client-kms';
import { allPages } from '../aws/call';
import { kms } from '../aws/kms';
import { action } from '../parts/action';
import { CheckField, TextField } from '../parts/fields';
import { State, time } from '../parts/format';
import { Load, useCall } from '../parts/load';
import { Panel, Properties, Stack } from '../parts/page';
import { ResourceTable } from '../parts/table';

const editRotation = (KeyId: string, status: GetKeyRotationStatusResponse) =>
  action({
    label: 'Edit rotation',
    needs: ['kms:EnableKeyRotation', 'kms:DisableKeyRotation'],
    initial: { enabled: !!status.KeyRotationEnabled, days: `${status.RotationPeriodInDays ?? 365}` },
    fields: (form) => (
      <>
        <CheckField label="Rotate automatically" {...form.bind('enabled')} />
        {form.values.enabled && (
          <TextField label="Rotation period (days)" description="90 to 2,560." type="number" {...form.bind('days')} />
        )}
      </>
    ),
    calls: ({ enabled, days }) =>
      enabled
        ? kms(EnableKeyRotationCommand, { KeyId, RotationPeriodInDays: Number(days) })
        : kms(DisableKeyRotationCommand, { KeyId }),
    done: (_, { enabled }) => `Automatic rotation is ${enabled ? 'enabled' : 'disabled'}.`,
  });

const rotateNow = (KeyId: string) =>
  action({
    label: 'Rotate now',
    needs: 'kms:RotateKeyOnDemand',
    fields: () => 'The key gets new material. The schedule of automatic rotations stays as it is.',
    calls: () => kms(RotateKeyOnDemandCommand, { KeyId }),
    done: 'The key is rotated.',
  });

export function Rotation({ id: KeyId, managed }: { id: string; managed: boolean }) {
  const status = kms(GetKeyRotationStatusCommand, { KeyId });
  const { data } = useCall(status);
  return (
    <Stack>
      <Panel
        title="Rotation"
        description="New data is encrypted with the newest material. The key keeps the older material to decrypt."
        actions={data && !managed ? [rotateNow(KeyId), editRotation(KeyId, data)] : []}
      >
        <Load call={status}>
          {(s) => (
            <Properties
              of={{
                'Automatic rotation': <State value={s.KeyRotationEnabled ? 'Enabled' : 'Disabled'} />,
                Period: s.RotationPeriodInDays && `${s.RotationPeriodInDays} days`,
                'Next rotation': time(s.NextRotationDate),
              }}
            />
          )}
        </Load>
      </Panel>
      <ResourceTable
        title="Past rotations"
        rows={allPages((Marker) =>
          kms(ListKeyRotationsCommand, { KeyId, Marker }).map((out) => ({
            items: out.Rotations ?? [],
            next: out.NextMarker,
          })),
        )}
        id={(r) => r.KeyMaterialId ?? ''}
        columns={{
          Time: (r) => time(r.RotationDate),
          Type: (r) => (r.RotationType === 'AUTOMATIC' ? 'Automatic' : 'On demand'),
          'Key material ID': (r) => r.KeyMaterialId,
        }}
      />
    </Stack>
  );
}
