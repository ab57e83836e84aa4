import Link from '@cloudscape-design/components/link';
import { Fragment } from 'react';
import { getSession } from '../session';
import { settings } from '../settings';

/** Each pattern matches "SERVICE:RESOURCE" and captures the name. A page's URL ends with the name or the whole ARN. */
const pages: [pattern: RegExp, list: string, by?: 'arn'][] = [
  [/^sqs:([^:]+)$/, '/sqs/queues'],
  [/^sns:([^:]+)$/, '/sns/topics', 'arn'],
  [/^iam:role\/(?:.*\/)?(.+)/, '/iam/roles'],
  [/^sts:assumed-role\/([^/]+)/, '/iam/roles'],
  [/^iam:user\/(?:.*\/)?(.+)/, '/iam/users'],
  [/^kms:(?:key\/)?(.+)/, '/kms/keys'],
  [/^s3:([^/]+)$/, '/s3/buckets'],
  [/^logs:log-group:([^:]+)/, '/cloudwatch/log-groups'],
  [/^secretsmanager:secret:(.+)-\w{6}$/, '/secretsmanager/secrets'],
  [/^autoscaling:.*:autoScalingGroupName\/([^:]+)/, '/autoscaling/groups'],
  [/^elasticloadbalancing:loadbalancer\/(?:app|net)\/([^/]+)/, '/elb/balancers'],
  [/^elasticloadbalancing:targetgroup\/([^/]+)/, '/elb/target-groups'],
  [/^cloudformation:stack\/([^/]+)/, '/cloudformation/stacks', 'arn'],
  [/^cloudformation:changeSet\/([^/]+)/, '/cloudformation/change-sets', 'arn'],
];

/** Returns a resource's name and page. In another account or region, the same name would mean another resource. */
export function resourceOf(arn: string) {
  const [, service, region, account, resource] = arn.match(/^arn:aws:([^:]+):([^:]*):([^:]*):(.+)/) ?? [];
  const local = account === getSession()?.account && (!region || region === settings.region);
  if (!local && service !== 's3') return undefined;
  for (const [pattern, list, by] of pages) {
    const name = `${service}:${resource}`.match(pattern)?.[1];
    if (name)
      return {
        name: arn.match(/:policyName\/(.+)/)?.[1] ?? name,
        href: `${list}/${encodeURIComponent(by ? arn : name)}`,
      };
  }
  return undefined;
}

/** Shows ARNs as links with the resources' names. Values without a page in the console stay as they are. */
export function arnLinks(...arns: (string | undefined)[]) {
  const all = [...new Set(arns.flatMap((arn) => arn || []))].map((arn, i) => {
    const resource = resourceOf(arn);
    return (
      <Fragment key={arn}>
        {i > 0 && ', '}
        {resource ? (
          <Link href={resource.href}>
            <span title={arn}>{resource.name}</span>
          </Link>
        ) : (
          arn
        )}
      </Fragment>
    );
  });
  return all.length > 0 ? all : undefined;
}

/** Links to a KMS key that is given by its ID, alias or ARN. */
export function kmsKeyLink(key: string | undefined) {
  if (!key || key.startsWith('arn:')) return arnLinks(key);
  return <Link href={`/kms/keys/${encodeURIComponent(key)}`}>{key}</Link>;
}
