// The fields of a launch and of a launch template. They edit the data of a template in place, so that members without
// a field stay as they are.

import {
  DescribeImagesCommand,
  DescribeSubnetsCommand,
  type Image,
  type LaunchTemplateBlockDeviceMappingRequest as Mapping,
  type LaunchTemplateInstanceNetworkInterfaceSpecificationRequest as NetworkInterface,
  type RequestLaunchTemplateData,
  type Subnet,
} from '@aws-sdk/client-ec2';
import Button from '@cloudscape-design/components/button';
import { ec2 } from '../aws/ec2';
import { CheckField, SelectField, TextField } from '../parts/fields';
import { useCall } from '../parts/load';
import { where } from './calls';
import { GroupsField, none, profileName, RoleField, TypeField } from './choices';
import { keyPairs } from './key-pairs';
import { unlessEmpty } from './kind';
import { fromBase64 } from './output';
import { nameOf } from './tags';

export type Data = RequestLaunchTemplateData;

export interface Props {
  data: Data;
  set: (changes: Data) => void;
  /** The image that the data names. */
  image: Image | undefined;
}

export const instanceName = (data: Data) =>
  nameOf(data.TagSpecifications?.find((spec) => spec.ResourceType === 'instance') ?? {});

export function NameField({ data, set }: Props) {
  function rename(Value: string) {
    const specs = data.TagSpecifications ?? [];
    const others = specs.find((spec) => spec.ResourceType === 'instance')?.Tags?.filter((t) => t.Key !== 'Name') ?? [];
    const Tags = Value ? [{ Key: 'Name', Value }, ...others] : others;
    const own = Tags.length > 0 ? [{ ResourceType: 'instance' as const, Tags }] : [];
    set({ TagSpecifications: unlessEmpty([...own, ...specs.filter((spec) => spec.ResourceType !== 'instance')]) });
  }
  return <TextField label="Instance name" value={instanceName(data) ?? ''} onChange={rename} />;
}

/** The images that can be launched, the newest first. */
export const images = ec2(DescribeImagesCommand, { Filters: [where('state', 'available')], MaxResults: 1000 }).map(
  ({ Images = [] }) => Images.toSorted((a, b) => (b.CreationDate ?? '').localeCompare(a.CreationDate ?? '')),
);

export function ImageFields({ data, set, image }: Props) {
  const all = useCall(images).data;
  const choices = images.map((found) =>
    found.map((i) => ({
      value: i.ImageId ?? '',
      label: i.Name,
      description: `${i.ImageId}, ${i.Architecture}, of ${i.ImageOwnerAlias ? 'the operator' : `account ${i.OwnerId}`}`,
    })),
  );
  function choose(ImageId: string) {
    // The settings of the root volume follow its device name.
    const [from, to] = [image?.RootDeviceName, all?.find((i) => i.ImageId === ImageId)?.RootDeviceName];
    const rename = (m: Mapping) => (m.DeviceName === from && to ? { ...m, DeviceName: to } : m);
    set(from === to ? { ImageId } : { ImageId, BlockDeviceMappings: data.BlockDeviceMappings?.map(rename) });
  }
  return (
    <>
      <SelectField
        label="Image"
        description={image?.Description}
        choices={choices}
        value={data.ImageId ?? ''}
        onChange={choose}
      />
      <TypeField
        architecture={image?.Architecture}
        value={data.InstanceType ?? ''}
        onChange={(type) => set({ InstanceType: type as Data['InstanceType'] })}
      />
    </>
  );
}

/** `undecided` shows that the user has yet to choose, instead of "No key pair". */
export function KeyField({ data, set, undecided }: Props & { undecided?: boolean }) {
  return (
    <SelectField
      label="Key pair"
      description="Anyone with its private key can log in with SSH."
      choices={keyPairs.map((keys) => [{ value: none, label: 'No key pair' }, ...keys.map((k) => k.KeyName ?? '')])}
      value={data.KeyName ?? (undecided ? '' : none)}
      onChange={(name) => set({ KeyName: name === none ? undefined : name })}
    />
  );
}

