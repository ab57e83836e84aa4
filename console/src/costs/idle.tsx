import { DescribeTargetHealthCommand } from '@aws-sdk/client-elastic-load-balancing-v2';
import { Call } from '../aws/call';
import { elbv2 } from '../aws/elbv2';
import { volumes } from '../ebs/kinds';
import { balancers, classicBalancers, targetGroups } from '../elb/lists';
import { isDenied } from '../parts/failure';
import { Load } from '../parts/load';
import { ResourceTable } from '../parts/table';
import { addresses, instances, natGateways, routeTables } from '../vpc/kinds';
import { costOf, dimension, grouped, linesOf } from './explorer';
import { Money, usageColumns } from './parts';
import { Resource } from './resource';

const because = (reason: string) => (id: string) => ({ id, reason });

/** The calls that find idle resources, by what they look at. The IDs are those of Cost Explorer. */
const checks = {
  volumes: volumes
    .all({ status: 'available' })
    .map((all) => all.map(volumes.id).map(because('Not attached to an instance'))),
  instances: instances
    .all({ 'instance-state-name': 'stopped' })
    .map((all) =>
      all.flatMap((i) =>
        (i.BlockDeviceMappings ?? [])
          .flatMap((mapping) => mapping.Ebs?.VolumeId ?? [])
          .map(because(`The instance ${instances.label(i)} is stopped`)),
      ),
    ),
  addresses: addresses.all().map((all) =>
    all
      .filter((address) => !address.AssociationId)
      .map(addresses.id)
      .map(because('Not associated')),
  ),
  'NAT gateways': natGateways.all({ state: 'available' }).chain('idle', async (all, signal) => {
    const routes = (await routeTables.all().run(signal)).flatMap((table) => table.Routes ?? []);
    const unused = (id: string) => !routes.some((route) => route.NatGatewayId === id);
    return all.map(natGateways.id).filter(unused).map(because('No route leads to it'));
  }),
  'load balancers': balancers.chain('idle', async (all, signal) => {
    const idle = new Set(all.map((balancer) => balancer.LoadBalancerArn ?? ''));
    for (const { TargetGroupArn, LoadBalancerArns = [] } of await targetGroups().run(signal)) {
      if (!LoadBalancerArns.some((arn) => idle.has(arn))) continue;
      const health = await elbv2(DescribeTargetHealthCommand, { TargetGroupArn }).run(signal);
      if (health.TargetHealthDescriptions?.length) for (const arn of LoadBalancerArns) idle.delete(arn);
    }
    return [...idle].map((arn) => arn.replace(/^.*:/, '')).map(because('No targets'));
  }),
  'classic load balancers': classicBalancers.map((all) =>
    all
      .filter((balancer) => !balancer.Instances?.length)
      .map((balancer) => `loadbalancer/${balancer.LoadBalancerName}`)
      .map(because('No instances')),
  ),
};

async function findIdle(month: string, signal: AbortSignal) {
  const used = new Map(grouped(await linesOf(month, dimension('RESOURCE_ID')).run(signal)).map((g) => [g.key, g]));
  const [reasons, denied] = [new Map<string, string>(), [] as string[]];
  for (const [what, call] of Object.entries(checks)) {
    try {
      for (const { id, reason } of await call.run(signal)) reasons.set(id, reason);
    } catch (error) {
      if (!isDenied(error as Error)) throw error;
      denied.push(what);
    }
  }
  const rows = [...reasons].map(([key, reason]) => ({ key, cost: 0n, lines: [], ...used.get(key), reason }));
  return { rows: rows.sort((a, b) => Number(b.cost - a.cost)), denied };
}

/** Lists what is idle now, with its usage in the month. */
export const Idle = ({ month, currency }: { month: string; currency: string | undefined }) => (
  <Load call={Call.of('', (signal) => findIdle(month, signal), `idle ${month}`)}>
    {({ rows, denied }) => (
      <ResourceTable
        title="Idle resources"
        description={
          <>
            {currency && rows.length > 0 && (
              <>
                These are idle now, and have cost <Money amount={costOf(rows)} currency={currency} /> in this month.{' '}
              </>
            )}
            {denied.length > 0 && `You do not have permission to check: ${denied.join(', ')}.`}
          </>
        }
        rows={rows}
        id={(row) => row.key}
        columns={{
          Resource: (row) => <Resource id={row.key} lines={row.lines} />,
          Reason: (row) => row.reason,
          ...usageColumns(currency),
        }}
        empty="No idle volume, address, NAT gateway or load balancer was found."
      />
    )}
  </Load>
);
