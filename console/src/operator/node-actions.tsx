import { action } from '../parts/action';
import { bytes } from '../parts/format';
import { Load } from '../parts/load';
import { type ClusterNode, command, type Host, nodeURL } from './api';
import { some } from './gauges';
import { conversion, type Forecast, fit } from './redundancy';

interface Change {
  verb: string;
  member: string;
  force?: boolean;
  instancesOnly?: boolean;
}

interface Effect {
  bytes: number;
  voters: number;
  copies: number;
  converts?: string;
  forecast?: Forecast;
  instances: number;
  volumes: number;
}

/** Says what a change of a node would move. */
function Plan({ change }: { change: Change }) {
  const { verb, member, instancesOnly } = change;
  return (
    <Load
      call={command<Effect>(['cluster', 'plan', verb, member], 'POST', '/cluster/changes', { ...change, plan: true })}
    >
      {(plan) => (
        <div>
          {verb !== 'promote' && `It has ${some(plan.instances, 'instance')} and ${some(plan.volumes, 'volume')}. `}
          {verb !== 'cordon' &&
            !instancesOnly &&
            `About ${bytes(plan.bytes)} of data move. Afterwards the cluster has ${some(plan.voters, 'voter')}, and ` +
              `${some(plan.copies, 'replica')} of each blob. ${conversion(plan.converts)} ${fit(plan.forecast)}`}
        </div>
      )}
    </Load>
  );
}

function changeNode(label: string, enabled: boolean, change: Change, effect: string, done: string, destroys?: string) {
  const { verb, member, force = false, instancesOnly = false } = change;
  const words = ['cluster', verb, member, force && '--force', instancesOnly && '--instances-only'];
  return action({
    label,
    needs: 'aureole:ChangeNode',
    disabled: !enabled,
    destroys: destroys ? [destroys] : undefined,
    fields: () => (
      <>
        <div>{effect}</div>
        <Plan change={change} />
      </>
    ),
    calls: () => command(words, 'POST', '/cluster/changes', change),
    done: `Node ${member} ${done}.`,
    next: { drain: nodeURL(member), remove: '/operator/nodes' }[verb],
  });
}

const promote = (member: string, enabled: boolean) =>
  changeNode(
    'Promote',
    enabled,
    { verb: 'promote', member },
    `Node ${member} returns to normal service.`,
    'is promoted',
  );

/** The actions that leave the votes and the blobs of a node where they are. */
function cordonAndDrain(host: Host | undefined) {
  const member = host?.name ?? '';
  return [
    changeNode(
      'Cordon',
      !!host && !host.cordoned,
      { verb: 'cordon', member },
      `Node ${member} gets no further instances.`,
      'is cordoned',
    ),
    changeNode(
      'Drain instances',
      !!host && !host.draining,
      { verb: 'drain', member, instancesOnly: true },
      `The instances and volumes of node ${member} move to other hosts, as before a reboot.`,
      'is draining its instances',
    ),
  ];
}

export const hostActions = (host: Host | undefined) => [
  ...cordonAndDrain(host),
  promote(host?.name ?? '', !!host && (host.cordoned || host.draining)),
];

export function nodeActions(node: ClusterNode | undefined, host: Host | undefined) {
  const member = node?.name ?? '';
  const lost = !!node && !node.up;
  return [
    changeNode(
      'Drain',
      !!node && node.state !== 'draining',
      { verb: 'drain', member },
      `The instances, metadata and data of node ${member} move to the other nodes.`,
      'is draining',
    ),
    ...cordonAndDrain(host),
    promote(member, !!node?.up),
    changeNode(
      lost ? 'Remove as lost' : 'Remove',
      lost || node?.state === 'draining',
      { verb: 'remove', member, force: lost },
      'Its data directory can never be used in this cluster again. It still has the keys: wipe it.',
      'is removed',
      `the membership of node ${member}${lost ? ', with the volumes and data that only this node has' : ''}`,
    ),
  ];
}
