import {
  AssociateIamInstanceProfileCommand,
  CreateImageCommand,
  DescribeIamInstanceProfileAssociationsCommand,
  DescribeInstanceAttributeCommand,
  DisassociateIamInstanceProfileCommand,
  type Instance,
  ModifyInstanceAttributeCommand,
  RebootInstancesCommand,
  ReplaceIamInstanceProfileAssociationCommand,
  StartInstancesCommand,
  StopInstancesCommand,
  TerminateInstancesCommand,
} from '@aws-sdk/client-ec2';
import type { Call } from '../aws/call';
import { aws } from '../aws/cli';
import { ec2 } from '../aws/ec2';
import { type Action, action } from '../parts/action';
import { CheckField, TextField } from '../parts/fields';
import { Load } from '../parts/load';
import { where, withId } from './calls';
import { GroupsField, profileName, RoleField, TypeField } from './choices';
import { nameOf } from './tags';

const title = (i: Instance) => (nameOf(i) ? `${i.InstanceId} (${nameOf(i)})` : `${i.InstanceId}`);

const isIn = (i: Instance, ...states: string[]) => states.includes(i.State?.Name ?? '');

/** The milliseconds until instances are read again: few while a state is about to change. */
export const statePeriod = (shown: Instance[] = []) =>
  shown.some((i) => isIn(i, 'pending', 'stopping', 'shutting-down')) ? 1000 : 10_000;

const volumes = (i: Instance, deleted: boolean) =>
  (i.BlockDeviceMappings ?? [])
    .filter(({ Ebs }) => !!Ebs?.DeleteOnTermination === deleted)
    .map(({ Ebs, DeviceName }) => `volume ${Ebs?.VolumeId} (${DeviceName})`);

function stateActions(all: Instance[]): Action[] {
  const InstanceIds = all.map((i) => i.InstanceId ?? '');
  const names = all.map(title).join(', ');
  const unless = (...states: string[]) => all.length === 0 || !all.every((i) => isIn(i, ...states));
  const kept = all.flatMap((i) => volumes(i, false));
  return [
    action({
      label: 'Start',
      needs: 'ec2:StartInstances',
      disabled: unless('stopped'),
      fields: () => `This starts ${names}.`,
      calls: () => ec2(StartInstancesCommand, { InstanceIds }),
      done: `Starting: ${names}.`,
    }),
    action({
      label: 'Stop',
      needs: 'ec2:StopInstances',
      disabled: unless('running', 'stopping'),
      initial: { skip: false },
      fields: (form) => (
        <>
          This shuts down {names}. Volumes are kept. A public address changes, unless it is an Elastic IP address.
          <CheckField
            label="Skip OS shutdown"
            description="Powers off immediately. Data that is not yet flushed is lost."
            {...form.bind('skip')}
          />
        </>
      ),
      calls: ({ skip }) => ec2(StopInstancesCommand, { InstanceIds, SkipOsShutdown: skip || undefined }),
      done: `Stopping: ${names}.`,
    }),
    action({
      label: 'Hibernate',
      needs: 'ec2:StopInstances',
      disabled: unless('running') || !all.every((i) => i.HibernationOptions?.Configured),
      fields: () => `This saves the memory of ${names}. The next start resumes with the same processes.`,
      calls: () => ec2(StopInstancesCommand, { InstanceIds, Hibernate: true }),
      done: `Hibernating: ${names}.`,
    }),
    action({
      label: 'Reboot',
      needs: 'ec2:RebootInstances',
      disabled: unless('running'),
      fields: () => `This reboots ${names}. Addresses and volumes are kept.`,
      calls: () => ec2(RebootInstancesCommand, { InstanceIds }),
      done: `Rebooting: ${names}.`,
    }),
    action({
      label: 'Terminate',
      needs: 'ec2:TerminateInstances',
      disabled: unless('pending', 'running', 'stopping', 'stopped'),
      destroys: all.flatMap((i) => [`instance ${title(i)}`, ...volumes(i, true)]),
      fields: () => kept.length > 0 && `These are kept: ${kept.join(', ')}.`,
      calls: () => ec2(TerminateInstancesCommand, { InstanceIds }),
      done: `Terminating: ${names}.`,
    }),
  ];
}

function changeType(i: Instance) {
  const { InstanceId } = i;
  return action({
    label: 'Change instance type',
    needs: 'ec2:ModifyInstanceAttribute',
    initial: { Value: `${i.InstanceType}` },
    fields: (form) => <TypeField architecture={i.Architecture} {...form.bind('Value')} />,
    calls: (InstanceType) => {
      if (!isIn(i, 'stopped')) throw new Error('Stop the instance first. Only a stopped instance can change its type.');
      return ec2(ModifyInstanceAttributeCommand, { InstanceId, InstanceType });
    },
    done: (_, { Value }) => `The type of ${title(i)} is now ${Value}.`,
  });
}

