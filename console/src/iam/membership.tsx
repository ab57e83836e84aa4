import { AddUserToGroupCommand, GetGroupCommand, RemoveUserFromGroupCommand } from '@aws-sdk/client-iam';
import { iam } from '../aws/iam';
import { action } from '../parts/action';
import { MultiselectField } from '../parts/fields';
import { ResourceTable } from '../parts/table';
import { groups, groupsOf, listAll, users } from './lists';
import { entityURL } from './names';

export const join = (UserName: string, GroupName: string) => iam(AddUserToGroupCommand, { GroupName, UserName });

export const leave = (UserName: string, GroupName: string) => iam(RemoveUserFromGroupCommand, { GroupName, UserName });

export const userNames = users.map((all) => all.map(({ UserName = '' }) => UserName));

export const groupNames = groups.map((all) => all.map(({ GroupName = '' }) => GroupName));

export const groupNamesOf = (user: string) => groupsOf(user).map((all) => all.map(({ GroupName = '' }) => GroupName));

export const membersOf = (GroupName: string) =>
  listAll(
    (paging) => iam(GetGroupCommand, { GroupName, ...paging }),
    (out) => out.Users?.map(({ UserName = '' }) => UserName),
  );

/** Shows and edits the groups of a user, or the users of a group. */
export function Membership({ of, name }: { of: 'user' | 'group'; name: string }) {
  const [other, title, choices, rows] =
    of === 'user'
      ? (['group', 'Groups', groupNames, groupNamesOf(name)] as const)
      : (['user', 'Users', userNames, membersOf(name)] as const);
  const pair = (otherName: string): [string, string] => (of === 'user' ? [name, otherName] : [otherName, name]);
  const add = action({
    label: of === 'user' ? 'Add to groups' : 'Add users',
    needs: 'iam:AddUserToGroup',
    initial: { names: [] as string[] },
    fields: (form) => <MultiselectField label={title} choices={choices} {...form.bind('names')} />,
    calls: ({ names }) => {
      if (names.length === 0) throw new Error(`Choose a ${other}.`);
      return names.map((n) => join(...pair(n)));
    },
    done: (_, { names }) => `Added: ${names.join(', ')}.`,
  });
  const remove = (names: string[]) =>
    action({
      label: 'Remove',
      needs: 'iam:RemoveUserFromGroup',
      disabled: names.length === 0,
      fields: () => names.map((n) => `${pair(n).join(' will leave the group ')}.`).join(' '),
      calls: () => names.map((n) => leave(...pair(n))),
      done: `Removed: ${names.join(', ')}.`,
    });
  return (
    <ResourceTable
      title={title}
      rows={rows}
      id={(n) => n}
      href={(n) => entityURL(other, n)}
      columns={{ Name: (n) => n }}
      actions={(names) => [remove(names), add]}
    />
  );
}
