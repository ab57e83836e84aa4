import type { RouteTable, Subnet } from '@aws-sdk/client-ec2';
import Button from '@cloudscape-design/components/button';
import Icon from '@cloudscape-design/components/icon';
import * as tokens from '@cloudscape-design/design-tokens';
import { type CSSProperties, type ReactNode, type SyntheticEvent, useState } from 'react';
import { Failure } from '../parts/failure';
import { Loading, useCall } from '../parts/load';
import { Stack } from '../parts/page';
import { byAddress } from './cidr';
import { gateways, instances, isMain, isPublic, routeTables, subnets, tableOf } from './kinds';
import { type Line, Lines, linesThrough } from './map-lines';
import { existing, refreshInstances, StepsContext, SubnetNode, TableNode } from './map-nodes';
import { internet, TargetNode, useTargets } from './map-targets';
import { targetOf } from './routes';
import type { Step } from './steps';
import './map.css';

/** The colors of map.css. */
const colors = {
  '--surface': tokens.colorBackgroundContainerContent,
  '--shaded': tokens.colorBackgroundCellShaded,
  '--border': tokens.colorBorderDividerDefault,
  '--text': tokens.colorTextBodyDefault,
  '--secondary': tokens.colorTextBodySecondary,
  '--focus': tokens.colorBorderItemFocused,
  '--public': tokens.colorTextStatusSuccess,
  '--private': tokens.colorTextStatusInfo,
  '--gateway': tokens.colorChartsPaletteCategorical4,
  '--path': tokens.colorTextAccent,
  '--warning': tokens.colorTextStatusWarning,
  '--error': tokens.colorTextStatusError,
  '--monospace': tokens.fontFamilyMonospace,
} as CSSProperties;

/** The map begins with this many subnets of each zone, and this many route tables besides theirs. */
const step = 6;

/** Chooses what the map shows, and orders it so that few lines cross. */
function arrange(allSubnets: Subnet[], allTables: RouteTable[], limit: number, onPath: (id: string) => boolean) {
  const tableBySubnet = new Map(allSubnets.map((subnet) => [subnet, tableOf(subnet, allTables)]));
  const rank = (subnet: Subnet) => (isPublic(tableBySubnet.get(subnet) ?? {}) ? 0 : 1);
  const zones = [...new Set(allSubnets.map((subnet) => subnet.AvailabilityZone ?? ''))].sort().map((name) => ({
    name,
    subnets: allSubnets
      .filter((subnet) => subnet.AvailabilityZone === name)
      .sort((a, b) => rank(a) - rank(b) || byAddress(a.CidrBlock, b.CidrBlock))
      .filter((subnet, i) => i < limit || onPath(subnets.id(subnet))),
  }));
  const shown = zones.flatMap((zone) => zone.subnets);
  const rowsOf = (table: RouteTable) => shown.flatMap((subnet, i) => (tableBySubnet.get(subnet) === table ? i : []));
  const middle = (table: RouteTable) => rowsOf(table).reduce((sum, row, _, rows) => sum + row / rows.length, 0);
  const used = allTables.filter((table) => rowsOf(table).length > 0).sort((a, b) => middle(a) - middle(b));
  const others = allTables.filter((table) => !used.includes(table)).sort((a, b) => +isMain(b) - +isMain(a));
  const tables = [...used, ...others.filter((table, i) => i < limit || onPath(routeTables.id(table)))];

  const lines = tables.flatMap((table, i): Line[] => {
    const [id, open] = [routeTables.id(table), isPublic(table)];
    const targets = (table.Routes ?? []).filter((route) => route.State === 'active' && route.GatewayId !== 'local');
    return [
      ...shown
        .filter((subnet) => tableBySubnet.get(subnet) === table)
        .map((subnet) => ({ from: subnets.id(subnet), to: id, public: open, lane: i % 3 })),
      ...targets.map((route) => ({
        from: id,
        to: targetOf(route),
        public: gateways.hasId(route.GatewayId),
        lane: i % 3,
      })),
    ];
  });
  const omitted = allSubnets.length - shown.length + allTables.length - tables.length;
  return { zones, tables, lines, tableBySubnet, omitted };
}

/** Returns the arrows between the nodes of a path. An internet gateway at an end of the path leads to the internet. */
function trace(steps: Step[]) {
  const beyond = (end: Step | undefined) => (gateways.hasId(end?.node) && !end?.blocks ? [internet] : []);
  const nodes = [...beyond(steps[0]), ...steps.map((step) => step.node), ...beyond(steps.at(-1))];
  return nodes.flatMap((from, i): Line[] => {
    const to = nodes[i + 1] ?? from;
    return to === from
      ? []
      : [{ from, to, public: false, traced: true, lane: [from, to].includes(internet) ? undefined : i % 2 }];
  });
}

