import {
  AllocateAddressCommand,
  AssignPrivateNatGatewayAddressCommand,
  AssociateNatGatewayAddressCommand,
  type ConnectivityType,
  CreateNatGatewayCommand,
  DeleteNatGatewayCommand,
  DisassociateNatGatewayAddressCommand,
  type NatGateway,
  type NatGatewayAddress,
  ReleaseAddressCommand,
  UnassignPrivateNatGatewayAddressCommand,
} from '@aws-sdk/client-ec2';
import { useParams } from 'wouter';
import { Call } from '../aws/call';
import { ec2 } from '../aws/ec2';
import { NatGatewayCharts } from '../cloudwatch/resources';
import { withId } from '../ec2/calls';
import { none } from '../ec2/choices';
import { required } from '../ec2/kind';
import { EC2Tags, named } from '../ec2/tags';
import { action } from '../parts/action';
import { SelectField, TextField } from '../parts/fields';
import { State, time, yesNo } from '../parts/format';
import { DetailPage } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { addresses, interfaces, natGateways, subnets, vpcs } from './kinds';

const freeAddresses = addresses
  .all()
  .map((all) => [
    { value: none, label: 'Allocate a new address' },
    ...all.filter((a) => !a.AssociationId).map(addresses.choice),
  ]);

/** Makes a call with the chosen Elastic IP address, or with a new address, which is released if the call fails. */
function withAddress<T>(chosen: string, use: (allocation: string) => Call<T>) {
  if (chosen.trim()) return use(chosen.trim());
  return withId('allocation', ec2(AllocateAddressCommand, {}).map(addresses.id), 'AllocationId', (AllocationId) =>
    Call.of(use(AllocationId).cli, (signal) =>
      use(AllocationId)
        .run(signal)
        .catch(async (error) => {
          await Promise.allSettled([ec2(ReleaseAddressCommand, { AllocationId }).run()]);
          throw error;
        }),
    ),
  );
}

const connectivities = [
  { value: 'public', description: 'To the internet. The gateway must be in a public subnet.' },
  { value: 'private', description: 'To other private networks, without a public address.' },
];

export const createNatGateway = (vpc?: string) =>
  action({
    label: 'Create NAT gateway',
    needs: 'ec2:CreateNatGateway',
    primary: !vpc,
    initial: { name: '', subnet: '', type: 'public' as ConnectivityType, address: none },
    fields: (form) => (
      <>
        <TextField label="Name" {...form.bind('name')} />
        <SelectField label="Connectivity" choices={connectivities} {...form.bind('type')} />
        <SelectField
          label="Subnet"
          description="Packets leave the gateway by the routes of this subnet."
          choices={subnets.choices(vpc ? { 'vpc-id': vpc } : {})}
          {...form.bind('subnet')}
        />
        {form.values.type === 'public' && (
          <SelectField label="Elastic IP address" choices={freeAddresses} {...form.bind('address')} />
        )}
      </>
    ),
    calls: ({ name, subnet, type, address }) => {
      const create = (AllocationId?: string) =>
        ec2(CreateNatGatewayCommand, {
          SubnetId: required(subnet, 'Choose a subnet.'),
          ConnectivityType: type,
          AllocationId,
          TagSpecifications: named('natgateway', name),
        });
      return type === 'public' ? withAddress(address, create) : create();
    },
    // The page of the gateway shows whether it has failed.
    done: 'The NAT gateway is requested. When it is available, give the private subnets a route to it.',
    next: (out) => natGateways.url(out.NatGateway?.NatGatewayId),
  });

const deleteGateways = (rows: NatGateway[]) =>
  natGateways.deletion(
    'ec2:DeleteNatGateway',
    rows.filter((gateway) => gateway.State !== 'deleted'),
    (NatGatewayId) => ec2(DeleteNatGatewayCommand, { NatGatewayId }),
    'Routes to the gateway become blackholes. Its Elastic IP addresses stay allocated.',
  );

const isChanging = (gateway: NatGateway | undefined) =>
  [gateway?.State, ...(gateway?.NatGatewayAddresses ?? []).map((a) => a.Status)].some((state) =>
    state?.endsWith('ing'),
  );

