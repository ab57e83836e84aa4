import Link from '@cloudscape-design/components/link';
import { usePathname } from 'wouter/use-browser-location';
import { Copy } from '../parts/format';
import { url } from '../parts/url';
import { getSession } from '../session';

/** The kinds of entities that hold policies. */
export type Kind = 'user' | 'group' | 'role';

/** Returns the ARN of an IAM resource in the account of the session. */
export const ownARN = (resource: string) => `arn:aws:iam::${getSession()?.account}:${resource}`;

/** Returns the name that an ARN ends with. */
export const lastName = (arn = '') => arn.slice(arn.lastIndexOf('/') + 1);

export const isAWSManaged = (arn = '') => arn.startsWith('arn:aws:iam::aws:');

export const policyType = (arn?: string) => (isAWSManaged(arn) ? 'AWS managed' : 'Customer managed');

/** Returns the name of an OpenID Connect provider, which is its URL without the scheme. */
export const providerName = (arn = '') => arn.slice(arn.indexOf('/') + 1);

export const entityURL = (kind: Kind, name = '') => `/iam/${kind}s/${encodeURIComponent(name)}`;

/** Returns the page of an entity, which then shows one of its inline policies. */
export const inlineURL = (kind: Kind, name: string, policy: string) => url(entityURL(kind, name), { policy });

export const providerURL = (arn?: string) => `/iam/providers/${encodeURIComponent(providerName(arn))}`;

/** Returns the page of a managed policy. The name suffices only for a policy of the account without a path. */
export function policyURL(arn = '') {
  const name = lastName(arn);
  return url(`/iam/policies/${encodeURIComponent(name)}`, { arn: arn === ownARN(`policy/${name}`) ? undefined : arn });
}

/** Returns the user, group or role of the account that an ARN names. A session stands for its role. */
export function entityOf(arn = ''): { kind: Kind; name: string } | undefined {
  const [, account, type, rest = ''] = arn.match(/^arn:aws:(?:iam|sts)::(\d+):([\w-]+)\/(.+)/) ?? [];
  if (account !== getSession()?.account) return undefined;
  if (type === 'assumed-role') return { kind: 'role', name: rest.slice(0, rest.indexOf('/')) };
  return type === 'user' || type === 'group' || type === 'role' ? { kind: type, name: lastName(rest) } : undefined;
}

/** Returns the name that the URL ends with. The router would leave characters such as @ and / encoded. */
export const useName = () => decodeURIComponent(lastName(usePathname().replace(/\/$/, '')));

export function ARN({ value = '' }: { value: string | undefined }) {
  return (
    <span style={{ overflowWrap: 'anywhere' }}>
      {value} <Copy name="ARN" text={value} />
    </span>
  );
}

/** Shows an ARN, as a link if it names a user, group or role of the account. */
export function EntityLink({ arn }: { arn: string | undefined }) {
  const entity = entityOf(arn);
  return entity ? <Link href={entityURL(entity.kind, entity.name)}>{arn}</Link> : (arn ?? '–');
}

/** Splits text at white space and commas. */
export const words = (text: string) => text.split(/[\s,]+/).filter(Boolean);

/** Returns the lines of a text that are not blank, each once. */
export const lines = (text: string) => [...new Set(text.split('\n').flatMap((line) => line.trim() || []))];
