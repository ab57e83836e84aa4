import {
  CreateTrustStoreCommand,
  DeleteTrustStoreCommand,
  DescribeTrustStoresCommand,
  type TrustStore,
} from '@aws-sdk/client-elastic-load-balancing-v2';
import { allPages } from '../aws/call';
import { elbv2 } from '../aws/elbv2';
import { action } from '../parts/action';
import { TextField } from '../parts/fields';
import { deletion } from '../parts/named';
import { ResourceTable } from '../parts/table';

const trustStores = allPages((Marker) =>
  elbv2(DescribeTrustStoresCommand, { Marker }).map((out) => ({ items: out.TrustStores ?? [], next: out.NextMarker })),
);

const create = action({
  label: 'Create trust store',
  needs: 'elasticloadbalancing:CreateTrustStore',
  primary: true,
  initial: { Name: '', CaCertificatesBundleS3Bucket: '', CaCertificatesBundleS3Key: '' },
  fields: ({ bind }) => (
    <>
      <TextField label="Name" {...bind('Name')} />
      <TextField label="Bucket" {...bind('CaCertificatesBundleS3Bucket')} />
      <TextField
        label="Key"
        description="The object key of a CA bundle in PEM format."
        {...bind('CaCertificatesBundleS3Key')}
      />
    </>
  ),
  calls: (v) => elbv2(CreateTrustStoreCommand, v),
  done: 'The trust store is created.',
});

const remove = (rows: TrustStore[]) =>
  deletion(rows, {
    noun: 'trust store',
    needs: 'elasticloadbalancing:DeleteTrustStore',
    name: (s) => s.Name,
    call: ({ TrustStoreArn }) => elbv2(DeleteTrustStoreCommand, { TrustStoreArn }),
    next: '/elb/trust-stores',
  });

export const TrustStores = () => (
  <ResourceTable
    page
    title="Trust stores"
    rows={trustStores}
    id={(s) => s.Name ?? ''}
    columns={{
      Name: (s) => s.Name,
      'CA certificates': (s) => s.NumberOfCaCertificates,
      'Revoked certificates': (s) => s.TotalRevokedEntries,
    }}
    actions={(rows) => [remove(rows), create]}
  />
);
