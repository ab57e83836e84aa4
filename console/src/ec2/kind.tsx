import type { Filter, Tag } from '@aws-sdk/client-ec2';
import { Fragment } from 'react';
import { allPages, Call, type Page } from '../aws/call';
import { action } from '../parts/action';
import type { Choice } from '../parts/fields';
import { NameLink } from '../parts/named';
import type { Needs } from '../parts/permissions';
import { pageSize } from '../parts/table';
import type { Hit } from '../section';
import { anyOf, containing, exactly } from './calls';
import { nameOf } from './tags';

/** The values of filters by their names: `{ 'vpc-id': id }`. */
export type Where = Record<string, string | string[]>;

interface Query {
  Filters?: Filter[] | undefined;
  MaxResults?: number;
  NextToken?: string | undefined;
}

interface Definition<T> {
  /** The singular name of the resource: "route table". */
  noun: string;
  /** The URL of the list. */
  path: string;
  /** What an ID begins with. */
  prefix: string;
  /** The filter for IDs. If EC2 has none, the search reads the whole list. */
  idFilter?: string;
  /** The filter for names, if the resource has a name besides its tags. */
  nameFilter?: string;
  id: (row: T) => string | undefined;
  name?: (row: T) => string | undefined;
  /** The detail that distinguishes a resource in a dropdown list. */
  summary: (row: T) => (string | undefined)[];
  describe: (query: Query, ids?: string[]) => Call<Page<T>>;
}

export function filters(where: Where): Filter[] | undefined {
  const all = Object.entries(where).map(([Name, values]) => ({ Name, Values: [values].flat() }));
  return all.length > 0 ? all : undefined;
}

/** A type of EC2 resource. All types are listed, filtered, chosen, linked and deleted in the same way. */
export class Kind<T extends { Tags?: Tag[] | undefined }> {
  constructor(private readonly definition: Definition<T>) {}

  /** The placeholder of a filter whose text goes to `pages`. */
  readonly hint = 'Find by ID, name or tag (key=value)';

  id = (row: T) => this.definition.id(row) ?? '';
  name = (row: T) => (this.definition.name ?? nameOf)(row);
  label = (row: T) => this.name(row) || this.id(row);
  url = (id = '') => `${this.definition.path}/${encodeURIComponent(id)}`;
  href = (row: T) => this.url(this.id(row));
  hasId = (id = '') => id.startsWith(`${this.definition.prefix}-`);

  /** The noun as a label: "Route table". */
  get title() {
    return this.definition.noun.replace(/^./, (first) => first.toUpperCase());
  }

  /** Returns links to the resources with the IDs, or undefined if there are none. */
  link(...ids: (string | undefined)[]) {
    const links = ids
      .flatMap((id) => id || [])
      .map((id, i) => (
        <Fragment key={id}>
          {i > 0 && ', '}
          <NameLink value={id} href={this.url(id)} name={this.nameById(id)} />
        </Fragment>
      ));
    return links.length > 0 ? links : undefined;
  }

  /** The IDs whose names the next request reads. */
  private batch: { ids: string[]; rows: Promise<T[]> } | undefined;

  /** Reads the name of a resource. The links that appear together share one request. */
  private nameById(id: string) {
    const { idFilter } = this.definition;
    const read = async (ids: string[], signal: AbortSignal) => {
      await new Promise((resolve) => setTimeout(resolve));
      this.batch = undefined;
      return this.all(idFilter ? { [idFilter]: ids.map(exactly) } : {}).run(signal);
    };
    const send = async (signal: AbortSignal) => {
      const ids: string[] = [];
      this.batch ??= { ids, rows: read(ids, signal) };
      this.batch.ids.push(id);
      const row = (await this.batch.rows).find((r) => this.id(r) === id);
      return row && this.name(row);
    };
    return Call.of('', send, `name of ${id}`);
  }

  one = (id: string) => this.definition.describe({}, [id]).map((page) => page.items[0]);

  page = (where: Where, MaxResults = pageSize, NextToken?: string) =>
    this.definition.describe({ Filters: filters(where), MaxResults, NextToken });

