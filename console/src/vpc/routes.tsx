import {
  CreateRouteCommand,
  DeleteRouteCommand,
  ReplaceRouteCommand,
  type Route,
  type RouteTable,
} from '@aws-sdk/client-ec2';
import { ec2 } from '../aws/ec2';
import { only, required } from '../ec2/kind';
import { action } from '../parts/action';
import { CheckField, SelectField, TextField } from '../parts/fields';
import { State } from '../parts/format';
import { ResourceTable } from '../parts/table';
import {
  egressGateways,
  egressGatewaysOf,
  endpoints,
  gateways,
  instances,
  interfaces,
  linkTo,
  liveIn,
  natGateways,
  peerings,
  peeringsOf,
  prefixLists,
} from './kinds';

export const destinationOf = (route: Route) =>
  route.DestinationCidrBlock ?? route.DestinationIpv6CidrBlock ?? route.DestinationPrefixListId ?? '';

function encodeDestination(text: string) {
  if (prefixLists.hasId(text)) return { DestinationPrefixListId: text };
  return text.includes(':') ? { DestinationIpv6CidrBlock: text } : { DestinationCidrBlock: text };
}

const forwards = 'The source/destination check must be off, and the guest must forward packets.';

/** What a route can lead to, by the member of the route that has the ID. */
const targets = {
  GatewayId: {
    kind: gateways,
    note: 'The gateway must be attached to the VPC. The subnets of the table become public.',
    choices: (vpc: string) => gateways.choices({ 'attachment.vpc-id': vpc }),
  },
  NatGatewayId: {
    kind: natGateways,
    note: 'The gateway must be in a subnet with another route table.',
    choices: (vpc: string) => natGateways.choices(liveIn(vpc)),
  },
  EgressOnlyInternetGatewayId: {
    kind: egressGateways,
    note: 'The destination must be an IPv6 CIDR block, such as ::/0.',
    choices: (vpc: string) => egressGatewaysOf(vpc).map((all) => all.map(egressGateways.choice)),
  },
  VpcPeeringConnectionId: {
    kind: peerings,
    note: 'The other VPC needs a route for the replies.',
    choices: (vpc: string) => peeringsOf(vpc).map((all) => all.map(peerings.choice)),
  },
  InstanceId: { kind: instances, note: forwards, choices: (vpc: string) => instances.choices({ 'vpc-id': vpc }) },
  NetworkInterfaceId: {
    kind: interfaces,
    note: forwards,
    choices: (vpc: string) => interfaces.choices({ 'vpc-id': vpc }),
  },
};

type Member = keyof typeof targets;

const members = Object.keys(targets) as Member[];

/** A route to an instance also names the interface, which is more precise. */
const memberOf = (route: Pick<Route, Member>) => members.findLast((member) => route[member]) ?? 'GatewayId';

/** Returns the ID of a route's target, or "local". */
export const targetOf = (route: Pick<Route, Member>) => route[memberOf(route)] ?? '';

const isFixed = (route: Route) => route.GatewayId === 'local' || endpoints.hasId(route.GatewayId);

/** Adds a route with the values of `route`, or replaces the target of the route. */
const putRoute = ({ RouteTableId, VpcId = '' }: RouteTable, verb: 'Add' | 'Edit', route: Route) =>
  action({
    label: `${verb} route`,
    needs: ['ec2:CreateRoute', 'ec2:ReplaceRoute'],
    disabled: !destinationOf(route) || isFixed(route),
    initial: { byList: false, destination: destinationOf(route), member: memberOf(route), target: targetOf(route) },
    fields: ({ values: { byList, member }, set, bind }) => (
      <>
        {verb === 'Add' && (
          <>
            {byList ? (
              <SelectField label="Destination" choices={prefixLists.choices()} {...bind('destination')} />
            ) : (
              <TextField
                label="Destination"
                description="A CIDR block. 0.0.0.0/0 is all of IPv4, and ::/0 all of IPv6."
                {...bind('destination')}
              />
            )}
            <CheckField
              label="The destination is a prefix list"
              value={byList}
              onChange={(value) => set({ byList: value, destination: '' })}
            />
          </>
        )}
        <SelectField
          label="Target type"
          choices={members.map((value) => ({ value, label: targets[value].kind.title }))}
          value={member}
          onChange={(value) => set({ member: value, target: '' })}
        />
        <SelectField
          key={member}
          label={targets[member].kind.title}
          description={targets[member].note}
          choices={targets[member].choices(VpcId)}
          {...bind('target')}
        />
      </>
    ),
    calls: ({ destination, member, target }) => {
      const input = {
        RouteTableId,
        ...encodeDestination(required(destination, 'Enter a destination.')),
        [member]: required(target, 'Choose a target.'),
      };
      return verb === 'Add' ? ec2(CreateRouteCommand, input) : ec2(ReplaceRouteCommand, input);
    },
    done: verb === 'Add' ? 'The route is added.' : 'The route is saved.',
  });

const deleteRoutes = ({ RouteTableId }: RouteTable, routes: Route[]) =>
  action({
    label: 'Delete route',
    needs: 'ec2:DeleteRoute',
    disabled: routes.length === 0 || routes.some(isFixed),
    destroys: routes.map((route) => `route ${destinationOf(route)} to ${targetOf(route)}`),
    calls: () =>
      routes.map((route) => ec2(DeleteRouteCommand, { RouteTableId, ...encodeDestination(destinationOf(route)) })),
    done: 'The route is deleted.',
  });

export function Routes({ table, readOnly }: { table: RouteTable; readOnly?: boolean }) {
  return (
    <ResourceTable
      title="Routes"
      description="The longest prefix match wins. A blackhole drops packets, since its target is gone or not active. Local routes cannot be deleted, and an endpoint manages its own routes."
      rows={table.Routes ?? []}
      id={destinationOf}
      columns={{
        Destination: (route) => linkTo(destinationOf(route)),
        Target: (route) => (
          <>
            {linkTo(targetOf(route))}
            {route.InstanceId && <> of {instances.link(route.InstanceId)}</>}
          </>
        ),
        State: (route) => <State value={route.State} />,
      }}
      actions={
        readOnly
          ? undefined
          : (routes) => [
              putRoute(table, 'Edit', only(routes) ?? {}),
              deleteRoutes(table, routes),
              putRoute(table, 'Add', { DestinationCidrBlock: '0.0.0.0/0' }),
            ]
      }
    />
  );
}