export const subnets = ec2(DescribeSubnetsCommand, {}).map((out) => out.Subnets ?? []);

const isPrimary = (n: NetworkInterface) => !n.DeviceIndex;

/** Returns the settings of the first network interface, wherever the data has them. */
export const primaryOf = (data: Data): NetworkInterface =>
  data.NetworkInterfaces?.find(isPrimary) ?? { DeviceIndex: 0, Groups: data.SecurityGroupIds };

/** Returns the change of the data that changes the first network interface. */
export function changePrimary(data: Data, change: NetworkInterface): Data {
  const primary = { ...primaryOf(data), ...change };
  const { DeviceIndex, Groups, ...rest } = primary;
  const others = data.NetworkInterfaces?.filter((n) => !isPrimary(n)) ?? [];
  return others.length > 0 || Object.values(rest).some((value) => value !== undefined)
    ? { SecurityGroupIds: undefined, NetworkInterfaces: [primary, ...others] }
    : { SecurityGroupIds: Groups, NetworkInterfaces: undefined };
}

/** Returns the subnet with an ID, or a default subnet. */
export const findSubnet = (all: Subnet[] | undefined, id: string | undefined) =>
  all?.find((subnet) => (id ? subnet.SubnetId === id : subnet.DefaultForAz));

export function NetworkFields({ data, set }: Props) {
  const all = useCall(subnets).data;
  const { SubnetId, AssociatePublicIpAddress: isPublic, Groups } = primaryOf(data);
  const subnet = findSubnet(all, SubnetId);
  const choices = subnets.map((found) => [
    { value: none, label: 'A default subnet', description: 'In any zone of the default VPC' },
    ...found.map((s) => ({
      value: s.SubnetId ?? '',
      label: `${nameOf(s) ?? s.SubnetId} (${s.CidrBlock})`,
      description: `${s.AvailabilityZone}, ${s.VpcId}${s.DefaultForAz ? ', default' : ''}`,
    })),
  ]);
  function choose(value: string) {
    const id = value.trim() || undefined;
    const sameVPC = findSubnet(all, id)?.VpcId === subnet?.VpcId;
    set(changePrimary(data, { SubnetId: id, Groups: sameVPC ? Groups : undefined }));
  }
  return (
    <>
      <SelectField label="Subnet" choices={choices} value={SubnetId ?? none} onChange={choose} />
      <CheckField
        label="Auto-assign public IP"
        description="Traffic passes only if the subnet has a route to an internet gateway."
        value={isPublic ?? !!subnet?.MapPublicIpOnLaunch}
        onChange={(AssociatePublicIpAddress) => set(changePrimary(data, { AssociatePublicIpAddress }))}
      />
      <GroupsField
        vpc={subnet?.VpcId}
        description="If you choose none, the default security group is used."
        value={Groups ?? []}
        onChange={(ids) => set(changePrimary(data, { Groups: unlessEmpty(ids) }))}
      />
    </>
  );
}

/** Returns the mappings of the data with a change of one volume, which the image may define. */
function changeVolume(data: Data, DeviceName: string | undefined, change: Mapping['Ebs']): Mapping[] {
  const old = data.BlockDeviceMappings ?? [];
  const all = old.some((m) => m.DeviceName === DeviceName) ? old : [{ DeviceName }, ...old];
  return all.map((m: Mapping) => (m.DeviceName === DeviceName ? { ...m, Ebs: { ...m.Ebs, ...change } } : m));
}

/** Returns the volumes that an instance gets: those of its image, then those that the data adds. */
export function volumesOf(data: Data, image: Image | undefined) {
  const all = new Map<string | undefined, Mapping>();
  for (const m of [...(image?.BlockDeviceMappings ?? []), ...(data.BlockDeviceMappings ?? [])]) {
    if (m.Ebs) all.set(m.DeviceName, { ...m, Ebs: { ...all.get(m.DeviceName)?.Ebs, ...m.Ebs } });
    else all.delete(m.DeviceName);
  }
  return [...all.values()];
}

