import {
  AttachVolumeCommand,
  DeleteVolumeCommand,
  DescribeVolumeStatusCommand,
  DetachVolumeCommand,
  type Instance,
  ModifyVolumeCommand,
  type Volume,
} from '@aws-sdk/client-ec2';
import { useParams } from 'wouter';
import { ec2 } from '../aws/ec2';
import { VolumeCharts } from '../cloudwatch/resources';
import { only, required } from '../ec2/kind';
import { EC2Tags } from '../ec2/tags';
import { action } from '../parts/action';
import { CheckField, SelectField, TextField } from '../parts/fields';
import { State, time, yesNo } from '../parts/format';
import { Load, useCall } from '../parts/load';
import { DetailPage, Panel, Properties } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { instances } from '../vpc/kinds';
import { type Capacity, CapacityFields, createSnapshot, createVolume, readCapacity } from './create';
import { keyLink } from './encryption';
import { gib, refreshWhile, snapshots, volumes } from './kinds';
import { SnapshotTable } from './snapshots';

const statesOf = (volume: Volume | undefined) => [volume?.State, ...(volume?.Attachments ?? []).map((a) => a.State)];

/** Shows the state of an attachment while that changes, and otherwise the state of the volume. */
const stateOf = (volume: Volume) => (
  <State value={volume.Attachments?.find((a) => a.State !== 'attached')?.State ?? volume.State} />
);

const attachedTo = (volume: Volume) => (volume.Attachments ?? []).map((a) => a.InstanceId ?? '');

const devicesOf = (instance?: Instance) => instance?.BlockDeviceMappings?.map((m) => m.DeviceName).join(', ');

function UsedDevices({ id }: { id: string }) {
  const used = useCall(id ? instances.one(id).map(devicesOf) : undefined).data;
  return `From /dev/sdf to /dev/sdz.${used ? ` In use: ${used}.` : ''}`;
}

const attach = (volume: Volume | undefined) =>
  action({
    label: 'Attach',
    needs: 'ec2:AttachVolume',
    disabled: !(volume?.State === 'available' || (volume?.State === 'in-use' && volume.MultiAttachEnabled)),
    initial: { instance: '', Device: '/dev/sdf' },
    fields: (form) => (
      <>
        <SelectField
          label="Instance"
          description={`The instance must be in the zone of the volume, ${volume?.AvailabilityZone}.`}
          choices={instances.choices({
            'availability-zone': volume?.AvailabilityZone ?? '',
            'instance-state-name': ['running', 'stopped'],
          })}
          {...form.bind('instance')}
        />
        <TextField
          label="Device name"
          description={<UsedDevices id={form.values.instance} />}
          {...form.bind('Device')}
        />
      </>
    ),
    calls: ({ instance, Device }) =>
      ec2(AttachVolumeCommand, {
        VolumeId: volume?.VolumeId,
        InstanceId: required(instance, 'Choose an instance.'),
        Device,
      }),
    done: ({ VolumeId, InstanceId }) =>
      `The volume is being attached to ${InstanceId}. In the guest it is /dev/disk/by-id/virtio-${VolumeId?.replace('-', '')}.`,
  });

function detach(volume: Volume = {}) {
  const holders = attachedTo(volume);
  return action({
    label: 'Detach',
    needs: 'ec2:DetachVolume',
    disabled: holders.length === 0,
    initial: { InstanceId: holders[0] ?? '', force: false },
    fields: (form) => (
      <>
        {holders.length > 1 && <SelectField label="Instance" choices={holders} {...form.bind('InstanceId')} />}
        Unmount the volume in {form.values.InstanceId} first. The guest is asked to release the disk.
        <CheckField
          label="Force"
          description="Detaches without waiting for the guest. Data that it has not flushed is lost."
          {...form.bind('force')}
        />
      </>
    ),
    calls: ({ InstanceId, force }) =>
      ec2(DetachVolumeCommand, { VolumeId: volume.VolumeId, InstanceId, Force: force || undefined }),
    done: 'The volume is being detached.',
  });
}

const modify = (volume: Volume | undefined) =>
  action({
    label: 'Modify',
    needs: 'ec2:ModifyVolume',
    disabled: !volume,
    initial: { size: `${volume?.Size}`, type: volume?.VolumeType ?? 'gp3', iops: '', throughput: '' } as Capacity,
    fields: (form) => (
      <CapacityFields form={form} size="A volume can only grow. Afterwards, grow the file system in the guest." />
    ),
    calls: (values) => {
      const { Size, VolumeType, ...limits } = readCapacity(values);
      const changes = {
        Size: Size === volume?.Size ? undefined : Size,
        VolumeType: VolumeType === volume?.VolumeType ? undefined : VolumeType,
        ...limits,
      };
      if (Object.values(changes).every((value) => value === undefined)) throw new Error('Nothing has changed yet.');
      return ec2(ModifyVolumeCommand, { VolumeId: volume?.VolumeId, ...changes });
    },
    done: 'The volume is being modified.',
  });

