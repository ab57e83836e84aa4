import { DeleteNetworkInterfaceCommand, type NetworkInterface } from '@aws-sdk/client-ec2';
import { useParams } from 'wouter';
import { ec2 } from '../aws/ec2';
import { only, type Where } from '../ec2/kind';
import { EC2Tags } from '../ec2/tags';
import { State, yesNo } from '../parts/format';
import { DetailPage } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { FlowLogTable } from './flow-logs';
import { attachToInstance, createInterface, detachInterface, editInterface, isPlugging } from './interface-actions';
import { InterfaceAddresses } from './interface-addresses';
import { groups, instances, interfaces, subnets, vpcs } from './kinds';

const deleteInterfaces = (rows: NetworkInterface[]) =>
  interfaces.deletion(
    'ec2:DeleteNetworkInterface',
    rows,
    (NetworkInterfaceId) => ec2(DeleteNetworkInterfaceCommand, { NetworkInterfaceId }),
    'A network interface can be deleted when it is detached.',
  );

const actionsOf = (rows: NetworkInterface[]) => [
  attachToInstance(only(rows)),
  detachInterface(only(rows)),
  editInterface(only(rows)),
  deleteInterfaces(rows),
];

const status = (nic: NetworkInterface) => <State value={isPlugging(nic) ? nic.Attachment?.Status : nic.Status} />;

/** Lists the network interfaces that match, or as a page all of them. */
export function InterfaceTable({ where }: { where?: Where }) {
  return (
    <ResourceTable
      page={!where}
      title="Network interfaces"
      rows={interfaces.pages(where)}
      refresh={(rows) => (rows?.some(isPlugging) ? 1000 : 0)}
      filter={interfaces.hint}
      id={interfaces.id}
      href={interfaces.href}
      name={interfaces.name}
      columns={{
        Status: status,
        Instance: (nic) => instances.link(nic.Attachment?.InstanceId),
        'Private IPv4 address': (nic) => nic.PrivateIpAddress,
        'Public IPv4 address': (nic) => nic.Association?.PublicIp,
        Subnet: (nic) => subnets.link(nic.SubnetId),
      }}
      actions={where ? undefined : (rows) => [...actionsOf(rows), createInterface]}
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
      refresh={(nic) => (nic && isPlugging(nic) ? 1000 : 0)}
      properties={(nic) => ({
        Name: interfaces.name(nic),
        Status: status(nic),
        Instance: instances.link(nic.Attachment?.InstanceId),
        'Private IPv4 addresses': nic.PrivateIpAddresses?.map((address) => address.PrivateIpAddress).join(', '),
        'Public IPv4 address': nic.Association?.PublicIp,
        'MAC address': nic.MacAddress,
        VPC: vpcs.link(nic.VpcId),
        Subnet: subnets.link(nic.SubnetId),
        'Security groups': groups.link(...(nic.Groups ?? []).map((group) => group.GroupId)),
        'Source/destination check': yesNo(nic.SourceDestCheck),
        Description: nic.Description,
      })}
      actions={(nic) => actionsOf([nic])}
      tabs={(nic) => ({
        Addresses: <InterfaceAddresses nic={nic} />,
        'Flow logs': <FlowLogTable of={{ type: 'NetworkInterface', id }} />,
        Tags: <EC2Tags id={id} tags={nic.Tags} />,
      })}
    />
  );
}
