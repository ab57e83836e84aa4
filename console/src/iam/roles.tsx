import {
  AddRoleToInstanceProfileCommand,
  CreateInstanceProfileCommand,
  CreateRoleCommand,
  DeleteInstanceProfileCommand,
  DeleteRoleCommand,
  DeleteServiceLinkedRoleCommand,
  GetRoleCommand,
  ListInstanceProfilesForRoleCommand,
  RemoveRoleFromInstanceProfileCommand,
  type Role as RoleInfo,
  TagRoleCommand,
  UntagRoleCommand,
  UpdateAssumeRolePolicyCommand,
  UpdateRoleCommand,
} from '@aws-sdk/client-iam';
import type { Call } from '../aws/call';
import { iam } from '../aws/iam';
import { action } from '../parts/action';
import { MultiselectField, TextField } from '../parts/fields';
import { duration, time } from '../parts/format';
import { DetailPage, Panel, Stack } from '../parts/page';
import { PolicyDocument, PolicyField, policyText } from '../parts/policy';
import { ResourceTable } from '../parts/table';
import { deletion, policySteps, type Step } from './deletion';
import { holderOf } from './holders';
import { listAll, policyChoices, roles } from './lists';
import { ARN, entityURL, useName } from './names';
import { Permissions, simulate } from './permissions';
import { IAMTags } from './tags';
import { checkTrust, initialTrust, TrustFields, trustedEntities, trustPolicy } from './trust';

const isServiceLinked = (role: RoleInfo) => !!role.Path?.startsWith('/aws-service-role/');

const profilesOf = (RoleName: string | undefined) =>
  listAll(
    (paging) => iam(ListInstanceProfilesForRoleCommand, { RoleName, ...paging }),
    (out) => out.InstanceProfiles,
  );

/** The calls that give a role an instance profile of its own name, by which instances get the role. */
const newProfile = (RoleName: string | undefined): Call<unknown>[] => [
  iam(CreateInstanceProfileCommand, { InstanceProfileName: RoleName }),
  iam(AddRoleToInstanceProfileCommand, { InstanceProfileName: RoleName, RoleName }),
];

const createRole = () =>
  action({
    label: 'Create role',
    needs: 'iam:CreateRole',
    primary: true,
    wide: true,
    initial: { RoleName: '', description: '', arns: [] as string[], ...initialTrust() },
    fields: (form) => (
      <>
        <TextField label="Name" {...form.bind('RoleName')} />
        <TextField label="Description" {...form.bind('description')} />
        <TrustFields form={form} />
        <MultiselectField label="Policies" choices={policyChoices} {...form.bind('arns')} />
      </>
    ),
    calls: ({ RoleName, description, arns, ...trust }) => {
      checkTrust(trust);
      const AssumeRolePolicyDocument = trustPolicy(trust);
      return [
        iam(CreateRoleCommand, { RoleName, Description: description || undefined, AssumeRolePolicyDocument }),
        ...arns.map(holderOf('role', RoleName).attach),
        ...(trust.preset === 'ec2' ? newProfile(RoleName) : []),
      ];
    },
    done: (_, { RoleName }) => `The role ${RoleName} is created.`,
    next: (_, { RoleName }) => entityURL('role', RoleName),
  });

const editRole = (role: RoleInfo) =>
  action({
    label: 'Edit',
    needs: 'iam:UpdateRole',
    initial: { Description: role.Description ?? '', seconds: `${role.MaxSessionDuration}` },
    fields: (form) => (
      <>
        <TextField label="Description" {...form.bind('Description')} />
        {!isServiceLinked(role) && (
          <TextField
            label="Maximum session duration"
            description="In seconds, from 3600 to 43200."
            type="number"
            {...form.bind('seconds')}
          />
        )}
      </>
    ),
    calls: ({ Description, seconds }) => {
      const MaxSessionDuration = isServiceLinked(role) ? undefined : Number(seconds);
      return iam(UpdateRoleCommand, { RoleName: role.RoleName, Description, MaxSessionDuration });
    },
    done: 'The role is saved.',
  });

const editTrust = ({ RoleName, AssumeRolePolicyDocument }: RoleInfo) =>
  action({
    label: 'Edit trust policy',
    needs: 'iam:UpdateAssumeRolePolicy',
    wide: true,
    initial: { PolicyDocument: policyText(AssumeRolePolicyDocument ?? '') },
    fields: (form) => <PolicyField label="Trust policy" kind="trust" {...form.bind('PolicyDocument')} />,
    calls: (values) => iam(UpdateAssumeRolePolicyCommand, { RoleName, ...values }),
    done: 'The trust policy is saved.',
  });

