// The CIDR blocks of VPCs and subnets, and the reservations within them.

import {
  AssociateSubnetCidrBlockCommand,
  AssociateVpcCidrBlockCommand,
  CreateSubnetCidrReservationCommand,
  DeleteSubnetCidrReservationCommand,
  DisassociateSubnetCidrBlockCommand,
  DisassociateVpcCidrBlockCommand,
  GetSubnetCidrReservationsCommand,
  type Subnet,
  type SubnetCidrReservation,
  type SubnetCidrReservationType,
  type Vpc,
} from '@aws-sdk/client-ec2';
import { allPages } from '../aws/call';
import { ec2 } from '../aws/ec2';
import { none } from '../ec2/choices';
import { required } from '../ec2/kind';
import { action } from '../parts/action';
import { type Binding, SelectField, TextField } from '../parts/fields';
import { useCall } from '../parts/load';
import { ResourceTable } from '../parts/table';
import { freeIPv6Blocks, ipv6Associations, ipv6Blocks } from './cidr';
import { page, subnets, vpcs } from './kinds';

/** Returns the blocks of both families that a VPC has now. */
export const associationsOf = (vpc: Vpc) => [
  ...(vpc.CidrBlockAssociationSet ?? [])
    .filter((a) => a.CidrBlockState?.State === 'associated')
    .map((a) => ({ id: a.AssociationId, block: a.CidrBlock ?? '' })),
  ...ipv6Associations(vpc).map((a) => ({ id: a.AssociationId, block: a.Ipv6CidrBlock ?? '' })),
];

export function VpcBlocks({ vpc }: { vpc: Vpc }) {
  const { VpcId } = vpc;
  return (
    <ResourceTable
      title="CIDR blocks"
      rows={associationsOf(vpc)}
      id={(a) => a.block}
      columns={{ Block: (a) => a.block, Association: (a) => a.id }}
      actions={(rows) => [
        action({
          label: 'Remove block',
          needs: 'ec2:DisassociateVpcCidrBlock',
          disabled: rows.length === 0 || rows.some((a) => a.block === vpc.CidrBlock),
          destroys: rows.map((a) => `block ${a.block}`),
          fields: () => 'A block can be removed when no subnet uses its addresses.',
          calls: () => rows.map((a) => ec2(DisassociateVpcCidrBlockCommand, { AssociationId: a.id })),
          done: `Removed: ${rows.map((a) => a.block).join(', ')}.`,
        }),
        action({
          label: 'Add IPv4 block',
          needs: 'ec2:AssociateVpcCidrBlock',
          initial: { block: '' },
          fields: (form) => (
            <TextField label="IPv4 CIDR block" description="From /16 to /28." {...form.bind('block')} />
          ),
          calls: ({ block }) =>
            ec2(AssociateVpcCidrBlockCommand, { VpcId, CidrBlock: required(block, 'Enter a CIDR block.') }),
          done: 'The IPv4 block is added.',
        }),
        action({
          label: 'Add IPv6 block',
          needs: 'ec2:AssociateVpcCidrBlock',
          fields: () => "The VPC gets a /56 block from the operator's pool.",
          calls: () => ec2(AssociateVpcCidrBlockCommand, { VpcId, AmazonProvidedIpv6CidrBlock: true }),
          done: 'The IPv6 block is added. Give each subnet a part of it next.',
        }),
      ]}
    />
  );
}

/** Chooses a free /64 of a VPC, or ''. The field is absent if the VPC has no IPv6. */
export function IPv6BlockField({ vpc, value, onChange }: Binding<string> & { vpc: string }) {
  const blocks = ipv6Blocks(useCall(vpcs.one(vpc)).data ?? {});
  if (blocks.length === 0) return null;
  const choices = subnets
    .all({ 'vpc-id': vpc })
    .map((all) => [
      { value: none, label: 'No IPv6' },
      ...blocks.flatMap((block) => freeIPv6Blocks(block, all.flatMap(ipv6Blocks))),
    ]);
  return (
    <SelectField
      label="IPv6 CIDR block"
      choices={choices}
      value={value || none}
      onChange={(block) => onChange(block.trim())}
    />
  );
}

