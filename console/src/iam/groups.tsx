import { CreateGroupCommand, DeleteGroupCommand, GetGroupCommand, type Group as GroupInfo } from '@aws-sdk/client-iam';
import type { Call } from '../aws/call';
import { iam } from '../aws/iam';
import { action } from '../parts/action';
import { MultiselectField, TextField } from '../parts/fields';
import { time } from '../parts/format';
import { DetailPage } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { deletion, policySteps, type Step } from './deletion';
import { holderOf } from './holders';
import { groups, policyChoices } from './lists';
import { join, leave, Membership, membersOf, userNames } from './membership';
import { ARN, entityURL, useName } from './names';
import { Permissions, simulate } from './permissions';

const createGroup = action({
  label: 'Create group',
  needs: 'iam:CreateGroup',
  primary: true,
  initial: { GroupName: '', users: [] as string[], arns: [] as string[] },
  fields: (form) => (
    <>
      <TextField label="Name" {...form.bind('GroupName')} />
      <MultiselectField label="Users" choices={userNames} {...form.bind('users')} />
      <MultiselectField label="Policies" choices={policyChoices} {...form.bind('arns')} />
    </>
  ),
  calls: ({ GroupName, users, arns }): Call<unknown>[] => [
    iam(CreateGroupCommand, { GroupName }),
    ...arns.map(holderOf('group', GroupName).attach),
    ...users.map((user) => join(user, GroupName)),
  ],
  done: (_, { GroupName }) => `The group ${GroupName} is created.`,
  next: (_, { GroupName }) => entityURL('group', GroupName),
});

const deleteGroups = (all: GroupInfo[]) =>
  deletion(
    'iam:DeleteGroup',
    'group',
    '/iam/groups',
    all.map(({ GroupName = '' }) => ({
      name: GroupName,
      first: [
        membersOf(GroupName).map((users) => users.map((u): Step => [`membership of ${u}`, leave(u, GroupName)])),
        policySteps(holderOf('group', GroupName)),
      ],
      last: iam(DeleteGroupCommand, { GroupName }),
    })),
  );

export function Groups() {
  return (
    <ResourceTable
      page
      title="Groups"
      description="The policies of a group apply to all its users."
      rows={groups}
      id={(group) => group.GroupName ?? ''}
      href={(group) => entityURL('group', group.GroupName)}
      columns={{
        Name: (group) => group.GroupName,
        Path: (group) => group.Path,
        Created: (group) => time(group.CreateDate),
      }}
      actions={(selected) => [deleteGroups(selected), createGroup]}
    />
  );
}

export function Group() {
  const GroupName = useName();
  return (
    <DetailPage
      title={GroupName}
      call={iam(GetGroupCommand, { GroupName, MaxItems: 1 }).map((out) => out.Group)}
      properties={(group) => ({ ARN: <ARN value={group.Arn} />, ID: group.GroupId, Created: time(group.CreateDate) })}
      actions={(group) => [simulate(group.Arn), deleteGroups([group])]}
      tabs={() => ({
        Permissions: <Permissions holder={holderOf('group', GroupName)} />,
        Users: <Membership of="group" name={GroupName} />,
      })}
    />
  );
}
