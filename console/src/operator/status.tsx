import Link from '@cloudscape-design/components/link';
import { bytes, State } from '../parts/format';
import { Load } from '../parts/load';
import { Page, Panel, Properties } from '../parts/page';
import { settings } from '../settings';
import { attentionOf, cluster, live, type Status, status } from './api';
import { BackupPanel } from './backup';
import { ColdPanel } from './cold';
import { DeviceTable } from './devices';
import { Problems } from './gauges';
import { ComputeCapacity } from './hosts';
import { RedundancyPanel } from './redundancy';

function describeIndex(index: Status['index']) {
  if (index?.failure) return 'External database, unavailable';
  if (index?.state === 'moving') return `Moving to a database: ${index.moved ?? 0} of ${index.total} shards`;
  return index?.state === 'external' ? 'External database' : 'Embedded';
}

export function StatusPage() {
  return (
    <Page title="Status" description={<code>{status.cli}</code>}>
      <Load call={status} refresh={live}>
        {({ devices, compute, capacity, ...server }) => (
          <>
            <Panel title="Needs attention">
              <Problems problems={attentionOf(server)} />
            </Panel>
            <Panel title="Server">
              <Properties
                of={{
                  State: <State value={server.ready ? 'ready' : 'impaired'} />,
                  Nodes: (
                    <Link variant="primary" href="/operator/nodes">
                      {server.nodesUp} of {server.nodes} up
                    </Link>
                  ),
                  Endpoint: settings.endpoint,
                  Region: server.region,
                  Version: server.version,
                  'Object index': describeIndex(server.index),
                  'Data directory': server.data,
                  Used: capacity && `${bytes(capacity.usedBytes)} of ${bytes(capacity.usableBytes)}`,
                  Reclaimable: bytes(capacity?.reclaimableBytes),
                  'Available for objects': bytes(capacity?.availableBytes),
                }}
              />
            </Panel>
            {server.backups && <BackupPanel of={server.backups} />}
            <RedundancyPanel of={server.redundancy} />
            {compute && <ComputeCapacity compute={compute} />}
            {devices && <DeviceTable devices={devices} nodes={server.nodes > 1 ? cluster : undefined} />}
            {server.backups && <ColdPanel />}
          </>
        )}
      </Load>
    </Page>
  );
}
