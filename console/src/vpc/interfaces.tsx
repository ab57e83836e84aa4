import { DeleteNetworkInterfaceCommand, type NetworkInterface } from '@aws-sdk/client-ec2';
import { useParams } from 'wouter';
import { ec2 } from '../aws/ec2';
import type { Where } from '../ec2/kind';
import { EC2Tags } from '../ec2/tags';
import { State, yesNo } from '../parts/format';
import { DetailPage } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { groups, instances, interfaces, subnets, vpcs } from './kinds';

const deleteInterfaces = (rows: NetworkInterface[]) =>
  interfaces.deletion(
    rows,
    (NetworkInterfaceId) => ec2(DeleteNetworkInterfaceCommand, { NetworkInterfaceId }),
    'A network interface can be deleted when no instance has it.',
  );

/** Lists the network interfaces that match, or as a page all of them. */
export function InterfaceTable({ where }: { where?: Where }) {
  return (
    <ResourceTable
      page={!where}
      title="Network interfaces"
      rows={interfaces.pages(where)}
      filter={interfaces.hint}
      id={interfaces.id}
      href={interfaces.href}
      columns={{
        ID: interfaces.id,
        Name: interfaces.name,
        Status: (nic) => <State value={nic.Status} />,
        Instance: (nic) => instances.link(nic.Attachment?.InstanceId),
        'Private address': (nic) => nic.PrivateIpAddress,
        'Public address': (nic) => nic.Association?.PublicIp,
        Subnet: (nic) => subnets.link(nic.SubnetId),
      }}
      actions={where ? undefined : (rows) => [deleteInterfaces(rows)]}
    />
  );
}

export const Interfaces = () => <InterfaceTable />;

export function InterfacePage() {
  const { id } = useParams<{ id: string }>();
  return (
    <DetailPage
      title={id}
      call={interfaces.one(id)}
      properties={(nic) => ({
        Name: interfaces.name(nic),
        Status: <State value={nic.Status} />,
        Instance: instances.link(nic.Attachment?.InstanceId),
        'Private addresses': nic.PrivateIpAddresses?.map((address) => address.PrivateIpAddress).join(', '),
        'Public address': nic.Association?.PublicIp,
        'MAC address': nic.MacAddress,
        VPC: vpcs.link(nic.VpcId),
        Subnet: subnets.link(nic.SubnetId),
        'Security groups': groups.link(...(nic.Groups ?? []).map((group) => group.GroupId)),
        'Source/destination check': yesNo(nic.SourceDestCheck),
        Description: nic.Description,
      })}
      actions={(nic) => [deleteInterfaces([nic])]}
      tabs={(nic) => ({ Tags: <EC2Tags id={id} tags={nic.Tags} /> })}
    />
  );
}
