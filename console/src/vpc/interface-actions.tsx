import {
  AttachNetworkInterfaceCommand,
  CreateNetworkInterfaceCommand,
  DetachNetworkInterfaceCommand,
  type Instance,
  ModifyNetworkInterfaceAttributeCommand,
  type NetworkInterface,
} from '@aws-sdk/client-ec2';
import { ec2 } from '../aws/ec2';
import { GroupsField } from '../ec2/choices';
import { integer, required, unlessEmpty } from '../ec2/kind';
import { named } from '../ec2/tags';
import { action } from '../parts/action';
import { type Binding, CheckField, SelectField, TextField } from '../parts/fields';
import { useCall } from '../parts/load';
import { instances, interfaces, subnets } from './kinds';

/** What the descriptions of an interface by itself and within an instance have in common. */
type Attached = Pick<NetworkInterface, 'NetworkInterfaceId' | 'Attachment'>;

/** Reports whether a host has yet to attach or detach an interface. */
export const isPlugging = (nic: Attached) => !!nic.Attachment?.Status?.endsWith('ing');

function GroupsOfSubnet({ subnet, ...binding }: Binding<string[]> & { subnet: string }) {
  const vpc = useCall(subnets.one(subnet)).data?.VpcId;
  return vpc && <GroupsField vpc={vpc} description="If empty, the default security group applies." {...binding} />;
}

export const createInterface = action({
  label: 'Create network interface',
  needs: 'ec2:CreateNetworkInterface',
  primary: true,
  initial: { name: '', subnet: '', address: '', groups: [] as string[] },
  fields: ({ values, set, bind }) => (
    <>
      <TextField label="Name" {...bind('name')} />
      <SelectField
        label="Subnet"
        choices={subnets.choices()}
        value={values.subnet}
        onChange={(subnet) => set({ subnet, groups: [] })}
      />
      <TextField label="Private IPv4 address" placeholder="Any free address" {...bind('address')} />
      {values.subnet && <GroupsOfSubnet subnet={values.subnet} {...bind('groups')} />}
    </>
  ),
  calls: ({ name, subnet, address, groups }) =>
    ec2(CreateNetworkInterfaceCommand, {
      SubnetId: required(subnet, 'Choose a subnet.'),
      PrivateIpAddress: address.trim() || undefined,
      Groups: unlessEmpty(groups),
      TagSpecifications: named('network-interface', name),
    }),
  done: 'The network interface is created.',
  next: (out) => interfaces.url(out.NetworkInterface?.NetworkInterfaceId),
});

/** Attaches an interface to an instance in the same zone. The dialog asks for whichever is not given. */
const attach = ({ nic = '', instance = '', zone = '', index = 1 }) =>
  action({
    label: instance ? 'Attach network interface' : 'Attach',
    needs: 'ec2:AttachNetworkInterface',
    disabled: !nic && !instance,
    initial: { nic, instance, index: `${index}` },
    fields: (form) => (
      <>
        {instance ? (
          <SelectField
            label="Network interface"
            choices={interfaces.choices({ 'availability-zone': zone, status: 'available' })}
            {...form.bind('nic')}
          />
        ) : (
          <SelectField
            label="Instance"
            choices={instances.choices({ 'availability-zone': zone, 'instance-state-name': ['running', 'stopped'] })}
            {...form.bind('instance')}
          />
        )}
        <TextField
          label="Device index"
          description="A number that no other interface of the instance has."
          {...form.bind('index')}
        />
      </>
    ),
    calls: (values) =>
      ec2(AttachNetworkInterfaceCommand, {
        NetworkInterfaceId: required(values.nic, `Choose a network interface in ${zone}.`),
        InstanceId: required(values.instance, `Choose an instance in ${zone}.`),
        DeviceIndex: integer(required(values.index, 'Enter a device index.'), 'The device index'),
      }),
    done: 'The interface is being attached. The guest has to configure the new device.',
  });

export const attachToInstance = (nic: NetworkInterface = {}) =>
  attach({ nic: nic.Status === 'available' ? nic.NetworkInterfaceId : '', zone: nic.AvailabilityZone });

export function attachInterface({ InstanceId, Placement, NetworkInterfaces = [] }: Instance) {
  const used = NetworkInterfaces.map((nic) => nic.Attachment?.DeviceIndex ?? 0);
  const index = Math.min(...used.map((i) => i + 1).filter((i) => !used.includes(i)));
  return attach({ instance: InstanceId, zone: Placement?.AvailabilityZone, index });
}

export const detachInterface = ({ NetworkInterfaceId, Attachment }: Attached = {}) =>
  action({
    label: 'Detach',
    needs: 'ec2:DetachNetworkInterface',
    disabled: !Attachment?.DeviceIndex, // the primary interface has the index 0
    initial: { force: false },
    fields: (form) => (
      <>
        The connections of {NetworkInterfaceId} are dropped.
        <CheckField
          label="Force"
          description="Do not wait for the guest to release the device."
          {...form.bind('force')}
        />
      </>
    ),
    calls: ({ force }) =>
      ec2(DetachNetworkInterfaceCommand, { AttachmentId: Attachment?.AttachmentId, Force: force || undefined }),
    done: 'The interface is being detached.',
  });

export function editInterface({ NetworkInterfaceId, ...nic }: NetworkInterface = {}) {
  const old = { groups: nic.Groups?.map((group) => group.GroupId ?? '') ?? [], check: !!nic.SourceDestCheck };
  return action({
    label: 'Edit settings',
    needs: 'ec2:ModifyNetworkInterfaceAttribute',
    disabled: !NetworkInterfaceId || nic.RequesterManaged,
    initial: old,
    fields: (form) => (
      <>
        <GroupsField vpc={nic.VpcId} {...form.bind('groups')} />
        <CheckField
          label="Source/destination check"
          description="Turn the check off for a router or a NAT instance."
          {...form.bind('check')}
        />
      </>
    ),
    calls: ({ groups, check }) => {
      if (groups.length === 0) throw new Error('Choose a security group.');
      const changes = [
        ...(`${groups}` === `${old.groups}` ? [] : [{ Groups: groups }]),
        ...(check === old.check ? [] : [{ SourceDestCheck: { Value: check } }]),
      ];
      if (changes.length === 0) throw new Error('Nothing has changed yet.');
      return changes.map((change) => ec2(ModifyNetworkInterfaceAttributeCommand, { NetworkInterfaceId, ...change }));
    },
    done: 'The settings are saved.',
  });
}