/** Of several lines from one node to another, keeps the last. */
const distinct = (lines: Line[]) => [...new Map(lines.map((line) => [`${line.from} ${line.to}`, line])).values()];

function Column({ title, children }: { title: string; children: ReactNode }) {
  return (
    <section className="map-column" aria-label={title}>
      <h2>{title}</h2>
      {children}
    </section>
  );
}

/**
 * Draws a VPC: its subnets with their instances, the route table of each subnet, and where the routes lead.
 * With steps, the map shows the part of an analyzed path that is in this VPC.
 */
export function VpcMap({ id, steps = [] }: { id: string; steps?: Step[] }) {
  const allSubnets = useCall(subnets.all({ 'vpc-id': id }));
  const allTables = useCall(routeTables.all({ 'vpc-id': id }));
  const running = useCall(instances.page({ 'vpc-id': id, ...existing }, 60), refreshInstances);
  const outside = useTargets(id, allSubnets.data, allTables.data, running.data?.items);
  const [limit, setLimit] = useState(step);
  const [active, setActive] = useState('');

  if (allSubnets.error) return <Failure error={allSubnets.error} retry={allSubnets.reload} />;
  if (!allSubnets.data || allTables.loading || outside.loading) return <Loading />;
  const onPath = (node: string) => steps.some((step) => step.node === node);
  const { zones, tables, lines, tableBySubnet, omitted } = arrange(
    allSubnets.data,
    allTables.data ?? [],
    limit,
    onPath,
  );
  const names = new Map(outside.targets.map((target) => [target.id, target.label]));
  const targets = outside.targets.filter((target, i) => i < 2 * limit || onPath(target.id));
  const hidden = omitted + outside.targets.length - targets.length;
  const traced = trace(steps);
  const all = distinct([...lines, ...outside.lines, ...traced]);
  const marked = steps.length > 0 ? new Set(traced) : linesThrough(all, active);
  const point = (event: SyntheticEvent) =>
    setActive((event.target as Element).closest<HTMLElement>('[data-node]')?.dataset.node ?? '');
  const leave = () => setActive('');

  return (
    <Stack>
      {Object.entries({ allTables, outside, running }).map(
        ([name, { error, reload }]) => error && <Failure key={name} error={error} retry={reload} />,
      )}
      <StepsContext value={steps}>
        <section aria-label="Map" className="map" style={colors}>
          <div
            className="map-columns"
            onPointerOver={point}
            onPointerLeave={leave}
            onFocusCapture={point}
            onBlurCapture={leave}
          >
            <Column title="Subnets">
              {zones.length === 0 && <p className="map-empty">The VPC has no subnets. An instance needs one.</p>}
              {zones.map((zone) => (
                <div key={zone.name} className="map-zone">
                  <h3>{zone.name}</h3>
                  <ul aria-label={zone.name}>
                    {zone.subnets.map((subnet) => (
                      <SubnetNode
                        key={subnet.SubnetId}
                        subnet={subnet}
                        table={tableBySubnet.get(subnet)}
                        ofVpc={running.data}
                      />
                    ))}
                  </ul>
                </div>
              ))}
            </Column>
            <Column title="Route tables">
              <ul className="map-spread">
                {tables.map((table) => (
                  <TableNode key={table.RouteTableId} table={table} names={names} />
                ))}
              </ul>
            </Column>
            <Column title="Gateways">
              {outside.lacksInternetGateway && (
                <p className="map-empty">No internet gateway is attached, so the internet cannot reach the VPC.</p>
              )}
              <ul className="map-outside">
                {targets.map((target) => (
                  <TargetNode key={target.id} {...target} />
                ))}
              </ul>
            </Column>
            <Lines lines={all} marked={marked} />
          </div>
          {hidden > 0 && <Button onClick={() => setLimit(limit + 2 * step)}>Show more of the VPC ({hidden})</Button>}
          <small>
            An instance reaches the internet if its subnet is public, it has a public address{' '}
            <Icon name="globe" size="small" />, and its security groups and the subnet's network ACL allow the traffic.
            A private subnet needs a route to a NAT gateway, or for IPv6 to an egress-only gateway.
          </small>
        </section>
      </StepsContext>
    </Stack>
  );
}
