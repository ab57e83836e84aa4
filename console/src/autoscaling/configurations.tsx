import {
  CreateLaunchConfigurationCommand,
  type CreateLaunchConfigurationType,
  DeleteLaunchConfigurationCommand,
  DescribeLaunchConfigurationsCommand,
  type LaunchConfiguration,
} from '@aws-sdk/client-auto-scaling';
import { autoscaling } from '../aws/autoscaling';
import { commandLine } from '../aws/cli';
import { images } from '../ebs/kinds';
import { imageOf } from '../ec2/calls';
import { RoleField } from '../ec2/choices';
import { unlessEmpty } from '../ec2/kind';
import { type Data, ImageFields, KeyField, toBase64, userDataOf, VolumesField } from '../ec2/launch-fields';
import { action } from '../parts/action';
import { CheckField, type Form, MultiselectField, SelectField, TextField } from '../parts/fields';
import { Code, time, yesNo } from '../parts/format';
import { useCall } from '../parts/load';
import { deletion, forOne, useName } from '../parts/named';
import { DetailPage } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { groups, linkTo } from '../vpc/kinds';
import { launchConfigurations } from './lists';
import { configurationURL } from './urls';

const publicAddress = [
  { value: 'subnet', label: 'Use the subnet setting' },
  { value: 'true', label: 'Yes' },
  { value: 'false', label: 'No' },
];

const formOf = (old: Partial<LaunchConfiguration>) => ({
  name: '',
  // These parameters have the same form in a launch template, whose fields edit them.
  data: {
    ImageId: old.ImageId,
    InstanceType: old.InstanceType,
    KeyName: old.KeyName || undefined,
    BlockDeviceMappings: unlessEmpty(old.BlockDeviceMappings),
  } as Data,
  groups: old.SecurityGroups ?? [],
  profile: old.IamInstanceProfile ?? '',
  isPublic: `${old.AssociatePublicIpAddress ?? 'subnet'}`,
  detailed: old.InstanceMonitoring?.Enabled ?? true,
  UserData: old.UserData ?? '',
});

function ConfigurationFields({ form: { values, bind, set } }: { form: Form<ReturnType<typeof formOf>> }) {
  const { data, UserData } = values;
  const props = {
    data,
    set: (change: Data) => set({ data: { ...data, ...change } }),
    image: useCall(imageOf(data.ImageId)).data,
  };
  const text = userDataOf({ UserData });
  return (
    <>
      <TextField label="Name" {...bind('name')} />
      <ImageFields {...props} />
      <KeyField {...props} />
      <MultiselectField label="Security groups" choices={groups.choices()} {...bind('groups')} />
      <SelectField label="Public IPv4 address" choices={publicAddress} {...bind('isPublic')} />
      <VolumesField {...props} />
      <RoleField {...bind('profile')} />
      <CheckField label="Detailed monitoring" {...bind('detailed')} />
      <TextField
        label="User data"
        description={text === undefined && 'The user data is binary. What you type replaces it.'}
        rows={4}
        value={text ?? ''}
        onChange={(typed) => set({ UserData: toBase64(typed) })}
      />
    </>
  );
}

const create = (old?: LaunchConfiguration) =>
  action({
    label: old ? 'Copy' : 'Create launch configuration',
    needs: 'autoscaling:CreateLaunchConfiguration',
    primary: true,
    wide: true,
    initial: formOf(old ?? {}),
    fields: (form) => <ConfigurationFields form={form} />,
    calls: (v) => {
      if (!v.name || !v.data.ImageId || !v.data.InstanceType)
        throw new Error('Enter a name, and choose an image and a type.');
      const input = {
        LaunchConfigurationName: v.name,
        ...(v.data as Partial<CreateLaunchConfigurationType>),
        SecurityGroups: unlessEmpty(v.groups),
        IamInstanceProfile: v.profile || undefined,
        AssociatePublicIpAddress: v.isPublic === 'subnet' ? undefined : v.isPublic === 'true',
        InstanceMonitoring: { Enabled: v.detailed },
        UserData: v.UserData || undefined,
        EbsOptimized: old?.EbsOptimized,
        MetadataOptions: old?.MetadataOptions,
        PlacementTenancy: old?.PlacementTenancy,
        SpotPrice: old?.SpotPrice,
      };
      // The CLI encodes the user data itself.
      const text = userDataOf({ UserData: v.UserData });
      const cli = commandLine('autoscaling', 'CreateLaunchConfiguration', { ...input, UserData: text || undefined });
      return autoscaling(CreateLaunchConfigurationCommand, input).shownAs(
        text === undefined ? `${cli} --user-data fileb://user-data` : cli,
      );
    },
    done: (_, v) => `The launch configuration ${v.name} is created.`,
    next: (_, v) => configurationURL(v.name),
  });

const remove = (rows: LaunchConfiguration[]) =>
  deletion(rows, {
    noun: 'launch configuration',
    needs: 'autoscaling:DeleteLaunchConfiguration',
    name: (c) => c.LaunchConfigurationName,
    call: ({ LaunchConfigurationName }) => autoscaling(DeleteLaunchConfigurationCommand, { LaunchConfigurationName }),
    next: '/autoscaling/configurations',
  });

export const Configurations = () => (
  <ResourceTable
    page
    title="Launch configurations"
    description="A launch configuration cannot be changed. Copy it, or use a launch template, which has versions."
    rows={launchConfigurations}
    id={(c) => c.LaunchConfigurationName ?? ''}
    href={(c) => configurationURL(c.LaunchConfigurationName)}
    columns={{
      Name: (c) => c.LaunchConfigurationName,
      Image: (c) => images.link(c.ImageId),
      'Instance type': (c) => c.InstanceType,
      Created: (c) => time(c.CreatedTime),
    }}
    actions={(rows) => [forOne('Copy', 'autoscaling:CreateLaunchConfiguration', rows, create), remove(rows), create()]}
  />
);

export function ConfigurationPage() {
  const name = useName();
  return (
    <DetailPage
      title={name}
      call={autoscaling(DescribeLaunchConfigurationsCommand, { LaunchConfigurationNames: [name] }).map(
        (out) => out.LaunchConfigurations?.[0],
      )}
      properties={(c) => ({
        Image: images.link(c.ImageId),
        'Instance type': c.InstanceType,
        'Key pair': c.KeyName,
        'Security groups': unlessEmpty(c.SecurityGroups)?.map((group) => <div key={group}>{linkTo(group)}</div>),
        'Public IPv4 address': publicAddress.find((choice) => choice.value === formOf(c).isPublic)?.label,
        'IAM instance profile': c.IamInstanceProfile,
        Volumes:
          c.BlockDeviceMappings?.filter((m) => m.Ebs)
            .map((m) => `${m.DeviceName}${m.Ebs?.VolumeSize ? ` (${m.Ebs.VolumeSize} GiB)` : ''}`)
            .join(', ') || 'Image defaults',
        'Detailed monitoring': yesNo(c.InstanceMonitoring?.Enabled),
        Created: time(c.CreatedTime),
      })}
      actions={(c) => [remove([c]), create(c)]}
      tabs={({ UserData }) => {
        const text = userDataOf({ UserData });
        return {
          'User data': text ? (
            <Code name="user data" text={text} />
          ) : UserData ? (
            'The user data is binary.'
          ) : (
            'There is no user data.'
          ),
        };
      }}
    />
  );
}
