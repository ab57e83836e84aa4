import { useParams } from 'wouter';
import { Stack } from '../../parts/page';
import { ACL, Ownership, PublicAccessBlock } from './access';
import { CORS } from './cors';
import { Encryption } from './encryption';
import { Inventory } from './inventory';
import { Lifecycle } from './lifecycle';
import { Logging } from './logging';
import { Notifications } from './notifications';
import { BucketPolicy } from './policy';
import { Replication, ReplicationBacklog } from './replication';
import { BucketTags } from './tags';
import { ObjectLock, Versioning } from './versioning';
import { Website } from './website';

export function Properties() {
  const { name } = useParams<{ name: string }>();
  return (
    <Stack>
      <Versioning Bucket={name} />
      <Encryption Bucket={name} />
      <ObjectLock Bucket={name} />
      <BucketTags Bucket={name} />
      <Logging Bucket={name} />
      <Notifications Bucket={name} />
      <Website Bucket={name} />
    </Stack>
  );
}

export function Permissions() {
  const { name } = useParams<{ name: string }>();
  return (
    <Stack>
      <PublicAccessBlock Bucket={name} />
      <BucketPolicy Bucket={name} />
      <Ownership Bucket={name} />
      <ACL Bucket={name} />
      <CORS Bucket={name} />
    </Stack>
  );
}

export function Management() {
  const { name } = useParams<{ name: string }>();
  return (
    <Stack>
      <Lifecycle Bucket={name} />
      <Replication Bucket={name} />
      <ReplicationBacklog Bucket={name} />
      <Inventory Bucket={name} />
    </Stack>
  );
}
