import { Page } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { cephPools, live, unprotectedVolumes } from './api';

export function UnprotectedVolumes() {
  return (
    <Page title="Unprotected volumes" description="The first 1,000 EBS volumes that would be lost with their host.">
      <ResourceTable
        title="Volumes with one good copy"
        rows={unprotectedVolumes.map((page) => page.volumes)}
        refresh={live}
        id={(volume) => volume.id}
        empty="No volume depends on a single host."
        columns={{
          ID: (volume) => volume.id,
          Account: (volume) => volume.account,
          Instance: (volume) => volume.instance,
          Host: (volume) => volume.host,
          Redundancy: (volume) => volume.redundancy,
        }}
      />
    </Page>
  );
}

export function CephPools() {
  return (
    <Page title="Ceph pools" description="External Ceph pools that store EBS volumes.">
      <ResourceTable
        title="Registered pools"
        rows={cephPools}
        refresh={live}
        id={(pool) => pool.name}
        empty="No pool is registered. Run aureole admin ceph add on a storage node."
        columns={{
          Name: (pool) => pool.name,
          State: (pool) => (pool.detail ? `${pool.state}: ${pool.detail}` : pool.state),
          Pool: (pool) => pool.pool,
          Monitors: (pool) => pool.monitors.join(', '),
          'Image prefix': (pool) => pool.prefix,
        }}
      />
    </Page>
  );
}
