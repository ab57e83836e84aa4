import {
  AssociateRouteTableCommand,
  CreateSubnetCommand,
  DeleteSubnetCommand,
  ModifySubnetAttributeCommand,
  type NetworkAcl,
  ReplaceNetworkAclAssociationCommand,
  ReplaceRouteTableAssociationCommand,
  type RouteTable,
  type Subnet,
} from '@aws-sdk/client-ec2';
import { useParams } from 'wouter';
import { ec2 } from '../aws/ec2';
import { required } from '../ec2/kind';
import { EC2Tags, named } from '../ec2/tags';
import { action } from '../parts/action';
import { CheckField, SelectField, TextField } from '../parts/fields';
import { State, yesNo } from '../parts/format';
import { Load, useCall } from '../parts/load';
import { DetailPage } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { settings } from '../settings';
import { EntryTables } from './acls';
import { changeIPv6Block, IPv6BlockField, Reservations } from './blocks';
import { ipv6Blocks, usableAddresses } from './cidr';
import { FlowLogTable } from './flow-logs';
import { InterfaceTable } from './interfaces';
import { acls, instances, isPublic, routeTables, subnets, tableOf, vpcs, zones } from './kinds';
import { Routes } from './routes';

/** Creates a subnet. With a VPC, the page stays where it is. */
export const createSubnet = (vpc = '', block = '') =>
  action({
    label: 'Create subnet',
    needs: 'ec2:CreateSubnet',
    primary: true,
    initial: { name: '', vpc, zone: `${settings.region}a`, block, ipv6: '' },
    fields: (form) => (
      <>
        <TextField label="Name" {...form.bind('name')} />
        {!vpc && (
          <SelectField
            label="VPC"
            preselect
            choices={vpcs.choices()}
            value={form.values.vpc}
            onChange={(id) => form.set({ vpc: id, ipv6: '' })}
          />
        )}
        <SelectField label="Availability Zone" choices={zones} {...form.bind('zone')} />
        <TextField
          label="IPv4 CIDR block"
          description="A part of the VPC's block that no other subnet has, from /16 to /28."
          placeholder="10.0.1.0/24"
          {...form.bind('block')}
        />
        {form.values.vpc && <IPv6BlockField vpc={form.values.vpc} {...form.bind('ipv6')} />}
      </>
    ),
    calls: (values) =>
      ec2(CreateSubnetCommand, {
        VpcId: required(values.vpc, 'Choose a VPC.'),
        AvailabilityZone: values.zone,
        CidrBlock: required(values.block, 'Enter a CIDR block.'),
        Ipv6CidrBlock: values.ipv6 || undefined,
        TagSpecifications: named('subnet', values.name),
      }),
    done: (out) => `The subnet ${out.Subnet?.CidrBlock} is created.`,
    next: vpc ? undefined : (out) => subnets.url(out.Subnet?.SubnetId),
  });

const deleteSubnets = (rows: Subnet[]) =>
  subnets.deletion(
    'ec2:DeleteSubnet',
    rows,
    (SubnetId) => ec2(DeleteSubnetCommand, { SubnetId }),
    'A subnet can be deleted when it has no instances or other network interfaces.',
  );

/** Returns the call that makes a subnet use a route table. `tables` are those of the subnet's VPC. */
export function associateTable(SubnetId: string, RouteTableId: string, tables: RouteTable[]) {
  const old = tables.flatMap((table) => table.Associations ?? []).find((a) => a.SubnetId === SubnetId);
  return old
    ? ec2(ReplaceRouteTableAssociationCommand, { AssociationId: old.RouteTableAssociationId, RouteTableId })
    : ec2(AssociateRouteTableCommand, { SubnetId, RouteTableId });
}

const changeRouteTable = (subnet: Subnet, tables: RouteTable[] | undefined) =>
  action<{ table: string }, unknown>({
    label: 'Change route table',
    needs: ['ec2:AssociateRouteTable', 'ec2:ReplaceRouteTableAssociation'],
    disabled: !tables,
    initial: { table: tableOf(subnet, tables)?.RouteTableId ?? '' },
    fields: (form) => (
      <SelectField label="Route table" choices={tables?.map(routeTables.choice) ?? []} {...form.bind('table')} />
    ),
    calls: ({ table }) => associateTable(subnets.id(subnet), table, tables ?? []),
    done: 'The route table is changed.',
  });

const changeAcl = (subnet: Subnet, old: NetworkAcl | undefined) =>
  action({
    label: 'Change network ACL',
    needs: 'ec2:ReplaceNetworkAclAssociation',
    disabled: !old,
    initial: { NetworkAclId: old?.NetworkAclId ?? '' },
    fields: (form) => (
      <SelectField
        label="Network ACL"
        description="The change affects open connections at once."
        choices={acls.choices({ 'vpc-id': subnet.VpcId ?? '' })}
        {...form.bind('NetworkAclId')}
      />
    ),
    calls: ({ NetworkAclId }) =>
      ec2(ReplaceNetworkAclAssociationCommand, {
        AssociationId: old?.Associations?.find((a) => a.SubnetId === subnet.SubnetId)?.NetworkAclAssociationId,
        NetworkAclId,
      }),
    done: 'The network ACL is changed.',
  });

