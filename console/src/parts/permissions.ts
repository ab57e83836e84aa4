// Hides the buttons that a user has no permission for. This is only a convenience: the server authorizes every call.

import { admin } from '../aws/admin';
import { getSession } from '../session';
import { useCall } from './load';

/** The IAM action that a button requires. With several actions, any one is enough. */
export type Needs = string | string[];

/**
 * The server checks only the user's own policies, but in these services a resource policy can grant access too. A user
 * whose own policies lack even the basic read action must be relying on resource policies, and so sees all buttons.
 */
const basicReads: Record<string, string> = {
  s3: 's3:ListBucket',
  sqs: 'sqs:GetQueueAttributes',
  sns: 'sns:GetTopicAttributes',
  kms: 'kms:DescribeKey',
  secretsmanager: 'secretsmanager:DescribeSecret',
};

// No resource policy can allow the creation of its own resource.
const basicReadOf = (action: string) =>
  action.includes(':Create') ? undefined : basicReads[action.replace(/:.*/, '')];

const storageKey = 'show all actions';

export const showsAllActions = () => localStorage.getItem(storageKey) === getSession()?.arn;

/** For users who can read a resource through their own policies, and change it through its resource policy. */
export function toggleAllActions() {
  localStorage.setItem(storageKey, showsAllActions() ? '' : (getSession()?.arn ?? ''));
  location.reload();
}

/** Returns the items that the user's policies do not rule out: none while loading, and all if the check fails. */
export function usePermitted<T extends { needs?: Needs | undefined }>(items: T[]): T[] {
  const needed = items.flatMap((item) => item.needs ?? []);
  const actions = [...new Set([...needed, ...needed.flatMap((action) => basicReadOf(action) ?? [])])].sort();
  const skip = actions.length === 0 || getSession()?.arn.endsWith(':root') || showsAllActions();
  const { data, loading } = useCall(
    skip ? undefined : admin<{ denied?: string[] }>('GET', `/access?actions=${encodeURIComponent(actions.join())}`),
  );
  if (loading) return [];
  const denied = new Set<string | undefined>(data?.denied);
  const possible = (action: string) => !denied.has(action) || denied.has(basicReadOf(action));
  return items.filter(({ needs }) => !needs || [needs].flat().some(possible));
}
