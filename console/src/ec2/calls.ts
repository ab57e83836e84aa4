// The calls that several pages of this section make.

import {
  DescribeImagesCommand,
  DescribeInstancesCommand,
  type DescribeInstancesRequest,
  DescribeLaunchTemplatesCommand,
  type DescribeLaunchTemplatesRequest,
  DescribeLaunchTemplateVersionsCommand,
  DescribeSecurityGroupsCommand,
  type Filter,
  type Image,
  type SecurityGroup,
} from '@aws-sdk/client-ec2';
import { Call } from '../aws/call';
import { ec2 } from '../aws/ec2';
import type { Hit } from '../section';

export const where = (Name: string, ...Values: string[]): Filter => ({ Name, Values });

/** Returns the value of a filter that matches only the text. */
export const exactly = (text: string) => text.replace(/[*?\\]/g, '\\$&');

export const containing = (text: string) => `*${exactly(text)}*`;

/** Returns the filter for an ID or its beginning. The server finds a whole ID without reading other instances. */
export const byInstanceId = (text: string) =>
  /^i-[0-9a-f]*$/.test(text) ? where('instance-id', text.length < 19 ? `${text}*` : text) : undefined;

/** Finds what matches any of the filters. The filters of one request must all match. */
export function anyOf(find: (Filters: Filter[]) => Call<Hit[]>, first: Filter, ...others: Filter[]) {
  return find([first]).chain(JSON.stringify(others), async (hits, signal) => {
    const more = await Promise.all(others.map((filter) => find([filter]).run(signal)));
    return [...new Map([hits, ...more].flat().map((hit) => [hit.id, hit])).values()].slice(0, 20);
  });
}

export const instances = (request: DescribeInstancesRequest) =>
  ec2(DescribeInstancesCommand, request).map((out) => ({
    items: out.Reservations?.flatMap((reservation) => reservation.Instances ?? []) ?? [],
    next: out.NextToken,
  }));

export const templates = (request: DescribeLaunchTemplatesRequest) =>
  ec2(DescribeLaunchTemplatesCommand, request).map((out) => ({
    items: out.LaunchTemplates ?? [],
    next: out.NextToken,
  }));

export const templateVersion = (LaunchTemplateId: string, version: string) =>
  ec2(DescribeLaunchTemplateVersionsCommand, { LaunchTemplateId, Versions: [version || '$Default'] }).map(
    (out) => out.LaunchTemplateVersions?.[0],
  );

/** Returns undefined without an ID. The result is undefined for an image that is gone. */
export const imageOf = (id: string | undefined) =>
  id?.startsWith('ami-') ? ec2(DescribeImagesCommand, { ImageIds: [id] }).map((out) => out.Images?.[0]) : undefined;

export const isSimulated = (image: Image | undefined) => image?.Name === 'aureole-simulated';

/** The tiny image takes temporary keys, and lets root in on its serial console. */
export const isTiny = (image: Image | undefined) => !!image?.Name?.startsWith('aureole-tiny-');

export const securityGroups = (...Filters: Filter[]) =>
  ec2(DescribeSecurityGroupsCommand, { Filters }).map((out) => out.SecurityGroups ?? []);

export const admitsSSH = (group: SecurityGroup) =>
  !!group.IpPermissions?.some(
    ({ IpProtocol, FromPort = 0, ToPort = 0, IpRanges }) =>
      IpRanges?.length && (IpProtocol === '-1' || (IpProtocol === 'tcp' && FromPort <= 22 && ToPort >= 22)),
  );

/** Makes calls in order, and returns the result of the last. */
export const inOrder = <T>(before: Call<unknown>[], last: Call<T>) =>
  Call.of([...before, last].map((call) => call.cli).join('\n'), async (signal) => {
    for (const call of before) await call.run(signal);
    return last.run(signal);
  });

/** Passes the ID that a call returns to another call. The command lines pass the result of `query` in a variable. */
export function withId<T>(variable: string, first: Call<string>, query: string, then: (id: string) => Call<T>) {
  const placeholder = `%${variable}%`;
  const rest = then(placeholder)
    .cli.replaceAll(`"${placeholder}"`, () => `"'"$${variable}"'"`) // in JSON, which is in single quotes
    .replaceAll(placeholder, () => `"$${variable}"`);
  const cli = `${variable}=$(${first.cli} --query ${query} --output text)\n${rest}`;
  return Call.of(cli, async (signal) => then(await first.run(signal)).run(signal));
}
