import { ListEntitiesForPolicyCommand, type PolicyUsageType } from '@aws-sdk/client-iam';
import { iam } from '../aws/iam';
import { action } from '../parts/action';
import { MultiselectField } from '../parts/fields';
import { Stack } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { type Holder, holderOf } from './holders';
import { listAll, roles } from './lists';
import { groupNames, userNames } from './membership';
import { entityURL, lastName } from './names';

/** Returns the users, groups and roles that use a managed policy in one of the two ways. */
export const holdersOf = (PolicyArn: string, PolicyUsageFilter: PolicyUsageType) =>
  listAll(
    (paging) => iam(ListEntitiesForPolicyCommand, { PolicyArn, PolicyUsageFilter, ...paging }),
    ({ PolicyUsers = [], PolicyGroups = [], PolicyRoles = [] }) => [
      ...PolicyUsers.map((user) => ({ kind: 'user' as const, name: user.UserName ?? '' })),
      ...PolicyGroups.map((group) => ({ kind: 'group' as const, name: group.GroupName ?? '' })),
      ...PolicyRoles.map((role) => ({ kind: 'role' as const, name: role.RoleName ?? '' })),
    ],
  );

type Entity = Pick<Holder, 'kind' | 'name'>;

const describe = ({ kind, name }: Entity) => `${kind} ${name}`;

const roleNames = roles.map((all) => all.map(({ RoleName = '' }) => RoleName));

const attach = (arn: string) =>
  action({
    label: 'Attach',
    needs: ['iam:AttachUserPolicy', 'iam:AttachGroupPolicy', 'iam:AttachRolePolicy'],
    initial: { user: [] as string[], group: [] as string[], role: [] as string[] },
    fields: (form) => (
      <>
        <MultiselectField label="Users" choices={userNames} {...form.bind('user')} />
        <MultiselectField label="Groups" choices={groupNames} {...form.bind('group')} />
        <MultiselectField label="Roles" choices={roleNames} {...form.bind('role')} />
      </>
    ),
    calls: (names) => {
      const holders = (['user', 'group', 'role'] as const).flatMap((kind) => names[kind].map((n) => holderOf(kind, n)));
      if (holders.length === 0) throw new Error('Choose a user, a group or a role.');
      return holders.map((holder) => holder.attach(arn));
    },
    done: `The policy ${lastName(arn)} is attached.`,
  });

const detach = (arn: string, entities: Entity[]) =>
  action({
    label: 'Detach',
    needs: ['iam:DetachUserPolicy', 'iam:DetachGroupPolicy', 'iam:DetachRolePolicy'],
    disabled: entities.length === 0,
    fields: () => `The policy will no longer apply to: ${entities.map(describe).join(', ')}.`,
    calls: () => entities.map(({ kind, name }) => holderOf(kind, name).detach(arn)),
    done: `The policy ${lastName(arn)} is detached.`,
  });

const table = {
  id: describe,
  href: (entity: Entity) => entityURL(entity.kind, entity.name),
  columns: { Name: (entity: Entity) => entity.name, Type: (entity: Entity) => entity.kind },
};

/** Shows and edits who uses a managed policy. */
export function PolicyEntities({ arn }: { arn: string }) {
  return (
    <Stack>
      <ResourceTable<Entity>
        {...table}
        title="Attached to"
        rows={holdersOf(arn, 'PermissionsPolicy')}
        actions={(selected) => [detach(arn, selected), attach(arn)]}
      />
      <ResourceTable<Entity>
        {...table}
        title="Attached as a permissions boundary"
        rows={holdersOf(arn, 'PermissionsBoundary')}
      />
    </Stack>
  );
}
