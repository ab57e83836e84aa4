import { CreateSnapshotCommand, CreateVolumeCommand, type Snapshot, type VolumeType } from '@aws-sdk/client-ec2';
import { ec2 } from '../aws/ec2';
import { integer, required } from '../ec2/kind';
import { named } from '../ec2/tags';
import { action } from '../parts/action';
import { type Form, SelectField, TextField } from '../parts/fields';
import { settings } from '../settings';
import { zones } from '../vpc/kinds';
import { type Encryption, EncryptionFields } from './encryption';
import { snapshots, volumes } from './kinds';

/** The size and the limits of a volume, as a form has them. */
export interface Capacity {
  size: string;
  type: VolumeType;
  iops: string;
  throughput: string;
}

const hasIops = (type: string) => /^(gp3|io)/.test(type);

export function CapacityFields({ form, size }: { form: Pick<Form<Capacity>, 'values' | 'set'>; size: string }) {
  const { values, set } = form;
  const bind = (name: 'size' | 'iops' | 'throughput') => ({
    value: values[name],
    onChange: (value: string) => set({ [name]: value }),
  });
  const limit = values.type === 'gp3' ? 'Optional. A limit is enforced only if it is given.' : undefined;
  return (
    <>
      <TextField label="Size (GiB)" description={size} {...bind('size')} />
      <SelectField
        label="Type"
        choices={['gp3', 'gp2', 'io2', 'io1', 'st1', 'sc1', 'standard']}
        value={values.type}
        onChange={(type) => set({ type })}
      />
      {hasIops(values.type) && <TextField label="IOPS" description={limit} {...bind('iops')} />}
      {values.type === 'gp3' && <TextField label="Throughput (MiB/s)" {...bind('throughput')} />}
    </>
  );
}

export const readCapacity = ({ size, type, iops, throughput }: Capacity) => ({
  Size: integer(size, 'The size'),
  VolumeType: type,
  Iops: hasIops(type) ? integer(iops, 'IOPS') : undefined,
  Throughput: type === 'gp3' ? integer(throughput, 'The throughput') : undefined,
});

/** Creates a volume from the given snapshot, or else asks for one. */
export const createVolume = (from?: Snapshot) =>
  action({
    label: 'Create volume',
    needs: 'ec2:CreateVolume',
    primary: !from,
    disabled: from && from.State !== 'completed',
    initial: {
      name: '',
      zone: `${settings.region}a`,
      snapshot: from?.SnapshotId ?? '',
      size: `${from?.VolumeSize ?? 10}`,
      type: 'gp3' as VolumeType,
      iops: '',
      throughput: '',
      encryption: {} as Encryption,
    },
    fields: (form) => (
      <>
        <TextField label="Name" {...form.bind('name')} />
        <SelectField
          label="Availability Zone"
          description="Only an instance in this zone can attach the volume."
          choices={zones}
          {...form.bind('zone')}
        />
        {!from && (
          <SelectField
            label="Snapshot"
            choices={(text) =>
              snapshots
                .choices({ status: 'completed' })(text)
                .map((found) => (text ? found : [{ value: '', label: 'None: an empty volume' }, ...found]))
            }
            value={form.values.snapshot}
            onChange={(snapshot) => form.set({ snapshot, size: snapshot ? '' : '10' })}
          />
        )}
        <CapacityFields form={form} size={form.values.snapshot && "Optional. At least the snapshot's size."} />
        <EncryptionFields {...form.bind('encryption')} />
      </>
    ),
    calls: (values) => {
      if (!values.snapshot) required(values.size, 'Enter a size.');
      return ec2(CreateVolumeCommand, {
        AvailabilityZone: values.zone,
        SnapshotId: values.snapshot || undefined,
        ...readCapacity(values),
        ...values.encryption,
        TagSpecifications: named('volume', values.name),
      });
    },
    done: (volume) => `The volume ${volume.VolumeId} is created.`,
    next: (volume) => volumes.url(volume.VolumeId),
  });

/** Takes a snapshot of the given volume, or else asks for one. */
export const createSnapshot = (volume = '') =>
  action({
    label: 'Create snapshot',
    needs: 'ec2:CreateSnapshot',
    primary: !volume,
    initial: { volume, name: '', description: '' },
    fields: (form) => (
      <>
        {!volume && <SelectField label="Volume" choices={volumes.choices()} {...form.bind('volume')} />}
        <TextField label="Name" {...form.bind('name')} />
        <TextField label="Description" {...form.bind('description')} />
        The snapshot captures the data written to the volume so far. It excludes data cached by the guest.
      </>
    ),
    calls: (values) =>
      ec2(CreateSnapshotCommand, {
        VolumeId: required(values.volume, 'Choose a volume.'),
        Description: values.description || undefined,
        TagSpecifications: named('snapshot', values.name),
      }),
    done: (snapshot) => `The snapshot ${snapshot.SnapshotId} is started.`,
    next: (snapshot) => snapshots.url(snapshot.SnapshotId),
  });
