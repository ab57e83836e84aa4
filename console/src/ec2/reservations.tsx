import {
  CancelCapacityReservationCommand,
  type CapacityReservation,
  CreateCapacityReservationCommand,
  DescribeAvailabilityZonesCommand,
  DescribeCapacityReservationsCommand,
  type InstanceMatchCriteria,
} from '@aws-sdk/client-ec2';
import { ec2 } from '../aws/ec2';
import { action } from '../parts/action';
import { SelectField, TextField } from '../parts/fields';
import { State, time } from '../parts/format';
import { ResourceTable } from '../parts/table';
import { required } from './kind';
import { named, nameOf } from './tags';

const zones = ec2(DescribeAvailabilityZonesCommand, {}).map((out) =>
  (out.AvailabilityZones ?? []).map((zone) => zone.ZoneName ?? ''),
);

const create = action({
  label: 'Create reservation',
  needs: 'ec2:CreateCapacityReservation',
  primary: true,
  initial: { name: '', type: 't3.micro', zone: '', count: '1', criteria: 'open' as InstanceMatchCriteria },
  fields: ({ bind }) => (
    <>
      <TextField label="Name" {...bind('name')} />
      <TextField label="Instance type" {...bind('type')} />
      <SelectField label="Availability Zone" choices={zones} {...bind('zone')} />
      <TextField label="Instances" {...bind('count')} />
      <SelectField
        label="Match criteria"
        description="Only instances that name a targeted reservation use it."
        choices={['open', 'targeted']}
        {...bind('criteria')}
      />
    </>
  ),
  calls: (values) =>
    ec2(CreateCapacityReservationCommand, {
      InstanceType: values.type,
      InstancePlatform: 'Linux/UNIX',
      AvailabilityZone: required(values.zone, 'Choose a zone.'),
      InstanceCount: Number(values.count),
      InstanceMatchCriteria: values.criteria,
      TagSpecifications: named('capacity-reservation', values.name),
    }),
  done: 'The capacity is reserved.',
});

const cancel = (rows: CapacityReservation[]) =>
  action({
    label: 'Cancel reservation',
    needs: 'ec2:CancelCapacityReservation',
    disabled: rows.length === 0,
    destroys: rows.map((row) => `capacity reservation ${row.CapacityReservationId}`),
    calls: () =>
      rows.map(({ CapacityReservationId }) => ec2(CancelCapacityReservationCommand, { CapacityReservationId })),
    done: 'The free capacity is released. The instances keep running.',
  });

export function Reservations() {
  return (
    <ResourceTable
      page
      title="Capacity reservations"
      rows={ec2(DescribeCapacityReservationsCommand, {}).map((out) => out.CapacityReservations ?? [])}
      id={(row) => row.CapacityReservationId ?? ''}
      name={nameOf}
      columns={{
        State: (row) => <State value={row.State} />,
        Type: (row) => row.InstanceType,
        'Availability Zone': (row) => row.AvailabilityZone,
        Available: (row) => `${row.AvailableInstanceCount} of ${row.TotalInstanceCount}`,
        'Match criteria': (row) => row.InstanceMatchCriteria,
        Ends: (row) => time(row.EndDate),
      }}
      actions={(rows) => [cancel(rows), create]}
    />
  );
}