function VolumeFields({ data, set, image, volume: { DeviceName, Ebs } }: Props & { volume: Mapping }) {
  const change = (ebs: Mapping['Ebs']) => set({ BlockDeviceMappings: changeVolume(data, DeviceName, ebs) });
  const remove = () =>
    set({ BlockDeviceMappings: unlessEmpty(data.BlockDeviceMappings?.filter((m) => m.DeviceName !== DeviceName)) });
  const row = { display: 'flex', flexWrap: 'wrap', alignItems: 'end', gap: '8px 24px' } as const;
  return (
    <fieldset aria-label={DeviceName} style={{ ...row, border: 0, margin: 0, padding: 0, minWidth: 0 }}>
      <div style={{ width: 220 }}>
        <TextField
          label={`GiB of ${DeviceName}${DeviceName === image?.RootDeviceName ? ' (root)' : ''}`}
          type="number"
          value={`${Ebs?.VolumeSize ?? ''}`}
          onChange={(size) => change({ VolumeSize: size ? Number(size) : undefined })}
        />
      </div>
      <div>
        <CheckField label="Encrypt" value={!!Ebs?.Encrypted} onChange={(Encrypted) => change({ Encrypted })} />
        <CheckField
          label="Delete on termination"
          value={Ebs?.DeleteOnTermination ?? true}
          onChange={(DeleteOnTermination) => change({ DeleteOnTermination })}
        />
      </div>
      {!image?.BlockDeviceMappings?.some((m) => m.DeviceName === DeviceName) && (
        <Button formAction="none" onClick={remove}>
          Remove
        </Button>
      )}
    </fieldset>
  );
}

export function VolumesField(props: Props) {
  const { data, set, image } = props;
  const volumes = volumesOf(data, image);
  const free = [...'fghijklmnop'].map((c) => `/dev/sd${c}`).find((name) => !volumes.some((m) => m.DeviceName === name));
  const added: Mapping = { DeviceName: free, Ebs: { VolumeSize: 8, VolumeType: 'gp3', DeleteOnTermination: true } };
  const add = () => set({ BlockDeviceMappings: [...(data.BlockDeviceMappings ?? []), added] });
  return (
    <>
      {volumes.map((volume) => (
        <VolumeFields key={volume.DeviceName} {...props} volume={volume} />
      ))}
      <div>
        <Button formAction="none" disabled={!free} onClick={add}>
          Add volume
        </Button>
      </div>
    </>
  );
}

/** Returns user data as text, or undefined if it is binary. */
export function userDataOf({ UserData = '' }: Data) {
  try {
    return new TextDecoder('utf-8', { fatal: true }).decode(fromBase64(UserData));
  } catch {
    return undefined;
  }
}

export const toBase64 = (text: string) =>
  btoa(Array.from(new TextEncoder().encode(text), (b) => String.fromCharCode(b)).join(''));

export function AdvancedFields({ data, set, image }: Props) {
  const text = userDataOf(data);
  function allowHibernation(Configured: boolean) {
    const root = Configured && image?.RootDeviceName;
    const volumes = root ? { BlockDeviceMappings: changeVolume(data, root, { Encrypted: true }) } : {};
    set({ HibernationOptions: { Configured }, ...volumes });
  }
  return (
    <>
      <RoleField
        value={profileName(data.IamInstanceProfile)}
        onChange={(Name) => set({ IamInstanceProfile: Name ? { Name } : undefined })}
      />
      <CheckField
        label="Termination protection"
        value={!!data.DisableApiTermination}
        onChange={(DisableApiTermination) => set({ DisableApiTermination })}
      />
      <CheckField
        label="Allow hibernation"
        description="This encrypts the root volume, and cannot be turned on later."
        value={!!data.HibernationOptions?.Configured}
        onChange={allowHibernation}
      />
      <TextField
        label="User data"
        description={
          text === undefined
            ? 'The template has binary user data. What you type replaces it.'
            : 'A script or a cloud-config for the first boot. Anyone who can describe the instance can read it.'
        }
        placeholder="#!/bin/sh"
        rows={5}
        value={text ?? ''}
        onChange={(typed) => set({ UserData: toBase64(typed) || undefined })}
      />
    </>
  );
}
