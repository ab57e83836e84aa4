import {
  CreateRouteTableCommand,
  DeleteRouteTableCommand,
  DisassociateRouteTableCommand,
  ReplaceRouteTableAssociationCommand,
  type RouteTable,
  type Subnet,
} from '@aws-sdk/client-ec2';
import { useParams } from 'wouter';
import { ec2 } from '../aws/ec2';
import { required } from '../ec2/kind';
import { EC2Tags, named } from '../ec2/tags';
import { action } from '../parts/action';
import { MultiselectField, SelectField, TextField } from '../parts/fields';
import { yesNo } from '../parts/format';
import { Load, useCall } from '../parts/load';
import { DetailPage } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { isMain, isPublic, routeTables, subnets, tableOf, vpcs } from './kinds';
import { Routes } from './routes';
import { associateTable } from './subnets';

export const createRouteTable = (vpc = '') =>
  action({
    label: 'Create route table',
    needs: 'ec2:CreateRouteTable',
    primary: !vpc,
    initial: { name: '', vpc },
    fields: (form) => (
      <>
        <TextField label="Name" {...form.bind('name')} />
        {!vpc && <SelectField label="VPC" preselect choices={vpcs.choices()} {...form.bind('vpc')} />}
      </>
    ),
    calls: (values) =>
      ec2(CreateRouteTableCommand, {
        VpcId: required(values.vpc, 'Choose a VPC.'),
        TagSpecifications: named('route-table', values.name),
      }),
    done: 'The route table is created.',
    next: (out) => routeTables.url(out.RouteTable?.RouteTableId),
  });

const deleteTables = (rows: RouteTable[]) =>
  routeTables.deletion(
    'ec2:DeleteRouteTable',
    rows,
    (RouteTableId) => ec2(DeleteRouteTableCommand, { RouteTableId }),
    'A route table can be deleted when it is not the main table and has no subnets.',
  );

const setMain = (table: RouteTable, tables: RouteTable[] | undefined) =>
  action({
    label: 'Set as main table',
    needs: 'ec2:ReplaceRouteTableAssociation',
    disabled: !tables || isMain(table),
    fields: () => 'All subnets of the VPC that are associated with no route table will use this table.',
    calls: () =>
      ec2(ReplaceRouteTableAssociationCommand, {
        AssociationId: tables?.flatMap((t) => t.Associations ?? []).find((a) => a.Main)?.RouteTableAssociationId,
        RouteTableId: table.RouteTableId,
      }),
    done: 'The route table is now the main table.',
  });

export function RouteTables() {
  return (
    <ResourceTable
      page
      title="Route tables"
      rows={routeTables.all()}
      id={routeTables.id}
      href={routeTables.href}
      name={routeTables.name}
      columns={{
        Main: (table) => yesNo(isMain(table)),
        'Route to the internet': (table) => yesNo(isPublic(table)),
        'Associated subnets': (table) => table.Associations?.filter((a) => a.SubnetId).length,
        VPC: (table) => vpcs.link(table.VpcId),
      }}
      actions={(rows) => [deleteTables(rows), createRouteTable()]}
    />
  );
}

/** Lists the subnets that use a table. `tables` are all tables of the VPC. */
function Associations({ table, tables }: { table: RouteTable; tables: RouteTable[] }) {
  const id = routeTables.id(table);
  const all = subnets.all({ 'vpc-id': table.VpcId ?? '' });
  const associationOf = (subnet: Subnet) => table.Associations?.find((a) => a.SubnetId === subnet.SubnetId);
  const associate = action<{ ids: string[] }, unknown>({
    label: 'Associate subnets',
    needs: ['ec2:AssociateRouteTable', 'ec2:ReplaceRouteTableAssociation'],
    initial: { ids: [] },
    fields: (form) => (
      <MultiselectField
        label="Subnets"
        description="This replaces the current route table association."
        choices={all.map((found) => found.filter((subnet) => !associationOf(subnet)).map(subnets.choice))}
        {...form.bind('ids')}
      />
    ),
    calls: ({ ids }) => {
      if (ids.length === 0) throw new Error('Choose subnets.');
      return ids.map((subnet) => associateTable(subnet, id, tables));
    },
    done: 'The subnets are associated.',
  });
  const disassociate = (rows: Subnet[]) =>
    action({
      label: 'Disassociate',
      needs: 'ec2:DisassociateRouteTable',
      disabled: rows.length === 0 || !rows.every(associationOf),
      fields: () => `These subnets will use the main route table: ${rows.map(subnets.label).join(', ')}.`,
      calls: () =>
        rows.map((subnet) =>
          ec2(DisassociateRouteTableCommand, { AssociationId: associationOf(subnet)?.RouteTableAssociationId }),
        ),
      done: 'The subnets use the main route table.',
    });
  return (
    <ResourceTable
      title="Subnets"
      rows={all.map((found) => found.filter((subnet) => tableOf(subnet, tables)?.RouteTableId === id))}
      id={subnets.id}
      href={subnets.href}
      name={subnets.name}
      columns={{
        'CIDR block': (subnet) => subnet.CidrBlock,
        Association: (subnet) => (associationOf(subnet) ? 'Explicit' : 'Implicit, with the main table'),
      }}
      actions={(rows) => [disassociate(rows), associate]}
    />
  );
}

export function RouteTablePage() {
  const { id } = useParams<{ id: string }>();
  const vpc = useCall(routeTables.one(id)).data?.VpcId;
  const ofVpc = routeTables.all({ 'vpc-id': vpc ?? '' });
  const tables = useCall(vpc ? ofVpc : undefined).data;
  return (
    <DetailPage
      title={id}
      call={routeTables.one(id)}
      properties={(table) => ({
        Name: routeTables.name(table),
        VPC: vpcs.link(table.VpcId),
        'Main table': yesNo(isMain(table)),
      })}
      actions={(table) => [setMain(table, tables), deleteTables([table])]}
      tabs={(table) => ({
        Routes: <Routes table={table} />,
        Subnets: <Load call={ofVpc}>{(all) => <Associations table={table} tables={all} />}</Load>,
        Tags: <EC2Tags id={id} tags={table.Tags} />,
      })}
    />
  );
}
