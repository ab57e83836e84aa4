import Link from '@cloudscape-design/components/link';
import { images, snapshots, volumes } from '../ebs/kinds';
import { balancerLinks } from '../elb/urls';
import { Named } from '../parts/format';
import { bucketURL } from '../s3/keys';
import { addresses, endpoints, instances, interfaces, natGateways } from '../vpc/kinds';
import type { Line } from './explorer';

const kinds = [instances, volumes, snapshots, images, addresses, natGateways, endpoints, interfaces];

interface Props {
  id: string;
  /** The name, if it is known. The filter of a table finds it. */
  value?: string | undefined;
  lines: Line[];
}

/** Shows a value of the dimension RESOURCE_ID by its name and type, as far as the ID or the usage tells them. */
export function Resource({ id, value: name, lines }: Props) {
  if (id === 'NoResourceId') return 'No single resource';
  if (id.startsWith('loadbalancer/')) return <Named detail="Load balancer">{balancerLinks([id])}</Named>;
  const kind = /^\w+-[0-9a-f]{8,17}$/.test(id) && kinds.find((k) => k.hasId(id));
  if (kind)
    return (
      <Named detail={name ? `${kind.title} ${id}` : kind.title}>
        {name ? <Link href={kind.url(id)}>{name}</Link> : kind.link(id)}
      </Named>
    );
  if (!/^[\w.-]+$/.test(id) || !lines.some((line) => line.usageType.startsWith('TimedStorage'))) return id;
  return (
    <Named detail="Bucket">
      <Link href={bucketURL(id)}>{id}</Link>
    </Named>
  );
}
