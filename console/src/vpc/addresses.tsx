import {
  type Address,
  AllocateAddressCommand,
  AssociateAddressCommand,
  DisassociateAddressCommand,
  ReleaseAddressCommand,
} from '@aws-sdk/client-ec2';
import { useParams } from 'wouter';
import { ec2 } from '../aws/ec2';
import { only, required } from '../ec2/kind';
import { EC2Tags, named, nameOf } from '../ec2/tags';
import { action } from '../parts/action';
import { SelectField, TextField } from '../parts/fields';
import { DetailPage } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { addresses, instances, interfaces } from './kinds';

const allocate = action({
  label: 'Allocate address',
  needs: 'ec2:AllocateAddress',
  primary: true,
  initial: { name: '' },
  fields: (form) => <TextField label="Name" {...form.bind('name')} />,
  calls: ({ name }) => ec2(AllocateAddressCommand, { Domain: 'vpc', TagSpecifications: named('elastic-ip', name) }),
  done: (out) => `The address ${out.PublicIp} is allocated.`,
});

const associate = (address: Address | undefined) =>
  action({
    label: 'Associate',
    needs: 'ec2:AssociateAddress',
    disabled: !address,
    initial: { type: 'Instance', id: '' },
    fields: ({ values, set, bind }) => (
      <>
        {address?.AssociationId && `This disassociates it from ${address.InstanceId ?? address.NetworkInterfaceId}.`}
        <SelectField
          label="Resource type"
          choices={['Instance', 'Network interface']}
          value={values.type}
          onChange={(type) => set({ type, id: '' })}
        />
        <SelectField
          label={values.type}
          description="Its VPC needs an internet gateway. The address replaces the public address that it has now."
          choices={
            values.type === 'Instance'
              ? instances.choices({ 'instance-state-name': ['running', 'stopped'] })
              : interfaces.choices()
          }
          {...bind('id')}
        />
      </>
    ),
    calls: ({ type, id }) =>
      ec2(AssociateAddressCommand, {
        AllocationId: address?.AllocationId,
        [type === 'Instance' ? 'InstanceId' : 'NetworkInterfaceId']: required(id, 'Choose a resource to associate.'),
        AllowReassociation: !!address?.AssociationId,
      }),
    done: (_, { id }) => `The address ${address?.PublicIp} is associated with ${id}.`,
  });

function actionsOf(rows: Address[]) {
  const list = rows.map(addresses.label).join(', ');
  return [
    associate(only(rows)),
    action({
      label: 'Disassociate',
      needs: 'ec2:DisassociateAddress',
      disabled: rows.length === 0 || rows.some((address) => !address.AssociationId),
      fields: () => `Connections to ${list} are dropped. The account keeps the address.`,
      calls: () => rows.map(({ AssociationId }) => ec2(DisassociateAddressCommand, { AssociationId })),
      done: `Disassociated: ${list}.`,
    }),
    action({
      label: 'Release',
      needs: 'ec2:ReleaseAddress',
      disabled: rows.length === 0,
      destroys: addresses.names(rows),
      fields: () => 'The address returns to the pool, where any account can get it. Disassociate it first.',
      calls: () => rows.map(({ AllocationId }) => ec2(ReleaseAddressCommand, { AllocationId })),
      done: `Released: ${list}.`,
      next: '/ec2/addresses',
    }),
  ];
}

export function Addresses() {
  return (
    <ResourceTable
      page
      title="Elastic IP addresses"
      description="A public address that the account keeps when an instance stops, and can move to another instance."
      rows={addresses.all()}
      id={addresses.label}
      href={addresses.href}
      columns={{
        Address: addresses.label,
        Name: nameOf,
        'Allocation ID': addresses.id,
        Instance: (address) => instances.link(address.InstanceId),
        'Private IPv4 address': (address) => address.PrivateIpAddress,
      }}
      actions={(rows) => [...actionsOf(rows), allocate]}
    />
  );
}

export function AddressPage() {
  const { id } = useParams<{ id: string }>();
  return (
    <DetailPage
      title={id}
      call={addresses.one(id)}
      properties={(address) => ({
        Address: address.PublicIp,
        Name: nameOf(address),
        'Association ID': address.AssociationId,
        Instance: instances.link(address.InstanceId),
        'Network interface': interfaces.link(address.NetworkInterfaceId),
        'Private IPv4 address': address.PrivateIpAddress,
      })}
      actions={(address) => actionsOf([address])}
      tabs={(address) => ({ Tags: <EC2Tags id={id} tags={address.Tags} /> })}
    />
  );
}