const protections = [
  ['Termination protection', 'disableApiTermination', 'DisableApiTermination', 'disable-api-termination'],
  ['Stop protection', 'disableApiStop', 'DisableApiStop', 'disable-api-stop'],
] as const;

function changeProtection(i: Instance) {
  const { InstanceId } = i;
  return action({
    label: 'Change protection',
    needs: 'ec2:ModifyInstanceAttribute',
    initial: {} as { DisableApiTermination?: boolean; DisableApiStop?: boolean },
    fields: (form) =>
      protections.map(([label, Attribute, name]) => (
        <Load key={name} call={ec2(DescribeInstanceAttributeCommand, { InstanceId, Attribute })}>
          {(out) => <CheckField label={label} {...form.bind(name)} value={form.values[name] ?? !!out[name]?.Value} />}
        </Load>
      )),
    calls: (values) => {
      const changed = protections.filter(([, , name]) => name in values);
      if (changed.length === 0) throw new Error('Nothing has changed yet.');
      return changed.map(([, , name, flag]) =>
        ec2(ModifyInstanceAttributeCommand, { InstanceId, [name]: { Value: values[name] } }).shownAs(
          `${aws} ec2 modify-instance-attribute --instance-id ${InstanceId} --${values[name] ? '' : 'no-'}${flag}`,
        ),
      );
    },
    done: `The protection of ${title(i)} is changed.`,
  });
}

function changeRole(i: Instance) {
  const { InstanceId = '' } = i;
  const old = profileName(i.IamInstanceProfile);
  const association = ec2(DescribeIamInstanceProfileAssociationsCommand, {
    Filters: [where('instance-id', InstanceId)],
  }).map((out) => out.IamInstanceProfileAssociations?.[0]?.AssociationId ?? '');
  return action({
    label: 'Change IAM role',
    needs: [
      'ec2:AssociateIamInstanceProfile',
      'ec2:ReplaceIamInstanceProfileAssociation',
      'ec2:DisassociateIamInstanceProfile',
    ],
    initial: { Name: old },
    fields: (form) => <RoleField {...form.bind('Name')} />,
    calls: (IamInstanceProfile): Call<unknown> => {
      if (IamInstanceProfile.Name === old) throw new Error('Nothing has changed yet.');
      if (!old) return ec2(AssociateIamInstanceProfileCommand, { InstanceId, IamInstanceProfile });
      const query = "'IamInstanceProfileAssociations[0].AssociationId'";
      return withId<unknown>('association', association, query, (AssociationId) =>
        IamInstanceProfile.Name
          ? ec2(ReplaceIamInstanceProfileAssociationCommand, { AssociationId, IamInstanceProfile })
          : ec2(DisassociateIamInstanceProfileCommand, { AssociationId }),
      );
    },
    done: `The role of ${title(i)} is changed.`,
  });
}

export const groupIds = (i: Instance) => i.SecurityGroups?.map((group) => group.GroupId ?? '') ?? [];

export const changeGroups = (i: Instance) =>
  action({
    label: 'Change security groups',
    needs: 'ec2:ModifyInstanceAttribute',
    initial: { Groups: groupIds(i) },
    fields: (form) => <GroupsField vpc={i.VpcId} {...form.bind('Groups')} />,
    calls: ({ Groups }) => {
      if (Groups.length === 0) throw new Error('An instance needs at least one security group.');
      return ec2(ModifyInstanceAttributeCommand, { InstanceId: i.InstanceId, Groups });
    },
    done: `The security groups of ${title(i)} are changed.`,
  });

const createImage = (i: Instance) =>
  action({
    label: 'Create image',
    needs: 'ec2:CreateImage',
    initial: { Name: '', description: '', reboot: true },
    fields: (form) => (
      <>
        <TextField label="Image name" {...form.bind('Name')} />
        <TextField label="Description" {...form.bind('description')} />
        <CheckField
          label="Reboot the instance"
          description="Without a reboot, the image is only crash-consistent, as after a power failure."
          {...form.bind('reboot')}
        />
      </>
    ),
    calls: ({ Name, description, reboot }) =>
      ec2(CreateImageCommand, {
        InstanceId: i.InstanceId,
        Name,
        Description: description || undefined,
        NoReboot: !reboot || undefined,
      }),
    done: (out) => `The image ${out.ImageId} is being created.`,
    next: (out) => `/ec2/images/${out.ImageId}`,
  });

/** Returns the actions for selected instances. Settings are changed for one instance at a time. */
export function instanceActions(selected: Instance[]): Action[] {
  const [first = {}] = selected;
  const disabled = selected.length !== 1 || isIn(first, 'shutting-down', 'terminated');
  const changes = [changeType, changeProtection, changeRole, changeGroups, createImage];
  return [...stateActions(selected), ...changes.map((change) => ({ ...change(first), disabled }))];
}
