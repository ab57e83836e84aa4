import { ListStacksCommand } from '@aws-sdk/client-cloudformation';
import { allPages } from '../aws/call';
import { cloudformation } from '../aws/cloudformation';
import type { Search } from '../section';

export const stackURL = (id = '') => `/cloudformation/stacks/${encodeURIComponent(id)}`;
export const changeSetURL = (id = '') => `/cloudformation/change-sets/${encodeURIComponent(id)}`;

/** Returns the name within the ARN of a stack or a change set. */
export const nameIn = (id: string) => id.split('/')[1] ?? id;

export const busy = (status = '') => status.endsWith('IN_PROGRESS') && status !== 'REVIEW_IN_PROGRESS';

export const listStacks = () =>
  allPages((NextToken) =>
    cloudformation(ListStacksCommand, { NextToken }).map((out) => ({
      items: (out.StackSummaries ?? []).filter((s) => s.StackStatus !== 'DELETE_COMPLETE'),
      next: out.NextToken,
    })),
  );

export const search: Search = (text) => ({
  Stacks: listStacks().map((all) =>
    all.filter((s) => s.StackName?.includes(text)).map((s) => ({ id: s.StackName ?? '', href: stackURL(s.StackId) })),
  ),
});
