// These APIs have no filters, so the console reads whole lists, which quotas keep short.

import { ListCertificatesCommand } from '@aws-sdk/client-acm';
import { DescribeLoadBalancersCommand as DescribeClassicCommand } from '@aws-sdk/client-elastic-load-balancing';
import {
  DescribeLoadBalancersCommand,
  DescribeTargetGroupsCommand,
  type TargetGroup,
} from '@aws-sdk/client-elastic-load-balancing-v2';
import { ListServerCertificatesCommand } from '@aws-sdk/client-iam';
import { acm } from '../aws/acm';
import { allPages } from '../aws/call';
import { elb } from '../aws/elb';
import { elbv2 } from '../aws/elbv2';
import { iam } from '../aws/iam';
import { time } from '../parts/format';

export const balancers = allPages((Marker) =>
  elbv2(DescribeLoadBalancersCommand, { Marker }).map((out) => ({
    items: out.LoadBalancers ?? [],
    next: out.NextMarker,
  })),
);

export const balancerNamed = (name: string) =>
  elbv2(DescribeLoadBalancersCommand, { Names: [name] }).map((out) => out.LoadBalancers?.[0]);

export const classicBalancers = allPages((Marker) =>
  elb(DescribeClassicCommand, { Marker }).map((out) => ({
    items: out.LoadBalancerDescriptions ?? [],
    next: out.NextMarker,
  })),
);

export const targetGroups = (LoadBalancerArn?: string) =>
  allPages((Marker) =>
    elbv2(DescribeTargetGroupsCommand, { LoadBalancerArn, Marker }).map((out) => ({
      items: out.TargetGroups ?? [],
      next: out.NextMarker,
    })),
  );

export const targetGroupChoices = (fits: (group: TargetGroup) => boolean) =>
  targetGroups().map((all) =>
    all.filter(fits).map((g) => ({
      value: g.TargetGroupArn ?? '',
      label: g.TargetGroupName,
      description: `${g.Protocol}:${g.Port}, ${g.VpcId}`,
    })),
  );

export const certificates = allPages((NextToken) =>
  acm(ListCertificatesCommand, {
    // By default, ACM lists only the first two types.
    Includes: {
      keyTypes: ['RSA_1024', 'RSA_2048', 'RSA_3072', 'RSA_4096', 'EC_prime256v1', 'EC_secp384r1', 'EC_secp521r1'],
    },
    NextToken,
  }).map((out) => ({ items: out.CertificateSummaryList ?? [], next: out.NextToken })),
);

export const serverCertificates = allPages((Marker) =>
  iam(ListServerCertificatesCommand, { Marker }).map((out) => ({
    items: out.ServerCertificateMetadataList ?? [],
    next: out.Marker,
  })),
);

/** The certificates of ACM and of IAM. The call is refused only if the user may list neither. */
export const certificateChoices = certificates
  .optional('AccessDeniedException')
  .chain('and those of IAM', async (imported, signal) => {
    const uploaded = await (imported ? serverCertificates.optional('AccessDenied') : serverCertificates).run(signal);
    return [
      ...(imported ?? []).map((c) => ({
        value: c.CertificateArn ?? '',
        label: c.DomainName,
        description: `ACM, until ${time(c.NotAfter)}`,
      })),
      ...(uploaded ?? []).map((c) => ({
        value: c.Arn ?? '',
        label: c.ServerCertificateName,
        description: `IAM, until ${time(c.Expiration)}`,
      })),
    ];
  });