function editSettings(subnet: Subnet) {
  const old = {
    MapPublicIpOnLaunch: !!subnet.MapPublicIpOnLaunch,
    AssignIpv6AddressOnCreation: !!subnet.AssignIpv6AddressOnCreation,
  };
  return action({
    label: 'Edit settings',
    needs: 'ec2:ModifySubnetAttribute',
    initial: old,
    fields: (form) => (
      <>
        <CheckField
          label="Auto-assign public IPv4 address"
          description="An instance needs a public address to use an internet gateway with IPv4."
          {...form.bind('MapPublicIpOnLaunch')}
        />
        {ipv6Blocks(subnet).length > 0 && (
          <CheckField label="Auto-assign IPv6 address" {...form.bind('AssignIpv6AddressOnCreation')} />
        )}
      </>
    ),
    calls: (values) => {
      const changed = (['MapPublicIpOnLaunch', 'AssignIpv6AddressOnCreation'] as const).filter(
        (n) => values[n] !== old[n],
      );
      if (changed.length === 0) throw new Error('Nothing has changed yet.');
      return changed.map((name) =>
        ec2(ModifySubnetAttributeCommand, { SubnetId: subnet.SubnetId, [name]: { Value: values[name] } }),
      );
    },
    done: 'The settings are saved.',
  });
}

const access = (table: RouteTable | undefined) => table && (isPublic(table) ? 'Public' : 'Private');

const freeAddresses = (subnet: Subnet) => `${subnet.AvailableIpAddressCount} of ${usableAddresses(subnet.CidrBlock)}`;

/** Lists the subnets of a VPC, or as a page those of all VPCs. */
export function SubnetTable({ vpc }: { vpc?: string }) {
  const where = vpc ? { 'vpc-id': vpc } : undefined;
  const tables = useCall(routeTables.all(where)).data;
  return (
    <ResourceTable
      page={!vpc}
      title="Subnets"
      description="A subnet is public if its route table has a route to an internet gateway."
      rows={subnets.all(where)}
      id={subnets.id}
      href={subnets.href}
      name={subnets.name}
      columns={{
        'CIDR block': (subnet) => subnet.CidrBlock,
        'IPv6 block': (subnet) => ipv6Blocks(subnet)[0],
        'Availability Zone': (subnet) => subnet.AvailabilityZone,
        Access: (subnet) => access(tableOf(subnet, tables)),
        'Available IPv4 addresses': freeAddresses,
        ...(!vpc && { VPC: (subnet: Subnet) => vpcs.link(subnet.VpcId) }),
      }}
      actions={vpc ? undefined : (rows) => [deleteSubnets(rows), createSubnet()]}
    />
  );
}

export const Subnets = () => <SubnetTable />;

export function SubnetPage() {
  const { id } = useParams<{ id: string }>();
  const vpc = useCall(subnets.one(id)).data?.VpcId;
  const tablesCall = routeTables.all({ 'vpc-id': vpc ?? '' });
  const aclCall = acls.all({ 'association.subnet-id': id }).map((all) => all[0]);
  const [tables, acl] = [useCall(vpc ? tablesCall : undefined).data, useCall(aclCall).data];
  return (
    <DetailPage
      title={id}
      call={subnets.one(id)}
      properties={(subnet) => ({
        Name: subnets.name(subnet),
        'CIDR block': subnet.CidrBlock,
        'IPv6 block': ipv6Blocks(subnet)[0],
        'Availability Zone': subnet.AvailabilityZone,
        VPC: vpcs.link(subnet.VpcId),
        'Route table': routeTables.link(tableOf(subnet, tables)?.RouteTableId),
        'Network ACL': acls.link(acl?.NetworkAclId),
        Access: access(tableOf(subnet, tables)),
        'Auto-assign public IPv4 address': yesNo(subnet.MapPublicIpOnLaunch),
        'Auto-assign IPv6 address': yesNo(subnet.AssignIpv6AddressOnCreation),
        'Available IPv4 addresses': freeAddresses(subnet),
      })}
      actions={(subnet) => [
        editSettings(subnet),
        changeIPv6Block(subnet),
        changeRouteTable(subnet, tables),
        changeAcl(subnet, acl),
        deleteSubnets([subnet]),
      ]}
      tabs={(subnet) => ({
        Instances: (
          <ResourceTable
            title="Instances"
            rows={instances.pages({ 'subnet-id': id })}
            filter={instances.hint}
            id={instances.id}
            href={instances.href}
            name={instances.name}
            columns={{
              State: (instance) => <State value={instance.State?.Name} />,
              'Private IPv4 address': (instance) => instance.PrivateIpAddress,
              'Public IPv4 address': (instance) => instance.PublicIpAddress,
            }}
          />
        ),
        Routes: (
          <Load call={tablesCall.map((all) => tableOf(subnet, all))}>
            {(table) => table && <Routes table={table} readOnly />}
          </Load>
        ),
        'Network ACL': <Load call={aclCall}>{(found) => found && <EntryTables acl={found} readOnly />}</Load>,
        'Network interfaces': <InterfaceTable where={{ 'subnet-id': id }} />,
        'CIDR reservations': <Reservations SubnetId={id} />,
        'Flow logs': <FlowLogTable of={{ type: 'Subnet', id }} />,
        Tags: <EC2Tags id={id} tags={subnet.Tags} />,
      })}
    />
  );
}
