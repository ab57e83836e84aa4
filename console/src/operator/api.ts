// The operator's part of the admin API: see docs/reference/admin-api.md.

import { admin } from '../aws/admin';
import { quote } from '../aws/cli';
import { settings } from '../settings';

/** Milliseconds between reloads of what the server reports about itself. */
export const live = 3000;

/**
 * Returns a call with the aureole command that does the same. The command names the endpoint, since a data directory
 * of the user's machine would otherwise be preferred. Words that are false are left out.
 */
export function command<T>(words: (string | number | boolean)[], method: string, path: string, input?: unknown) {
  const line = ['aureole', ...words, '--endpoint-url', settings.endpoint].filter((word) => word !== false);
  return admin<T>(method, path, input).shownAs(line.map((word) => quote(`${word}`)).join(' '));
}

export interface Problem {
  what: string;
  fix?: string;
  /** A URL in a release, and otherwise a path in the source. */
  page: string;
  unready?: boolean;
}

/** Bytes on the disks. */
export interface Space {
  usableBytes: number;
  usedBytes: number;
  reclaimableBytes: number;
  freeBytes: number;
}

export interface Device extends Space {
  id: number;
  path: string;
  zone?: string;
  weight: number;
  state: string;
  health: string;
  /** The replicas of partitions that the ring assigns to the device. */
  partitions: number;
  blobs: number;
  bytes: number;
  diskBytes: number;
  removable: boolean;
  /** The end of the last complete scrub. */
  verified?: string;
}

export interface Compute {
  hypervisor: string;
  simulated: boolean;
  hosts: number;
  volumes: { singleCopy: number; degraded: number };
  vcpus: number;
  usedVcpus: number;
  memoryMiB: number;
  usedMiB: number;
  states: Record<string, number>;
}

export interface Redundancy {
  code?: string;
  coding: string;
  /** The failure domains whose loss all data survives; -1 if data is unreadable, missing until it is counted. */
  tolerates?: number;
  store: number;
  keys: number;
  short: number;
  repair?: {
    blobsLeft: number;
    bytesLeft: number;
    bytesDone: number;
    secondsLeft: number;
    restoring: boolean;
    tolerates: number;
  };
}

export interface Status {
  capacity?: Space & { availableBytes: number };
  redundancy?: Redundancy;
  region: string;
  data: string;
  version: string;
  ready: boolean;
  nodes: number;
  nodesUp: number;
  /** Missing if an older node responds. */
  index?: { state: 'embedded' | 'moving' | 'external'; moved?: number; total?: number; failure?: string };
  devices: Device[] | null;
  compute: Compute | null;
  backups: Backups | null;
  attention: Problem[];
}

export interface Backups {
  last: { id: string; time: string; place: string } | null;
  /** The period is in nanoseconds. */
  schedule: {
    place: string;
    failed?: string;
    failure?: string;
    every: number;
    keep: number;
    suspended?: boolean;
    verified?: string;
    damaged?: number;
  } | null;
}

export interface ColdStore {
  target: string;
  classes: string[];
  locks: boolean;
  bytes: number;
}

export interface ClusterNode {
  id: string;
  name: string;
  address: string;
  zone?: string;
  state: string;
  up: boolean;
  failure?: string;
  version?: string;
  host: boolean;
  computeOnly: boolean;
  coordinator: boolean;
  votes: number;
  leads: number;
  devices: number[] | null;
  blobs: number;
  bytes: number;
}

export interface Host {
  id: string;
  name: string;
  zones: string[] | null;
  architecture: string;
  hypervisor: string;
  state: string;
  problem?: string;
  cordoned: boolean;
  draining: boolean;
  vcpus: number;
  usedVcpus: number;
  memoryMiB: number;
  usedMiB: number;
  volumes: number;
  instances: { id: string; state: string; recoversOn?: string; movesTo?: string; moveError?: string }[];
}

export interface Cluster {
  /** Null for a standalone server. */
  members: ClusterNode[] | null;
  hosts?: Host[];
  problems?: Problem[];
  summary?: string;
  tolerates: number;
  pendingVotes: number;
  clusterVersion: number;
}

export interface Ring {
  redundancy?: Redundancy;
  version: number;
  partitions: number;
  replicas: number;
  width: number;
  quorum: number;
  balance: number;
  pendingMoves: number;
  /** -1 until this version of the ring was checked. */
  pendingCopies: number;
  devices: Device[] | null;
}

export interface CephPool {
  name: string;
  pool: string;
  monitors: string[];
  prefix: string;
  state: string;
  detail?: string;
}

export interface UnprotectedVolume {
  id: string;
  account: string;
  instance?: string;
  host: string;
  redundancy: string;
}

export interface Account {
  id: string;
  name?: string;
  email?: string;
  closed: boolean;
  canonicalId?: string;
  root?: { name: string; created: string; accessKeys?: string[] };
}

export const accounts = command<Account[]>(['admin', 'account', 'list'], 'GET', '/accounts');
export const status = command<Status>(['status'], 'GET', '/status');
export const coldStores = command<{ stores: ColdStore[] }>(['admin', 'cold', 'status'], 'GET', '/cold');
export const cluster = command<Cluster>(['cluster', 'status'], 'GET', '/cluster');
export const cephPools = command<CephPool[]>(['admin', 'ceph', 'list'], 'GET', '/ceph');
export const unprotectedVolumes = command<{ volumes: UnprotectedVolume[] }>(
  ['admin', 'volume', 'unprotected'],
  'GET',
  '/volumes/unprotected',
);
export const ring = command<Ring>(['ring'], 'GET', '/ring');

const noBackup: Problem = {
  page: 'docs/problems/backup.md',
  what: 'There is no backup.',
  fix: 'Set one up with "aureole backup schedule" on the server.',
};

/** Returns the server's problems, and the lack of a backup. */
export const attentionOf = ({ attention, backups }: Pick<Status, 'attention' | 'backups'>) =>
  backups && !backups.last ? [...attention, noBackup] : attention;

export const nodeURL = (name: string) => `/operator/nodes/${encodeURIComponent(name)}`;

/** Returns the node that has a device, if the server is in a cluster. */
export const nodeOf = (state: Cluster | undefined, device: Device) =>
  state?.members?.find((node) => node.devices?.includes(device.id));
