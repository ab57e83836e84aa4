import type { Instance, RouteTable, Subnet } from '@aws-sdk/client-ec2';
import Icon from '@cloudscape-design/components/icon';
import Link from '@cloudscape-design/components/link';
import { createContext, type ReactNode, useContext } from 'react';
import type { Page } from '../aws/call';
import { Failure } from '../parts/failure';
import { Loading, useCall } from '../parts/load';
import { ipv6Blocks, usableAddresses } from './cidr';
import { endpoints, instances, isMain, isPublic, routeTables, subnets } from './kinds';
import { destinationOf, targetOf } from './routes';
import type { Step } from './steps';

/** A subnet shows this many instances, and a route table this many routes. */
const maxInstances = 8;
const maxRoutes = 6;

/** The filter for instances that are not terminated. */
export const existing = { 'instance-state-name': ['pending', 'running', 'stopping', 'stopped', 'shutting-down'] };

/** Reloads often while an instance changes its state. */
export const refreshInstances = (page: Page<Instance> | undefined) =>
  page?.items.some((instance) => !/^(running|stopped)$/.test(instance.State?.Name ?? '')) ? 2000 : 15_000;

export const byLabel =
  <T,>(label: (row: T) => string) =>
  (a: T, b: T) =>
    label(a).localeCompare(label(b), undefined, { numeric: true });

/** The steps of the path that the map shows. There are none on the page of a VPC. */
export const StepsContext = createContext<Step[]>([]);

const fateOf = (steps: Step[]) => (steps.some((step) => step.blocks) ? 'blocked' : steps[0] && 'passed');

/** Joins numbers, and shortens those that follow each other: "1–4, 9". */
const ranges = (all: number[]) =>
  all
    .filter((n) => !all.includes(n - 1))
    .map((first) => {
      const last = all.find((n) => n >= first && !all.includes(n + 1));
      return last === first ? first : `${first}–${last}`;
    })
    .join(', ');

interface NodeProps {
  id: string;
  label: string;
  className: string;
  access?: string | undefined;
  children: ReactNode;
}

/** A box of the map, with the steps of the path that happen there. */
export function MapNode({ id, label, className, access, children }: NodeProps) {
  const steps = useContext(StepsContext).filter((step) => step.node === id);
  const blocking = steps.find((step) => step.blocks);
  return (
    <li
      className={`map-node ${className}`}
      data-node={id}
      data-access={access}
      data-fate={fateOf(steps)}
      aria-label={label}
    >
      {steps.length > 0 && (
        <b className="map-steps">
          {steps.length > 1 ? 'Steps' : 'Step'} {ranges(steps.map((step) => step.number))}
        </b>
      )}
      {children}
      {blocking && (
        <p className="map-blocked">
          <Icon name="status-negative" /> <b>Blocked here.</b> {blocking.text}
        </p>
      )}
    </li>
  );
}

function InstanceNode({ instance }: { instance: Instance }) {
  const { State, PrivateIpAddress, PublicIpAddress } = instance;
  const label = instances.label(instance);
  const fate = fateOf(useContext(StepsContext).filter((step) => step.owner === instance.InstanceId));
  const running = State?.Name === 'running';
  const title = [label, State?.Name, PrivateIpAddress, PublicIpAddress].filter(Boolean).join(', ');
  return (
    <li>
      <a
        className="map-instance"
        href={instances.href(instance)}
        data-state={State?.Name}
        data-fate={fate}
        title={title}
      >
        <b>{label}</b> <small>{running ? PrivateIpAddress : State?.Name}</small>
        {PublicIpAddress && <Icon name="globe" variant="success" ariaLabel={`public address ${PublicIpAddress}`} />}
      </a>
    </li>
  );
}

interface SubnetProps {
  subnet: Subnet;
  table: RouteTable | undefined;
  /** The first page of the VPC's instances. */
  ofVpc: Page<Instance> | undefined;
}

export function SubnetNode({ subnet, table, ofVpc }: SubnetProps) {
  const id = subnets.id(subnet);
  // If the VPC has more instances than one page, each subnet with addresses in use asks for its own.
  const asks = ofVpc?.next && subnet.AvailableIpAddressCount !== usableAddresses(subnet.CidrBlock);
  const own = useCall(
    asks ? instances.page({ 'subnet-id': id, ...existing }, maxInstances) : undefined,
    refreshInstances,
  );
  const found = asks ? own.data?.items : ofVpc?.items.filter((instance) => instance.SubnetId === id);
  const access = table && (isPublic(table) ? 'Public' : 'Private');
  const steps = useContext(StepsContext);
  const onPath = (instance: Instance) => +steps.some((step) => step.owner === instance.InstanceId);
  const hidden = (found?.length ?? 0) - maxInstances;
  return (
    <MapNode className="map-subnet" id={id} access={access} label={subnets.label(subnet)}>
      <div className="map-title">
        <Link href={subnets.href(subnet)}>
          <b>{subnets.label(subnet)}</b>
        </Link>
        <code>{subnet.CidrBlock}</code>
        {ipv6Blocks(subnet).map((block) => (
          <code key={block}>{block}</code>
        ))}
        {access && (
          <span className="map-badge">
            <Icon name={access === 'Public' ? 'globe' : 'lock-private'} size="small" /> {access}
          </span>
        )}
      </div>
      {table && <small className="map-table-name">Route table: {routeTables.label(table)}</small>}
      {own.loading && <Loading />}
      {own.error && <Failure error={own.error} retry={own.reload} />}
      {found?.length === 0 && <small>No instances</small>}
      {!!found?.length && (
        <ul className="map-instances" aria-label="Instances">
          {found
            .toSorted(byLabel(instances.label))
            .sort((a, b) => onPath(b) - onPath(a))
            .slice(0, maxInstances)
            .map((instance) => (
              <InstanceNode key={instance.InstanceId} instance={instance} />
            ))}
        </ul>
      )}
      {(hidden > 0 || own.data?.next) && (
        <Link href={subnets.href(subnet)} variant="primary" fontSize="body-s">
          {hidden > 0 ? `All ${found?.length} instances` : 'More instances'}
        </Link>
      )}
    </MapNode>
  );
}

/** `names` has the labels of gateways by their IDs. */
export function TableNode({ table, names }: { table: RouteTable; names: Map<string, string> }) {
  const routes = table.Routes ?? [];
  return (
    <MapNode className="map-table" id={routeTables.id(table)} label={routeTables.label(table)}>
      <div className="map-title">
        <Link href={routeTables.href(table)}>
          <b>{routeTables.label(table)}</b>
        </Link>
        {isMain(table) && <span className="map-badge">Main</span>}
      </div>
      <ul className="map-routes" aria-label="Routes">
        {routes.slice(0, maxRoutes).map((route) => (
          <li key={destinationOf(route)} data-state={route.State}>
            <code title={destinationOf(route)}>{endpoints.hasId(route.GatewayId) ? 'S3' : destinationOf(route)}</code> →{' '}
            <span>{route.State === 'active' ? (names.get(targetOf(route)) ?? targetOf(route)) : route.State}</span>
          </li>
        ))}
      </ul>
      {routes.length > maxRoutes && <small>and {routes.length - maxRoutes} more</small>}
    </MapNode>
  );
}
