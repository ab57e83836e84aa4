import {
  GetPolicyCommand,
  GetPolicyVersionCommand,
  ListGroupsCommand,
  ListGroupsForUserCommand,
  ListOpenIDConnectProvidersCommand,
  ListPoliciesCommand,
  ListRolesCommand,
  ListUsersCommand,
} from '@aws-sdk/client-iam';
import { allPages, type Call } from '../aws/call';
import { iam } from '../aws/iam';
import { isAWSManaged, lastName, policyType } from './names';

/** Reads a whole listing. IAM cannot filter by name, and its quotas keep every listing within a few pages. */
export const listAll = <Out extends { Marker?: string | undefined }, T>(
  page: (paging: { MaxItems: number; Marker: string | undefined }) => Call<Out>,
  items: (out: Out) => T[] | undefined,
) =>
  allPages((Marker) => page({ MaxItems: 1000, Marker }).map((out) => ({ items: items(out) ?? [], next: out.Marker })));

export const users = listAll(
  (paging) => iam(ListUsersCommand, paging),
  (out) => out.Users,
);

export const groups = listAll(
  (paging) => iam(ListGroupsCommand, paging),
  (out) => out.Groups,
);

export const roles = listAll(
  (paging) => iam(ListRolesCommand, paging),
  (out) => out.Roles,
);

/** The managed policies: first those of the account, then those of AWS. */
export const policies = listAll(
  (paging) => iam(ListPoliciesCommand, paging),
  (out) => out.Policies,
).map((all) => all.toSorted((a, b) => +isAWSManaged(a.Arn) - +isAWSManaged(b.Arn)));

export const policyChoices = policies.map((all) =>
  all.map(({ Arn = '' }) => ({ value: Arn, label: lastName(Arn), description: policyType(Arn) })),
);

/** The ARNs of the OpenID Connect providers. */
export const providers = iam(ListOpenIDConnectProvidersCommand, {}).map((out) =>
  (out.OpenIDConnectProviderList ?? []).map(({ Arn = '' }) => Arn),
);

/** The groups of a user, whose quota of 10 fits into one page. */
export const groupsOf = (UserName: string) =>
  iam(ListGroupsForUserCommand, { UserName }).map((out) => out.Groups ?? []);

/** Decodes a policy document of a response. It keeps the layout, to which the positions of statements refer. */
export const decode = (document = '') => decodeURIComponent(document);

export const versionDocument = (PolicyArn: string | undefined, VersionId: string | undefined) =>
  iam(GetPolicyVersionCommand, { PolicyArn, VersionId }).map((out) => decode(out.PolicyVersion?.Document));

/** The document of the default version of a managed policy. */
export const managedDocument = (PolicyArn: string | undefined) =>
  iam(GetPolicyCommand, { PolicyArn }).chain('document', (out, signal) =>
    versionDocument(PolicyArn, out.Policy?.DefaultVersionId).run(signal),
  );

export const newPolicy = (...Statement: object[]) => JSON.stringify({ Version: '2012-10-17', Statement }, null, 2);

/** What the editor of a new policy begins with. */
export const examplePolicy = newPolicy({ Effect: 'Allow', Action: ['s3:ListAllMyBuckets'], Resource: '*' });
