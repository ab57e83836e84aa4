import StatusIndicator from '@cloudscape-design/components/status-indicator';
import type { Call } from '../aws/call';
import { action } from '../parts/action';
import { TextField } from '../parts/fields';
import { bytes, State } from '../parts/format';
import { Load, useCall } from '../parts/load';
import { ResourceTable } from '../parts/table';
import { type Cluster, command, type Device, nodeOf } from './api';
import { count, Meter, some } from './gauges';
import { conversion, type Forecast, fit } from './redundancy';

/** Says what a change of a device would move. */
function Plan({ verb, id, weight }: { verb: string; id: number; weight?: number }) {
  const words = ['ring', 'plan', verb, id, weight ?? false];
  return (
    <Load
      call={command<{ moves: number; pending: number; fragments?: number; converts?: string; forecast?: Forecast }>(
        words,
        'POST',
        '/ring/plan',
        { verb, id, weight },
      )}
    >
      {({ moves, pending, fragments = 0, converts, forecast }) => (
        <div>
          This moves {some(moves + pending + fragments, 'replica')} of partitions. {conversion(converts)}
          <div>{fit(forecast)}</div>
        </div>
      )}
    </Load>
  );
}

function deviceActions(selected: Device[]) {
  const device = selected.length === 1 ? selected[0] : undefined;
  const id = device?.id ?? 0;
  const name = `device ${id} (${device?.path})`;
  const change = (label: string, verb: string, enabled: boolean, effect: string, done: string, destroys?: string) =>
    action({
      label,
      needs: verb === 'remove' ? 'aureole:RemoveDevice' : 'aureole:ChangeDevice',
      disabled: !device || !enabled,
      destroys: destroys ? [destroys] : undefined,
      fields: () => (
        <>
          <div>{effect}</div>
          <Plan verb={verb} id={id} />
        </>
      ),
      calls: () =>
        verb === 'remove'
          ? command(['ring', verb, id], 'DELETE', `/ring/devices/${id}`)
          : command(['ring', verb, id], 'POST', `/ring/devices/${id}/${verb}`),
      done: `Device ${id} ${done}.`,
    });
  const weightOf = (text: string) => (text.trim() && Number(text) >= 0 ? Number(text) : undefined);
  const setWeight = action({
    label: 'Set weight',
    needs: 'aureole:ChangeDevice',
    disabled: !device,
    initial: { text: `${device?.weight}` },
    fields: (form) => (
      <>
        <TextField
          label="Weight"
          description={`The share of ${name}, relative to the others.`}
          {...form.bind('text')}
        />
        {weightOf(form.values.text) !== undefined && <Plan verb="weight" id={id} weight={Number(form.values.text)} />}
      </>
    ),
    calls: ({ text }) => {
      const weight = weightOf(text);
      if (weight === undefined) throw new Error('The weight must be 0 or greater.');
      return command(['ring', 'weight', id, weight], 'POST', `/ring/devices/${id}/weight`, { weight });
    },
    done: `The weight of device ${id} is changed.`,
  });
  const { state, health, removable = false } = device ?? {};
  return [
    change('Drain', 'drain', state === 'active', `The other devices take over the data of ${name}.`, 'is draining'),
    change(
      'Activate',
      'activate',
      state !== 'active' || health !== 'healthy',
      `The ring uses ${name} again.`,
      'is active',
    ),
    setWeight,
    change(
      'Mark as failed',
      'fail',
      state !== 'failed',
      `The ring stops using ${name}, and repairs its replicas from other devices. Data that only this device has cannot be read until the device is activated.`,
      'is marked as failed',
    ),
    change('Remove', 'remove', removable, 'Its files stay on the disk.', 'is removed', `the ring's ${name}`),
  ];
}

export const DeviceHealth = ({ value }: { value: string }) => (
  <StatusIndicator wrapText={false} type={value === 'healthy' ? 'success' : value === 'suspect' ? 'warning' : 'error'}>
    {value}
  </StatusIndicator>
);

function Space({ device: { id, health, diskBytes, usedBytes, freeBytes } }: { device: Device }) {
  if (health === 'missing' || health === 'broken') return 'not known';
  return (
    <Meter label={`Device ${id}`} used={diskBytes} total={diskBytes + freeBytes}>
      {`${bytes(usedBytes)} used, ${bytes(freeBytes)} free`}
    </Meter>
  );
}

/** Lists devices. With `nodes`, it also names their nodes, if the user may see those. */
export function DeviceTable({ devices, nodes }: { devices: Device[]; nodes?: Call<Cluster> | undefined }) {
  const { data } = useCall(nodes);
  return (
    <ResourceTable<Device>
      title="Devices"
      description={'To add a device, run "aureole ring add DIR" on the machine that has the disk.'}
      rows={devices}
      id={(device) => `device ${device.id}`}
      columns={{
        Device: (device) => device.id,
        ...(data?.members && { Node: (device) => nodeOf(data, device)?.name }),
        State: (device) => <State value={device.state} />,
        Health: (device) => <DeviceHealth value={device.health} />,
        Space: (device) => <Space device={device} />,
        Reclaimable: (device) => bytes(device.reclaimableBytes),
        Verified: (device) => device.verified?.slice(0, 10) ?? 'not yet',
        Blobs: (device) => count(device.blobs),
        Weight: (device) => Number(device.weight.toFixed(2)),
        Zone: (device) => device.zone,
        Path: (device) => device.path,
      }}
      actions={deviceActions}
    />
  );
}
