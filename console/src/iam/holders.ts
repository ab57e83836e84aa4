import {
  type AttachedPolicy,
  AttachGroupPolicyCommand,
  AttachRolePolicyCommand,
  AttachUserPolicyCommand,
  DeleteGroupPolicyCommand,
  DeleteRolePermissionsBoundaryCommand,
  DeleteRolePolicyCommand,
  DeleteUserPermissionsBoundaryCommand,
  DeleteUserPolicyCommand,
  DetachGroupPolicyCommand,
  DetachRolePolicyCommand,
  DetachUserPolicyCommand,
  GetGroupPolicyCommand,
  GetRoleCommand,
  GetRolePolicyCommand,
  GetUserCommand,
  GetUserPolicyCommand,
  ListAttachedGroupPoliciesCommand,
  ListAttachedRolePoliciesCommand,
  ListAttachedUserPoliciesCommand,
  ListGroupPoliciesCommand,
  ListRolePoliciesCommand,
  ListUserPoliciesCommand,
  PutGroupPolicyCommand,
  PutRolePermissionsBoundaryCommand,
  PutRolePolicyCommand,
  PutUserPermissionsBoundaryCommand,
  PutUserPolicyCommand,
} from '@aws-sdk/client-iam';
import { Call } from '../aws/call';
import { iam } from '../aws/iam';
import { decode, groupsOf, managedDocument } from './lists';
import { type Kind, lastName } from './names';

/** A user, group or role, with the calls about its policies, which IAM has once for each kind. */
export interface Holder {
  kind: Kind;
  name: string;
  attached: Call<{ AttachedPolicies?: AttachedPolicy[] | undefined }>;
  attach: (arn: string) => Call<unknown>;
  detach: (arn: string) => Call<unknown>;
  inline: Call<{ PolicyNames?: string[] | undefined }>;
  getInline: (name: string) => Call<{ PolicyDocument?: string | undefined }>;
  putInline: (name: string, document: string) => Call<unknown>;
  deleteInline: (name: string) => Call<unknown>;
  /** Absent for a group. */
  boundary?: { arn: Call<string | undefined>; put: (arn: string) => Call<unknown>; delete: Call<unknown> };
}

/** More than a holder can have: the quota of characters allows fewer than 200 inline policies. */
const MaxItems = 1000;

const user = (UserName: string): Holder => ({
  kind: 'user',
  name: UserName,
  attached: iam(ListAttachedUserPoliciesCommand, { UserName }),
  attach: (PolicyArn) => iam(AttachUserPolicyCommand, { UserName, PolicyArn }),
  detach: (PolicyArn) => iam(DetachUserPolicyCommand, { UserName, PolicyArn }),
  inline: iam(ListUserPoliciesCommand, { UserName, MaxItems }),
  getInline: (PolicyName) => iam(GetUserPolicyCommand, { UserName, PolicyName }),
  putInline: (PolicyName, PolicyDocument) => iam(PutUserPolicyCommand, { UserName, PolicyName, PolicyDocument }),
  deleteInline: (PolicyName) => iam(DeleteUserPolicyCommand, { UserName, PolicyName }),
  boundary: {
    arn: iam(GetUserCommand, { UserName }).map((out) => out.User?.PermissionsBoundary?.PermissionsBoundaryArn),
    put: (PermissionsBoundary) => iam(PutUserPermissionsBoundaryCommand, { UserName, PermissionsBoundary }),
    delete: iam(DeleteUserPermissionsBoundaryCommand, { UserName }),
  },
});

const group = (GroupName: string): Holder => ({
  kind: 'group',
  name: GroupName,
  attached: iam(ListAttachedGroupPoliciesCommand, { GroupName }),
  attach: (PolicyArn) => iam(AttachGroupPolicyCommand, { GroupName, PolicyArn }),
  detach: (PolicyArn) => iam(DetachGroupPolicyCommand, { GroupName, PolicyArn }),
  inline: iam(ListGroupPoliciesCommand, { GroupName, MaxItems }),
  getInline: (PolicyName) => iam(GetGroupPolicyCommand, { GroupName, PolicyName }),
  putInline: (PolicyName, PolicyDocument) => iam(PutGroupPolicyCommand, { GroupName, PolicyName, PolicyDocument }),
  deleteInline: (PolicyName) => iam(DeleteGroupPolicyCommand, { GroupName, PolicyName }),
});

const role = (RoleName: string): Holder => ({
  kind: 'role',
  name: RoleName,
  attached: iam(ListAttachedRolePoliciesCommand, { RoleName }),
  attach: (PolicyArn) => iam(AttachRolePolicyCommand, { RoleName, PolicyArn }),
  detach: (PolicyArn) => iam(DetachRolePolicyCommand, { RoleName, PolicyArn }),
  inline: iam(ListRolePoliciesCommand, { RoleName, MaxItems }),
  getInline: (PolicyName) => iam(GetRolePolicyCommand, { RoleName, PolicyName }),
  putInline: (PolicyName, PolicyDocument) => iam(PutRolePolicyCommand, { RoleName, PolicyName, PolicyDocument }),
  deleteInline: (PolicyName) => iam(DeleteRolePolicyCommand, { RoleName, PolicyName }),
  boundary: {
    arn: iam(GetRoleCommand, { RoleName }).map((out) => out.Role?.PermissionsBoundary?.PermissionsBoundaryArn),
    put: (PermissionsBoundary) => iam(PutRolePermissionsBoundaryCommand, { RoleName, PermissionsBoundary }),
    delete: iam(DeleteRolePermissionsBoundaryCommand, { RoleName }),
  },
});

export const holderOf = (kind: Kind, name = '') => ({ user, group, role })[kind](name);

/** A policy of a holder. An inline policy has no ARN. */
export interface HeldPolicy {
  holder: Holder;
  name: string;
  arn?: string;
}

export const documentOf = ({ holder, name, arn }: HeldPolicy) =>
  arn ? managedDocument(arn) : holder.getInline(name).map((out) => decode(out.PolicyDocument));

export const removalOf = ({ holder, name, arn }: HeldPolicy) => (arn ? holder.detach(arn) : holder.deleteInline(name));

export const managedPolicy = (holder: Holder, arn = ''): HeldPolicy => ({ holder, name: lastName(arn), arn });

/** Returns the attached and the inline policies of a holder. */
export const policiesOf = (holder: Holder): Call<HeldPolicy[]> =>
  Call.of(`${holder.attached.cli}\n${holder.inline.cli}`, async (signal) => {
    const [attached, inline] = await Promise.all([holder.attached.run(signal), holder.inline.run(signal)]);
    return [
      ...(attached.AttachedPolicies ?? []).map((policy) => managedPolicy(holder, policy.PolicyArn)),
      ...(inline.PolicyNames ?? []).map((name) => ({ holder, name })),
    ];
  });

/** Returns the policies that a user has from groups. */
export const groupPoliciesOf = (userName: string) =>
  groupsOf(userName).chain('policies', async (groups, signal) =>
    (await Promise.all(groups.map((g) => policiesOf(holderOf('group', g.GroupName)).run(signal)))).flat(),
  );