  /** Reads the whole list. Use it only where a quota keeps the list short. */
  all = (where: Where = {}) =>
    allPages((NextToken) => this.definition.describe({ Filters: filters(where), NextToken }));

  /** Returns the rows of a table whose pages the server makes and filters. */
  pages =
    (where: Where = {}) =>
    (text: string, token?: string) =>
      this.page({ ...where, ...this.matching(text) }, pageSize, token);

  /** Returns the choices of a field, which the server filters. */
  choices =
    (where: Where = {}) =>
    (text: string) =>
      this.page({ ...where, ...this.matching(text) }, 50).map((page) => page.items.map(this.choice));

  choice = (row: T): Choice => ({
    value: this.id(row),
    label: this.label(row),
    description: [this.name(row) && this.id(row), ...this.definition.summary(row)].filter(Boolean).join(', '),
  });

  /** Finds resources by ID, name, or the key or value of a tag. */
  search(text: string): Call<Hit[]> {
    const hit = (row: T) => ({ id: this.id(row), name: this.name(row), href: this.href(row) });
    if (!this.definition.idFilter) {
      const matches = (row: T) =>
        (this.hasId(text) && this.id(row).startsWith(text)) ||
        row.Tags?.some((tag) => tag.Key === text || tag.Value?.includes(text));
      return this.all().map((all) => all.filter(matches).slice(0, 20).map(hit));
    }
    const find = (Filters: Filter[]) =>
      this.definition.describe({ Filters, MaxResults: 20 }).map(({ items }) => items.map(hit));
    const others = filters({ 'tag-value': containing(text), ...this.matching(text) }) ?? [];
    return anyOf(find, { Name: 'tag-key', Values: [exactly(text)] }, ...others);
  }

  /** Names resources in a warning: "volume vol-1 (data)". */
  names = (rows: T[]) =>
    rows.map((row) => `${this.definition.noun} ${this.id(row)}${this.name(row) ? ` (${this.name(row)})` : ''}`);

  /** Returns the action that deletes resources. `note` says what the deletion needs or causes. */
  deletion(needs: Needs, rows: T[], call: (id: string, row: T) => Call<unknown> | Call<unknown>[], note?: string) {
    return action({
      label: 'Delete',
      needs,
      disabled: rows.length === 0,
      destroys: this.names(rows),
      fields: () => note,
      calls: () => rows.flatMap((row) => call(this.id(row), row)),
      done: `Deleted: ${rows.map(this.label).join(', ')}.`,
      next: this.definition.path,
    });
  }

  private matching(typed: string): Where {
    const { prefix, idFilter, nameFilter = 'tag-value' } = this.definition;
    const text = typed.trim();
    const [, key, value = ''] = text.match(/^([^=]+)=(.*)$/s) ?? [];
    if (!text) return {};
    if (idFilter && new RegExp(`^${prefix}-[0-9a-f]*$`).test(text)) return { [idFilter]: `${text}*` };
    return key ? { [`tag:${key}`]: `${exactly(value)}*` } : { [nameFilter]: containing(text) };
  }
}

/** Returns the selected row if exactly one is selected. */
export const only = <T,>(rows: T[]) => (rows.length === 1 ? rows[0] : undefined);

/** Returns the value of a field, or throws the sentence that a dialog shows while the field is empty. */
export function required(value: string, sentence: string) {
  if (!value.trim()) throw new Error(sentence);
  return value.trim();
}

/** Returns the number in a field, or undefined if the field is empty. */
export function integer(text: string, what: string) {
  if (!/^\d{0,9}$/.test(text.trim())) throw new Error(`${what} must be a whole number.`);
  return text.trim() ? Number(text) : undefined;
}

/** Returns the items of a field in which commas or spaces separate them. */
export const listed = (text: string) => text.split(/[\s,]+/).filter(Boolean);

export const unlessEmpty = <T,>(list: T[] | undefined) => (list?.length ? list : undefined);

/** Throws the first of the failures that some actions report within a successful response. */
export function throwFirst(failures: { Error?: { Code?: string; Message?: string } }[] | undefined) {
  const error = failures?.[0]?.Error;
  if (error) throw Object.assign(new Error(error.Message), { name: error.Code });
}
