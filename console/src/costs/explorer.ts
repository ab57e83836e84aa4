import { allPages } from '../aws/call';
import { ce } from '../aws/ce';
import { decimal, sum } from './decimal';
import { addMonths } from './parts';

type Metrics = Record<'UnblendedCost' | 'UsageQuantity', { Amount: string; Unit: string }>;

interface Output {
  ResultsByTime: { TimePeriod: { Start: string }; Groups: { Keys: string[]; Metrics: Metrics }[] }[];
  NextPageToken?: string;
}

export interface Grouping {
  Type: 'DIMENSION' | 'TAG';
  Key: string;
}

/** What one group has used of one usage type, in a day or month. */
export interface Line {
  start: string;
  key: string;
  usageType: string;
  cost: bigint;
  /** Undefined without a price list. */
  currency: string | undefined;
  quantity: bigint;
  unit: string;
}

export const dimension = (Key: string): Grouping => ({ Type: 'DIMENSION', Key });

const periodOf = (month: string) => ({ Start: `${month}-01`, End: `${addMonths(month, 1)}-01` });

const groupsOf = (month: string, GroupBy: Grouping[], Granularity = 'MONTHLY') =>
  allPages((NextPageToken) =>
    ce<Output>('GetCostAndUsage', {
      TimePeriod: periodOf(month),
      Granularity,
      Metrics: ['UnblendedCost', 'UsageQuantity'],
      GroupBy,
      NextPageToken,
    }).map((out) => ({
      items: out.ResultsByTime.flatMap((result) => result.Groups.map((g) => ({ ...g, ...result.TimePeriod }))),
      next: out.NextPageToken,
    })),
  );

const serviceNames: Record<string, string> = {
  'Amazon Elastic Compute Cloud - Compute': 'EC2 instances',
  'EC2 - Other': 'Volumes, snapshots and NAT',
  'Amazon Simple Storage Service': 'S3',
  'Amazon Virtual Private Cloud': 'VPC',
  'Amazon Elastic Load Balancing': 'Load balancing',
};

/** Returns the value of a tag without its key, and a short name for a service. */
function keyText(by: Grouping, key: string) {
  if (by.Type === 'TAG') return key.slice(`${by.Key}$`.length);
  return by.Key === 'SERVICE' ? (serviceNames[key] ?? key.replace(/^(Amazon|AWS) ?/, '')) : key;
}

/** Reads a month by a grouping and by usage type, since only quantities of one type can be added. */
export const linesOf = (month: string, by: Grouping, granularity?: 'DAILY') =>
  groupsOf(month, [by, dimension('USAGE_TYPE')], granularity).map((groups): Line[] =>
    groups.map(({ Start, Keys: [key = '', usageType = ''], Metrics: { UnblendedCost, UsageQuantity } }) => ({
      start: Start,
      key: keyText(by, key),
      usageType,
      cost: decimal(UnblendedCost.Amount),
      currency: UnblendedCost.Unit === 'N/A' ? undefined : UnblendedCost.Unit,
      quantity: decimal(UsageQuantity.Amount),
      unit: UsageQuantity.Unit,
    })),
  );

/** Reads the names that resources had in a month, by their IDs. These outlast the resources. */
export const namesIn = (month: string) =>
  groupsOf(month, [dimension('RESOURCE_ID'), { Type: 'TAG', Key: 'Name' }]).map((groups) => {
    const names = new Map<string, string>();
    for (const [id = '', tag = ''] of groups.map((group) => group.Keys)) {
      names.set(id, [names.get(id), tag.slice('Name$'.length)].filter(Boolean).join(', '));
    }
    return names;
  });

export const tagKeys = (month: string) =>
  allPages((NextPageToken) =>
    ce<{ Tags?: string[]; NextPageToken?: string }>('GetTags', { TimePeriod: periodOf(month), NextPageToken }).map(
      (out) => ({ items: out.Tags ?? [], next: out.NextPageToken }),
    ),
  );

export const costOf = (lines: { cost: bigint }[]) => sum(lines.map((line) => line.cost));

export const currencyOf = (lines: Line[] = []) => lines.find((line) => line.currency)?.currency;

export interface Group {
  key: string;
  cost: bigint;
  lines: Line[];
}

/** Groups lines by their keys. What costs most comes first. */
export function grouped(all: Line[]): Group[] {
  const groups = new Map<string, Group>();
  for (const line of all) {
    const group = groups.get(line.key) ?? { key: line.key, cost: 0n, lines: [] };
    group.cost += line.cost;
    group.lines.push(line);
    groups.set(line.key, group);
  }
  return [...groups.values()].sort((a, b) => Number(b.cost - a.cost));
}
