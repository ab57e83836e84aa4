import { Page } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { live, unprotectedVolumes } from './api';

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
