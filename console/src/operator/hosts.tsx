import StatusIndicator from '@cloudscape-design/components/status-indicator';
import { bytes, State } from '../parts/format';
import { Load } from '../parts/load';
import { Page, Panel, Properties } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { type Cluster, type Compute, cluster, type Host, live, nodeURL, status } from './api';
import { count, Meter } from './gauges';
import { hostActions } from './node-actions';

export const Processors = ({ of: { usedVcpus, vcpus } }: { of: Host | Compute }) => (
  <Meter label="vCPUs" used={usedVcpus} total={vcpus}>
    {`${count(usedVcpus)} of ${count(vcpus)} vCPUs`}
  </Meter>
);

export const Memory = ({ of: { usedMiB, memoryMiB } }: { of: Host | Compute }) => (
  <Meter label="Memory" used={usedMiB} total={memoryMiB}>
    {`${bytes(usedMiB * 2 ** 20)} of ${bytes(memoryMiB * 2 ** 20)}`}
  </Meter>
);

export function HostState({ host: { state, problem, draining, cordoned } }: { host: Host }) {
  if (state !== 'up') return <StatusIndicator type="error">{problem ? `${state}: ${problem}` : state}</StatusIndicator>;
  if (draining || cordoned) return <State value={draining ? 'draining' : 'cordoned'} />;
  return <StatusIndicator type="success">up</StatusIndicator>;
}

function hypervisor({ simulated, hosts, hypervisor }: Compute) {
  if (simulated) return 'Instances are simulated: nothing runs in them.';
  if (hosts > 0) return `libvirt, on ${hosts} ${hosts === 1 ? 'host' : 'hosts'}`;
  return hypervisor === 'off' ? 'None. "aureole doctor" says what instances need.' : `${hypervisor}, but no host is up`;
}

/** Shows the instances of all accounts, and the capacity of the hosts that run real guests. */
export function ComputeCapacity({ compute }: { compute: Compute }) {
  const { singleCopy, degraded } = compute.volumes;
  const states = Object.entries(compute.states).map(([state, n]) => `${count(n)} ${state}`);
  return (
    <Panel title="Compute">
      <Properties
        of={{
          Hypervisor: hypervisor(compute),
          'Instances of all accounts': states.join(', ') || 'none',
          'Unprotected volumes': `${count(singleCopy)} single-copy, ${count(degraded)} degraded`,
          ...(compute.hosts > 0 && { vCPUs: <Processors of={compute} />, Memory: <Memory of={compute} /> }),
        }}
      />
    </Panel>
  );
}

export function HostInstances({ host, state }: { host: Host; state: Cluster }) {
  const nameOf = (id: string | undefined) => state.hosts?.find((other) => other.id === id)?.name ?? id;
  return (
    <ResourceTable
      title="Instances"
      rows={host.instances}
      id={(instance) => instance.id}
      columns={{
        ID: (instance) => instance.id,
        State: (instance) => <State value={instance.state} />,
        'Migration target': (instance) => instance.moveError ?? nameOf(instance.movesTo),
        'Recovery host': (instance) => nameOf(instance.recoversOn),
      }}
    />
  );
}

export function Hosts() {
  return (
    <Page title="Hosts" description="The nodes that run instances.">
      <Load call={status} refresh={live}>
        {({ compute }) => compute && <ComputeCapacity compute={compute} />}
      </Load>
      <ResourceTable
        title="Cluster hosts"
        rows={cluster.map((state) => state.hosts ?? [])}
        refresh={live}
        id={(host) => host.name}
        href={(host) => nodeURL(host.name)}
        empty="There are none. A standalone server shows its capacity above."
        columns={{
          Name: (host) => host.name,
          State: (host) => <HostState host={host} />,
          vCPUs: (host) => <Processors of={host} />,
          Memory: (host) => <Memory of={host} />,
          Instances: (host) => host.instances.length,
          Volumes: (host) => host.volumes,
        }}
        actions={([host, other]) => hostActions(other ? undefined : host)}
      />
    </Page>
  );
}
