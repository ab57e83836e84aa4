import Link from '@cloudscape-design/components/link';
import { Load, useCall } from '../parts/load';
import { Page, Panel, Properties, Stack } from '../parts/page';
import { cluster, live, ring } from './api';
import { DeviceTable } from './devices';
import { some } from './gauges';
import { RingPicture } from './ring-picture';

export function RingPage() {
  // Without permission to see the nodes, the picture has only devices.
  const { data: state } = useCall(cluster, live);
  return (
    <Page title="Ring and devices" description={<code>{ring.cli}</code>}>
      <Load call={ring} refresh={live}>
        {(r) => (
          <>
            <Panel
              title="Ring"
              description="Data is stored in blobs of a few MiB. Each belongs to a partition, whose replicas the ring assigns to devices."
            >
              <Stack>
                <RingPicture ring={r} state={state} />
                <Properties
                  of={{
                    Replicas: `${r.width} of ${r.replicas}; a write waits for ${some(r.quorum, 'device')}`,
                    Imbalance: `${r.balance.toFixed(2)} %`,
                    Placement: (
                      <Link variant="primary" href="/operator/repair">
                        {r.pendingMoves === 0 && r.pendingCopies === 0 ? 'All replicas are in place' : 'Rebalancing'}
                      </Link>
                    ),
                  }}
                />
              </Stack>
            </Panel>
            <DeviceTable devices={r.devices ?? []} nodes={cluster} />
          </>
        )}
      </Load>
    </Page>
  );
}
