import { admin } from '../aws/admin';

export interface Quota {
  name: string;
  unit: 'count' | 'bytes';
  used: number;
  /** -1 means no limit. */
  limit: number;
}

export interface Usage {
  /** The account is that of the operator. */
  operator: boolean;
  buckets: number;
  objects: number;
  bytes: number;
  quotas: Quota[];
}

/** What the account of the session uses. See docs/reference/admin-api.md. */
export const usage = admin<Usage>('GET', '/usage');

const labels: Record<string, string> = { bytes: 'Storage', 'record-bytes': 'Configuration data', vcpus: 'vCPUs' };

/** Formats a quota name for a tenant: volume-bytes is "Volume storage". */
export const quotaLabel = ({ name }: Quota) =>
  labels[name] ??
  name
    .replace(/bytes$/, 'storage')
    .replaceAll('-', ' ')
    .replace(/^(vpc|nat|kms|iam|.)/, (start) => start.toUpperCase());
