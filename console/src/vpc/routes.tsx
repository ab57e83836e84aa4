import { CreateRouteCommand, DeleteRouteCommand, type Route, type RouteTable } from '@aws-sdk/client-ec2';
import { ec2 } from '../aws/ec2';
import { required } from '../ec2/kind';
import { action } from '../parts/action';
import { SelectField } from '../parts/fields';
import { State } from '../parts/format';
import { ResourceTable } from '../parts/table';
import { gateways } from './kinds';

export const destinationOf = (route: Route) => route.DestinationCidrBlock ?? '';

const isLocal = (route: Route) => route.GatewayId === 'local';

const addRoute = ({ RouteTableId, VpcId = '' }: RouteTable) =>
  action({
    label: 'Add route',
    initial: { gateway: '' },
    fields: (form) => (
      <SelectField
        label="Internet gateway"
        description="The route 0.0.0.0/0 leads to this gateway, which must be attached to the VPC. The subnets of the table become public."
        choices={gateways.all({ 'attachment.vpc-id': VpcId }).map((all) => all.map(gateways.choice))}
        {...form.bind('gateway')}
      />
    ),
    calls: ({ gateway }) =>
      ec2(CreateRouteCommand, {
        RouteTableId,
        DestinationCidrBlock: '0.0.0.0/0',
        GatewayId: required(gateway, 'Choose an internet gateway.'),
      }),
    done: 'The route is added.',
  });

const deleteRoutes = ({ RouteTableId }: RouteTable, routes: Route[]) =>
  action({
    label: 'Delete route',
    disabled: routes.length === 0 || routes.some(isLocal),
    destroys: routes.map((route) => `route ${destinationOf(route)} to ${route.GatewayId}`),
    calls: () =>
      routes.map(({ DestinationCidrBlock }) => ec2(DeleteRouteCommand, { RouteTableId, DestinationCidrBlock })),
    done: 'The route is deleted.',
  });

export function Routes({ table, readOnly }: { table: RouteTable; readOnly?: boolean }) {
  return (
    <ResourceTable
      title="Routes"
      description="The local route connects all subnets of the VPC, and cannot be deleted."
      rows={table.Routes ?? []}
      id={destinationOf}
      columns={{
        Destination: destinationOf,
        Target: (route) => (isLocal(route) ? 'local' : gateways.link(route.GatewayId)),
        State: (route) => <State value={route.State} />,
      }}
      actions={readOnly ? undefined : (routes) => [deleteRoutes(table, routes), addRoute(table)]}
    />
  );
}
