import StatusIndicator from '@cloudscape-design/components/status-indicator';
import { useParams } from 'wouter';
import { Failure, notFound } from '../parts/failure';
import { bytes, State } from '../parts/format';
import { Load, Loading, useCall } from '../parts/load';
import { Page, Panel, Properties, Stack } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { type Cluster, type ClusterNode, cluster, type Host, live, nodeURL, ring } from './api';
import { DeviceTable } from './devices';
import { count, Problems, Remaining } from './gauges';
import { HostInstances, HostState, Memory, Processors } from './hosts';
import { nodeActions } from './node-actions';
import { addNode, Tokens } from './tokens';

function Health({ node: { up, failure } }: { node: ClusterNode }) {
  if (!up) return <State value="unreachable" />;
  return <StatusIndicator type={failure ? 'warning' : 'success'}>{failure ?? 'up'}</StatusIndicator>;
}

const roles = (node: ClusterNode) =>
  [!node.computeOnly && 'storage', node.host && 'host', node.coordinator && 'coordinator'].filter(Boolean).join(', ');

const hostOf = (state: Cluster, node: ClusterNode | undefined) => state.hosts?.find((host) => host.id === node?.id);

export function Nodes() {
  const { data: state } = useCall(cluster);
  return (
    <Page title="Nodes" description={<code>{cluster.cli}</code>} actions={[addNode(!state?.members)]}>
      <Load call={cluster} refresh={live}>
        {(state) => (
          <>
            <Panel title="Health" description={state.members ? state.summary : 'This is a standalone server.'}>
              <Problems problems={state.problems ?? []} />
            </Panel>
            {state.members && (
              <ResourceTable
                title="Members"
                rows={state.members}
                id={(node) => node.name}
                href={(node) => nodeURL(node.name)}
                columns={{
                  Name: (node) => node.name,
                  State: (node) => <State value={node.state} />,
                  Health: (node) => <Health node={node} />,
                  Roles: roles,
                  'Metadata shards': (node) => node.votes,
                  Stored: (node) => bytes(node.bytes),
                  Address: (node) => node.address,
                  Version: (node) => node.version,
                }}
                actions={([node, other]) =>
                  other ? nodeActions(undefined, undefined) : nodeActions(node, hostOf(state, node))
                }
              />
            )}
          </>
        )}
      </Load>
      <Tokens />
    </Page>
  );
}

/** Shows what a draining node still has. */
function Drain({ node, host }: { node: ClusterNode; host: Host | undefined }) {
  const whole = node.state === 'draining';
  const { data } = useCall(whole ? ring : undefined, live);
  const devices = data?.devices?.filter((device) => node.devices?.includes(device.id));
  const left = {
    ...(host && { Instances: host.instances.length, Volumes: host.volumes }),
    ...(whole && { 'Metadata shards': node.votes, Blobs: node.blobs }),
    ...(devices && { 'Partition replicas': devices.reduce((sum, device) => sum + device.partitions, 0) }),
  };
  const empty = Object.values(left).every((n) => n === 0);
  return (
    <Panel title="Drain">
      {node.up ? (
        <Stack>
          {Object.entries(left).map(([label, n]) => (
            <Remaining key={label} label={label} left={n} />
          ))}
          {empty && devices && <b>The node is empty, and can be removed.</b>}
        </Stack>
      ) : (
        'The node does not respond, so its remaining data is unknown.'
      )}
    </Panel>
  );
}

export function NodePage() {
  const { name } = useParams<{ name: string }>();
  const { data: state, error, loading, reload } = useCall(cluster, live);
  const node = state?.members?.find((member) => member.name === name);
  if (!state || !node) {
    return (
      <Page title={name}>
        {loading ? <Loading /> : <Failure error={error ?? notFound(`The node ${name}`)} retry={reload} />}
      </Page>
    );
  }
  const host = hostOf(state, node);
  return (
    <Page title={name} actions={nodeActions(node, host)}>
      {(node.state === 'draining' || host?.draining) && <Drain node={node} host={host} />}
      <Panel title="Details">
        <Properties
          of={{
            State: <State value={node.state} />,
            Health: <Health node={node} />,
            Roles: roles(node),
            Address: node.address,
            Zone: node.zone,
            Version: node.version,
            'Metadata shards': `voter in ${node.votes}, leader of ${node.leads}`,
            Blobs: `${count(node.blobs)}, with ${bytes(node.bytes)}`,
            ID: node.id,
            ...(host && {
              Host: <HostState host={host} />,
              vCPUs: <Processors of={host} />,
              Memory: <Memory of={host} />,
              Hypervisor: `${host.hypervisor}, ${host.architecture}`,
              'Availability zones': host.zones?.join(', '),
            }),
          }}
        />
      </Panel>
      {node.devices && (
        <Load call={ring} refresh={live}>
          {({ devices }) => <DeviceTable devices={devices?.filter(({ id }) => node.devices?.includes(id)) ?? []} />}
        </Load>
      )}
      {host && <HostInstances host={host} state={state} />}
    </Page>
  );
}
