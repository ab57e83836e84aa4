// Parts for resources that are known by their names. Those of EC2 have IDs, and a Kind.

import Link from '@cloudscape-design/components/link';
import { Fragment } from 'react';
import { usePathname } from 'wouter/use-browser-location';
import type { Call } from '../aws/call';
import { type Action, action } from './action';
import { useCall } from './load';
import type { Needs } from './permissions';

/** Returns the last part of the page's path. The router would leave some characters encoded. */
export const useName = () => decodeURIComponent(usePathname().split('/').at(-1) ?? '');

/** Returns links with commas between them, or undefined if there are none. */
export function links(
  items: (string | undefined)[] | undefined,
  href: (item: string) => string,
  text = (item: string) => item,
) {
  const all = items
    ?.flatMap((item) => item || [])
    .map((item, i) => (
      <Fragment key={item}>
        {i > 0 && ', '}
        <Link href={href(item)}>{text(item)}</Link>
      </Fragment>
    ));
  return all?.length ? all : undefined;
}

/** Shows the ID, which is `value`, unless the resource has a name that the user may read. */
export function NameLink({ value, href, name }: { value: string; href: string; name: Call<string | undefined> }) {
  return (
    <Link href={href}>
      <span title={value}>{useCall(name).data || value}</span>
    </Link>
  );
}

interface Deletion<T> {
  noun: string;
  needs: Needs;
  name: (row: T) => string | undefined;
  call: (row: T) => Call<unknown>;
  /** The URL of the list. A resource without a list is part of a page, so its button names the noun. */
  next?: string;
  /** What the deletion needs or causes. */
  note?: string;
}

export const deletion = <T,>(rows: T[], { noun, needs, name, call, next, note }: Deletion<T>) =>
  action({
    label: next ? 'Delete' : `Delete ${noun}`,
    needs,
    disabled: rows.length === 0,
    destroys: rows.map((row) => `${noun} ${name(row)}`),
    fields: () => note,
    calls: () => rows.map(call),
    done: `Deleted: ${rows.map(name).join(', ')}.`,
    next,
  });

/** Guards a call that would replace a resource of the same name. `what` begins a sentence: "The alarm high". */
export const unlessExists = <T,>(what: string, existing: Call<unknown>, put: Call<T>) =>
  existing
    .chain(put.key, async (found, signal) => {
      if (found) throw new Error(`${what} already exists.`);
      return put.run(signal);
    })
    .shownAs(put.cli);

/** Returns the call for the items that `others` lacks, or no call if there are no such items. */
export function forMissing(items: string[], others: string[], call: (missing: string[]) => Call<unknown>) {
  const missing = items.filter((item) => !others.includes(item));
  return missing.length > 0 ? [call(missing)] : [];
}

/** Joins lists of changes. If there are none, it throws the sentence that a dialog shows instead. */
export function changes<T>(...lists: T[][]) {
  if (lists.every((list) => list.length === 0)) throw new Error('Nothing has changed yet.');
  return lists.flat();
}

/** Returns an action that needs exactly one selected row. */
export const forOne = <T,>(label: string, needs: Needs, [row, ...others]: T[], define: (row: T) => Action): Action =>
  row && others.length === 0 ? { ...define(row), label, needs, primary: false } : { label, needs, disabled: true };
