import Box from '@cloudscape-design/components/box';
import { admin } from '../aws/admin';
import { useCall } from '../parts/load';
import { decimal, sum } from './decimal';
import { Money, today } from './parts';

export interface PriceList {
  from: string;
  currency: string;
  prices: { service: string; usageType: string; price: string; unit: string }[];
}

/** The oldest list comes first. */
export const priceLists = admin<{ lists: PriceList[] }>('GET', '/prices').map((out) => out.lists);

export const inForce = (lists: PriceList[] = []) => lists.findLast((list) => list.from <= today());

/** Returns the price of a usage type of EC2: its own, or that of the longest pattern. All else is free. */
function priceOf(list: PriceList, type: string) {
  const all = list.prices.filter((p) => p.service === 'AmazonEC2');
  const [longest] = all
    .filter((p) => p.usageType.endsWith('*') && type.startsWith(p.usageType.slice(0, -1)))
    .sort((a, b) => b.usageType.length - a.usageType.length);
  return decimal((all.find((p) => p.usageType === type) ?? longest)?.price);
}

const volumeUsage = (type = 'gp2') => `EBS:VolumeUsage${{ standard: '', io1: '.piops' }[type] ?? `.${type}`}`;

const hoursPerMonth = 730n;

const whole = (n = 0) => (Number.isSafeInteger(n) && n > 0 ? BigInt(n) : 0n);

interface Launch {
  type: string | undefined;
  volumes: { VolumeType?: string | undefined; VolumeSize?: number | undefined }[];
  count: number;
  spot: boolean;
}

/** Shows what instances and their volumes cost while they run, if there are prices that the user may read. */
export function LaunchPrice({ type, volumes, count, spot }: Launch) {
  const list = inForce(useCall(priceLists).data);
  if (!list || !type || !whole(count)) return null;
  const compute = priceOf(list, `${spot ? 'Spot' : 'Box'}Usage:${type}`) * hoursPerMonth;
  const storage = sum(volumes.map((v) => priceOf(list, volumeUsage(v.VolumeType)) * whole(v.VolumeSize)));
  const money = (each: bigint) => <Money amount={each * whole(count)} currency={list.currency} />;
  return (
    <section aria-label="Price">
      <b>Price:</b> {money((compute + storage) / hoursPerMonth)} an hour, <b>{money(compute + storage)}</b> a month
      <Box variant="small" display="block">
        For 730 hours: instances {money(compute)}, volumes {money(storage)}. Not included: addresses, traffic, and
        provisioned IOPS and throughput.
      </Box>
    </section>
  );
}
