import { GetAccountAuthorizationDetailsCommand, type RoleDetail, type Tag, type UserDetail } from '@aws-sdk/client-iam';
import { Call } from '../aws/call';
import { iam } from '../aws/iam';
import { isDenied } from '../parts/failure';
import type { Hit, Search } from '../section';
import { groups, listAll, policies, providers, roles, users } from './lists';
import { entityURL, policyURL, providerName, providerURL } from './names';

const maxHits = 25;

/** Lists users or roles with their tags, which only this call has. Users who are denied it get the plain listing. */
function withTags<T>(plain: Call<T[]>, detailed: Call<T[]>) {
  const send = (signal: AbortSignal) =>
    detailed.run(signal).catch((error) => (isDenied(error) ? plain.run(signal) : Promise.reject(error)));
  return Call.of(detailed.cli, send, `${detailed.key}\nor plain`);
}

const taggedUsers = withTags<UserDetail>(
  users,
  listAll(
    (paging) => iam(GetAccountAuthorizationDetailsCommand, { Filter: ['User'], ...paging }),
    (out) => out.UserDetailList,
  ),
);

const taggedRoles = withTags<RoleDetail>(
  roles,
  listAll(
    (paging) => iam(GetAccountAuthorizationDetailsCommand, { Filter: ['Role'], ...paging }),
    (out) => out.RoleDetailList,
  ),
);

export const search: Search = (text) => {
  const wanted = text.toLowerCase();
  /** A part of a name or of a tag suffices. IDs and ARNs, which all begin alike, must be whole. */
  const find = <T extends { Arn?: string; Tags?: Tag[] }>(call: Call<T[]>, hitOf: (item: T) => Hit) =>
    call.map((all) =>
      all
        .flatMap((item) => {
          const hit = hitOf(item);
          const parts = [hit.name ?? '', ...(item.Tags ?? []).map((tag) => `${tag.Key}=${tag.Value}`)];
          return [hit.id, item.Arn].includes(text) || parts.some((p) => p.toLowerCase().includes(wanted)) ? hit : [];
        })
        .slice(0, maxHits),
    );
  return {
    Users: find(taggedUsers, (u) => ({ id: u.UserId ?? '', name: u.UserName, href: entityURL('user', u.UserName) })),
    Groups: find(groups, (g) => ({ id: g.GroupId ?? '', name: g.GroupName, href: entityURL('group', g.GroupName) })),
    Roles: find(taggedRoles, (r) => ({ id: r.RoleId ?? '', name: r.RoleName, href: entityURL('role', r.RoleName) })),
    Policies: find(policies, (p) => ({ id: p.PolicyId ?? '', name: p.PolicyName, href: policyURL(p.Arn) })),
    'Identity providers': find(
      providers.map((all) => all.map((Arn) => ({ Arn }))),
      ({ Arn }) => ({ id: Arn, name: providerName(Arn), href: providerURL(Arn) }),
    ),
  };
};
