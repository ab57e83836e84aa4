import {
  CreateLoginProfileCommand,
  CreateUserCommand,
  DeleteAccessKeyCommand,
  DeleteLoginProfileCommand,
  DeleteSigningCertificateCommand,
  DeleteSSHPublicKeyCommand,
  DeleteUserCommand,
  GetUserCommand,
  ListSigningCertificatesCommand,
  ListSSHPublicKeysCommand,
  TagUserCommand,
  UntagUserCommand,
  type User as UserInfo,
} from '@aws-sdk/client-iam';
import type { Call } from '../aws/call';
import { iam } from '../aws/iam';
import { action } from '../parts/action';
import { MultiselectField, TextField } from '../parts/fields';
import { time } from '../parts/format';
import { DetailPage } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { accessKeysOf, Credentials, loginOf, PasswordFields, policiesFor } from './credentials';
import { deletion, policySteps, type Step } from './deletion';
import { holderOf } from './holders';
import { policyChoices, users } from './lists';
import { groupNames, groupNamesOf, join, leave, Membership } from './membership';
import { deviceSteps, devicesOf } from './mfa';
import { ARN, entityURL, useName } from './names';
import { Permissions, simulate } from './permissions';
import { IAMTags } from './tags';

const createUser = action({
  label: 'Create user',
  needs: 'iam:CreateUser',
  primary: true,
  initial: { UserName: '', groups: [] as string[], arns: [] as string[], Password: '', PasswordResetRequired: false },
  fields: (form) => (
    <>
      <TextField label="Name" {...form.bind('UserName')} />
      <MultiselectField label="Groups" choices={groupNames} {...form.bind('groups')} />
      <MultiselectField
        label="Policies"
        description="A user may do nothing until a policy of the user or of a group allows it."
        choices={policyChoices}
        {...form.bind('arns')}
      />
      <PasswordFields form={form} description="Leave it empty for programmatic access only." />
    </>
  ),
  calls: ({ UserName, groups, arns, ...login }): Call<unknown>[] => {
    if (!UserName) throw new Error('Enter a name.');
    return [
      iam(CreateUserCommand, { UserName }),
      ...groups.map((group) => join(UserName, group)),
      ...[...new Set([...arns, ...policiesFor(login)])].map(holderOf('user', UserName).attach),
      ...(login.Password ? [iam(CreateLoginProfileCommand, { UserName, ...login })] : []),
    ];
  },
  done: (_, { UserName }) => `The user ${UserName} is created.`,
  next: (_, { UserName }) => entityURL('user', UserName),
});

/** Finds what depends on a user. Credentials go first, so that the user cannot act while a denying policy is gone. */
const dependents = (UserName: string): Call<Step[]>[] => [
  accessKeysOf(UserName).map((keys) =>
    keys.map(({ AccessKeyId }) => [
      `access key ${AccessKeyId}`,
      iam(DeleteAccessKeyCommand, { UserName, AccessKeyId }),
    ]),
  ),
  loginOf(UserName).map((login) => (login ? [['console password', iam(DeleteLoginProfileCommand, { UserName })]] : [])),
  devicesOf(UserName).map((devices) => devices.flatMap(deviceSteps)),
  iam(ListSSHPublicKeysCommand, { UserName }).map(({ SSHPublicKeys = [] }) =>
    SSHPublicKeys.map(({ SSHPublicKeyId }) => [
      `SSH key ${SSHPublicKeyId}`,
      iam(DeleteSSHPublicKeyCommand, { UserName, SSHPublicKeyId }),
    ]),
  ),
  iam(ListSigningCertificatesCommand, { UserName }).map(({ Certificates = [] }) =>
    Certificates.map(({ CertificateId }) => [
      `signing certificate ${CertificateId}`,
      iam(DeleteSigningCertificateCommand, { UserName, CertificateId }),
    ]),
  ),
  policySteps(holderOf('user', UserName)),
  groupNamesOf(UserName).map((all) => all.map((group) => [`membership in the group ${group}`, leave(UserName, group)])),
];

const deleteUsers = (all: UserInfo[]) =>
  deletion(
    'iam:DeleteUser',
    'user',
    '/iam/users',
    all.map(({ UserName = '' }) => ({
      name: UserName,
      first: dependents(UserName),
      last: iam(DeleteUserCommand, { UserName }),
    })),
  );

export function Users() {
  return (
    <ResourceTable
      page
      title="Users"
      description="A user is a person or an application with its own credentials."
      rows={users}
      id={(user) => user.UserName ?? ''}
      href={(user) => entityURL('user', user.UserName)}
      columns={{
        Name: (user) => user.UserName,
        Path: (user) => user.Path,
        'Password last used': (user) => time(user.PasswordLastUsed),
        Created: (user) => time(user.CreateDate),
      }}
      actions={(selected) => [deleteUsers(selected), createUser]}
    />
  );
}

export function User() {
  const UserName = useName();
  return (
    <DetailPage
      title={UserName}
      call={iam(GetUserCommand, { UserName }).map((out) => out.User)}
      properties={(user) => ({ ARN: <ARN value={user.Arn} />, ID: user.UserId, Created: time(user.CreateDate) })}
      actions={(user) => [simulate(user.Arn), deleteUsers([user])]}
      tabs={(user) => ({
        Permissions: <Permissions holder={holderOf('user', UserName)} />,
        Groups: <Membership of="user" name={UserName} />,
        'Security credentials': <Credentials user={UserName} />,
        Tags: (
          <IAMTags
            needs={['iam:TagUser', 'iam:UntagUser']}
            tags={user.Tags}
            tag={(Tags) => iam(TagUserCommand, { UserName, Tags })}
            untag={(TagKeys) => iam(UntagUserCommand, { UserName, TagKeys })}
          />
        ),
      })}
    />
  );
}