function GatewayAddresses({ gateway }: { gateway: NatGateway }) {
  const { NatGatewayId } = gateway;
  const isPrivate = gateway.ConnectivityType === 'private';
  const add = action({
    label: 'Add address',
    needs: ['ec2:AssignPrivateNatGatewayAddress', 'ec2:AssociateNatGatewayAddress'],
    initial: { address: none },
    fields: (form) =>
      isPrivate ? (
        'The gateway gets another address of its subnet.'
      ) : (
        <SelectField label="Elastic IP address" choices={freeAddresses} {...form.bind('address')} />
      ),
    calls: ({ address }) =>
      isPrivate
        ? ec2(AssignPrivateNatGatewayAddressCommand, { NatGatewayId, PrivateIpAddressCount: 1 })
        : withAddress(address, (id) => ec2(AssociateNatGatewayAddressCommand, { NatGatewayId, AllocationIds: [id] })),
    done: 'The address is added.',
  });
  const remove = (rows: NatGatewayAddress[]) =>
    action({
      label: 'Remove address',
      needs: ['ec2:UnassignPrivateNatGatewayAddress', 'ec2:DisassociateNatGatewayAddress'],
      disabled: rows.length === 0 || rows.some((a) => a.IsPrimary),
      fields: () => `The connections from ${rows.map((a) => a.PublicIp ?? a.PrivateIp).join(', ')} end.`,
      calls: () =>
        isPrivate
          ? ec2(UnassignPrivateNatGatewayAddressCommand, {
              NatGatewayId,
              PrivateIpAddresses: rows.map((a) => a.PrivateIp ?? ''),
            })
          : ec2(DisassociateNatGatewayAddressCommand, {
              NatGatewayId,
              AssociationIds: rows.map((a) => a.AssociationId ?? ''),
            }),
      done: 'The address is removed.',
    });
  return (
    <ResourceTable
      title="Addresses"
      description="More addresses allow more connections to one destination."
      rows={gateway.NatGatewayAddresses ?? []}
      id={(a) => a.PrivateIp ?? ''}
      columns={{
        'Private IPv4 address': (a) => a.PrivateIp,
        'Public IPv4 address': (a) => a.PublicIp,
        Allocation: (a) => addresses.link(a.AllocationId),
        Primary: (a) => yesNo(a.IsPrimary),
        Status: (a) => <State value={a.Status} reason={a.FailureMessage} />,
      }}
      actions={gateway.State === 'available' ? (rows) => [remove(rows), add] : undefined}
    />
  );
}

export function NatGateways() {
  return (
    <ResourceTable
      page
      title="NAT gateways"
      description="A NAT gateway allows only outbound IPv4 connections from private subnets."
      rows={natGateways.pages()}
      filter={natGateways.hint}
      refresh={(rows) => (rows?.some(isChanging) ? 1000 : 0)}
      id={natGateways.id}
      href={natGateways.href}
      name={natGateways.name}
      columns={{
        State: (gateway) => <State value={gateway.State} reason={gateway.FailureMessage} />,
        Connectivity: (gateway) => gateway.ConnectivityType,
        'Public IPv4 address': (gateway) => gateway.NatGatewayAddresses?.[0]?.PublicIp,
        Subnet: (gateway) => subnets.link(gateway.SubnetId),
      }}
      actions={(rows) => [deleteGateways(rows), createNatGateway()]}
    />
  );
}

export function NatGatewayPage() {
  const { id } = useParams<{ id: string }>();
  return (
    <DetailPage
      title={id}
      call={natGateways.one(id)}
      refresh={(gateway) => (isChanging(gateway) ? 1000 : 0)}
      properties={(gateway) => ({
        Name: natGateways.name(gateway),
        State: <State value={gateway.State} reason={gateway.FailureMessage} />,
        Connectivity: gateway.ConnectivityType,
        VPC: vpcs.link(gateway.VpcId),
        Subnet: subnets.link(gateway.SubnetId),
        'Network interface': interfaces.link(gateway.NatGatewayAddresses?.[0]?.NetworkInterfaceId),
        Created: time(gateway.CreateTime),
      })}
      actions={(gateway) => [deleteGateways([gateway])]}
      tabs={(gateway) => ({
        Addresses: <GatewayAddresses gateway={gateway} />,
        Monitoring: <NatGatewayCharts id={id} />,
        Tags: <EC2Tags id={id} tags={gateway.Tags} />,
      })}
    />
  );
}