const createProfile = ({ RoleName }: RoleInfo) =>
  action({
    label: 'Create instance profile',
    needs: 'iam:CreateInstanceProfile',
    fields: () => 'The profile gets the name of the role. The trust policy must allow the service ec2.amazonaws.com.',
    calls: () => newProfile(RoleName),
    done: `The instance profile ${RoleName} is created.`,
  });

/** Takes a role out of its instance profiles. As at AWS, the profile with the name of the role goes with the role. */
const profileSteps = (RoleName: string | undefined) =>
  profilesOf(RoleName).map((profiles) =>
    profiles.flatMap(({ InstanceProfileName }): Step[] => {
      const removal: Step = [
        `access of the instances with the profile ${InstanceProfileName}`,
        iam(RemoveRoleFromInstanceProfileCommand, { InstanceProfileName, RoleName }),
      ];
      if (InstanceProfileName !== RoleName) return [removal];
      return [removal, [`instance profile ${RoleName}`, iam(DeleteInstanceProfileCommand, { InstanceProfileName })]];
    }),
  );

const deleteRoles = (all: RoleInfo[]) =>
  deletion(
    ['iam:DeleteServiceLinkedRole', 'iam:DeleteRole'],
    'role',
    '/iam/roles',
    all.map((role) => {
      const { RoleName } = role;
      if (isServiceLinked(role)) {
        return { name: RoleName, first: [], last: iam(DeleteServiceLinkedRoleCommand, { RoleName }) };
      }
      const first = [profileSteps(RoleName), policySteps(holderOf('role', RoleName))];
      return { name: RoleName, first, last: iam(DeleteRoleCommand, { RoleName }) };
    }),
  );

export function Roles() {
  return (
    <ResourceTable
      page
      title="Roles"
      description="A role gives temporary credentials to instances, to other accounts, or to people from single sign-on."
      rows={roles}
      id={(role) => role.RoleName ?? ''}
      href={(role) => entityURL('role', role.RoleName)}
      columns={{
        Name: (role) => role.RoleName,
        'Trusted entities': (role) => trustedEntities(role.AssumeRolePolicyDocument),
        Description: (role) => role.Description,
        Created: (role) => time(role.CreateDate),
      }}
      actions={(selected) => [deleteRoles(selected), createRole()]}
    />
  );
}

function Trust({ role }: { role: RoleInfo }) {
  const editable = !isServiceLinked(role);
  return (
    <Stack>
      <Panel title="Trust policy" description="Who may assume the role." actions={editable ? [editTrust(role)] : []}>
        <PolicyDocument document={role.AssumeRolePolicyDocument} />
      </Panel>
      {editable && (
        <ResourceTable
          title="Instance profiles"
          description="An instance gets the role through an instance profile."
          rows={profilesOf(role.RoleName)}
          id={(profile) => profile.InstanceProfileName ?? ''}
          columns={{ Name: (profile) => profile.InstanceProfileName, ARN: (profile) => profile.Arn }}
          actions={() => [createProfile(role)]}
        />
      )}
    </Stack>
  );
}

export function Role() {
  const RoleName = useName();
  return (
    <DetailPage
      title={RoleName}
      call={iam(GetRoleCommand, { RoleName }).map((out) => out.Role)}
      properties={(role) => ({
        ARN: <ARN value={role.Arn} />,
        Description: role.Description,
        'Trusted entities': trustedEntities(role.AssumeRolePolicyDocument),
        'Maximum session duration': duration(role.MaxSessionDuration),
        'Last used': time(role.RoleLastUsed?.LastUsedDate) ?? 'Never',
        Created: time(role.CreateDate),
      })}
      actions={(role) => [simulate(role.Arn), editRole(role), deleteRoles([role])]}
      tabs={(role) => ({
        Permissions: <Permissions holder={holderOf('role', RoleName)} readOnly={isServiceLinked(role)} />,
        'Trust relationships': <Trust role={role} />,
        Tags: (
          <IAMTags
            needs={['iam:TagRole', 'iam:UntagRole']}
            tags={role.Tags}
            tag={(Tags) => iam(TagRoleCommand, { RoleName, Tags })}
            untag={(TagKeys) => iam(UntagRoleCommand, { RoleName, TagKeys })}
          />
        ),
      })}
    />
  );
}