function actionsOf(rows: Volume[]) {
  const volume = only(rows);
  return [
    attach(volume),
    detach(volume),
    modify(volume),
    { ...createSnapshot(volume?.VolumeId), primary: false, disabled: !volume },
    volumes.deletion(
      'ec2:DeleteVolume',
      rows,
      (VolumeId) => ec2(DeleteVolumeCommand, { VolumeId }),
      'A volume can be deleted when it is detached. Its snapshots are kept.',
    ),
  ];
}

export function Volumes() {
  return (
    <ResourceTable
      page
      title="Volumes"
      description="A volume is a disk that can be attached to an instance in its zone."
      rows={volumes.pages()}
      refresh={(rows) => refreshWhile(rows?.flatMap(statesOf))}
      filter={volumes.hint}
      id={volumes.id}
      href={volumes.href}
      name={volumes.name}
      columns={{
        State: stateOf,
        Size: (volume) => gib(volume.Size),
        Type: (volume) => volume.VolumeType,
        'Availability Zone': (volume) => volume.AvailabilityZone,
        'Attached to': (volume) => instances.link(...attachedTo(volume)),
        Encrypted: (volume) => yesNo(volume.Encrypted),
      }}
      actions={(rows) => [...actionsOf(rows), createVolume()]}
    />
  );
}

const redundancies: Record<string, string> = {
  'single-copy': 'One copy, which is lost with its host. In a cluster, the tag aureole:mirror=true adds a second.',
  degraded: 'Only one copy is good until the mirror is in sync.',
  mirrored:
    'Copies on two hosts. Flushes wait for both, fast launch does not apply, and an instance that can be recovered ' +
    'stops running while its host is cut off from the cluster.',
  ceph: 'Stored in Ceph, independent of any host. I/O waits while Ceph is unavailable.',
};

function Status({ id }: { id: string }) {
  const call = ec2(DescribeVolumeStatusCommand, { VolumeIds: [id] }).map((out) => out.VolumeStatuses?.[0]);
  return (
    <Panel title="Status checks">
      <Load call={call} refresh={5000}>
        {(status) => {
          const progress = status?.InitializationStatusDetails?.Progress;
          const details = status?.VolumeStatus?.Details?.map((check) => [check.Name, check.Status]) ?? [];
          const { redundancy, ...checks } = Object.fromEntries(details);
          return (
            <Properties
              of={{
                Status: <State value={status?.VolumeStatus?.Status} />,
                ...checks,
                Redundancy: redundancies[redundancy],
                ...(progress !== undefined && { 'Initialization progress': `${progress}%` }),
                Events: status?.Events?.map((event) => event.Description).join(' '),
              }}
            />
          );
        }}
      </Load>
    </Panel>
  );
}

export function VolumePage() {
  const { id } = useParams<{ id: string }>();
  return (
    <DetailPage
      title={id}
      call={volumes.one(id)}
      refresh={(volume) => refreshWhile(statesOf(volume))}
      properties={(volume) => ({
        Name: volumes.name(volume),
        State: stateOf(volume),
        Size: gib(volume.Size),
        Type: volume.VolumeType,
        IOPS: volume.Iops,
        Throughput: volume.Throughput && `${volume.Throughput} MiB/s`,
        'Availability Zone': volume.AvailabilityZone,
        'KMS key': keyLink(volume),
        'Source snapshot': snapshots.link(volume.SnapshotId),
        'Multi-Attach': yesNo(volume.MultiAttachEnabled),
        Created: time(volume.CreateTime),
      })}
      actions={(volume) => actionsOf([volume])}
      tabs={(volume) => ({
        Attachments: (
          <ResourceTable
            title="Attachments"
            rows={volume.Attachments ?? []}
            id={(a) => a.InstanceId ?? ''}
            columns={{
              Instance: (a) => instances.link(a.InstanceId),
              'Device name': (a) => a.Device,
              State: (a) => <State value={a.State} />,
              'Delete on termination': (a) => yesNo(a.DeleteOnTermination),
              'Attachment time': (a) => time(a.AttachTime),
            }}
            empty="The volume is not attached."
          />
        ),
        Snapshots: <SnapshotTable where={{ 'volume-id': id }} />,
        'Status checks': <Status id={id} />,
        Monitoring: <VolumeCharts id={id} />,
        Tags: <EC2Tags id={id} tags={volume.Tags} />,
      })}
    />
  );
}