/** Gives a subnet an IPv6 block, or removes the block that the subnet has. */
export function changeIPv6Block(subnet: Subnet) {
  const [old] = ipv6Associations(subnet);
  if (old) {
    return action({
      label: 'Remove IPv6 block',
      needs: 'ec2:DisassociateSubnetCidrBlock',
      fields: () =>
        `${old.Ipv6CidrBlock} can be removed when the subnet no longer assigns IPv6 addresses and none is in use.`,
      calls: () => ec2(DisassociateSubnetCidrBlockCommand, { AssociationId: old.AssociationId }),
      done: 'The IPv6 block is removed.',
    });
  }
  return action({
    label: 'Add IPv6 block',
    needs: 'ec2:AssociateSubnetCidrBlock',
    initial: { block: '' },
    fields: (form) => <IPv6BlockField vpc={subnet.VpcId ?? ''} {...form.bind('block')} />,
    calls: ({ block }) =>
      ec2(AssociateSubnetCidrBlockCommand, {
        SubnetId: subnet.SubnetId,
        Ipv6CidrBlock: required(block, 'Choose a block. The VPC must have an IPv6 block first.'),
      }),
    done: 'The IPv6 block is added.',
  });
}

const reservationTypes = [
  { value: 'prefix', description: 'For the prefixes of network interfaces' },
  { value: 'explicit', description: 'For manually assigned addresses' },
];

const reserve = (SubnetId: string) =>
  action({
    label: 'Create reservation',
    needs: 'ec2:CreateSubnetCidrReservation',
    initial: { block: '', type: 'prefix' as SubnetCidrReservationType, description: '' },
    fields: (form) => (
      <>
        <TextField
          label="CIDR block"
          description="A part of the subnet's IPv4 or IPv6 block."
          {...form.bind('block')}
        />
        <SelectField label="Type" choices={reservationTypes} {...form.bind('type')} />
        <TextField label="Description" {...form.bind('description')} />
      </>
    ),
    calls: ({ block, type, description }) =>
      ec2(CreateSubnetCidrReservationCommand, {
        SubnetId,
        Cidr: required(block, 'Enter a CIDR block.'),
        ReservationType: type,
        Description: description || undefined,
      }),
    done: 'The reservation is created.',
  });

const deleteReservations = (rows: SubnetCidrReservation[]) =>
  action({
    label: 'Delete reservation',
    needs: 'ec2:DeleteSubnetCidrReservation',
    disabled: rows.length === 0,
    destroys: rows.map((r) => `reservation ${r.Cidr}`),
    calls: () =>
      rows.map(({ SubnetCidrReservationId }) => ec2(DeleteSubnetCidrReservationCommand, { SubnetCidrReservationId })),
    done: `Deleted: ${rows.map((r) => r.Cidr).join(', ')}.`,
  });

export function Reservations({ SubnetId }: { SubnetId: string }) {
  const all = allPages((NextToken) =>
    ec2(GetSubnetCidrReservationsCommand, { SubnetId, NextToken }).map((out) =>
      page([...(out.SubnetIpv4CidrReservations ?? []), ...(out.SubnetIpv6CidrReservations ?? [])], out.NextToken),
    ),
  );
  return (
    <ResourceTable
      title="CIDR reservations"
      description="No single address of a reserved block is assigned automatically."
      rows={all}
      id={(r) => r.Cidr ?? ''}
      columns={{
        Block: (r) => r.Cidr,
        Type: (r) => r.ReservationType,
        Description: (r) => r.Description,
        ID: (r) => r.SubnetCidrReservationId,
      }}
      actions={(rows) => [deleteReservations(rows), reserve(SubnetId)]}
    />
  );
}
