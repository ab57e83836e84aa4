import { DescribeParametersCommand } from '@aws-sdk/client-ssm';
import { ssm } from '../aws/ssm';
import type { Search } from '../section';

export const parameterURL = (name = '') => `/ssm/parameters/${encodeURIComponent(name)}`;

/** Reads a page of the parameters whose names contain a text. */
export const findParameters = (text: string, NextToken?: string) =>
  ssm(DescribeParametersCommand, {
    ParameterFilters: text ? [{ Key: 'Name', Option: 'Contains', Values: [text] }] : undefined,
    MaxResults: 25,
    NextToken,
  }).map((out) => ({ items: out.Parameters ?? [], next: out.NextToken }));

export const search: Search = (text) => ({
  Parameters: findParameters(text).map(({ items }) =>
    items.map((p) => ({ id: p.Name ?? '', href: parameterURL(p.Name) })),
  ),
});
