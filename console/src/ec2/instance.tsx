import {
  DescribeInstanceStatusCommand,
  DescribeVolumesCommand,
  type Instance,
  type IpPermission,
} from '@aws-sdk/client-ec2';
import Link from '@cloudscape-design/components/link';
import { useParams } from 'wouter';
import { groupURL } from '../autoscaling/urls';
import { ec2 } from '../aws/ec2';
import { images } from '../ebs/kinds';
import { State, time, yesNo } from '../parts/format';
import { Load } from '../parts/load';
import { DetailPage, Panel, Properties, Stack } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { attachInterface, detachInterface, isPlugging } from '../vpc/interface-actions';
import { subnets, vpcs } from '../vpc/kinds';
import { instances, securityGroups, where } from './calls';
import { profileName } from './choices';
import { Connect } from './connect';
import { spotRequests } from './fleet-kinds';
import { changeGroups, groupIds, instanceActions, statePeriod } from './instance-actions';
import { only } from './kind';
import { InstanceMonitoring } from './monitoring';
import { Screenshot, SystemLog } from './output';
import { SerialConsole } from './serial-console';
import { EC2Tags, nameOf } from './tags';

function groupProperty(instance: Instance) {
  const name = instance.Tags?.find((tag) => tag.Key === 'aws:autoscaling:groupName')?.Value;
  return name ? { 'Auto Scaling group': <Link href={groupURL(name)}>{name}</Link> } : undefined;
}

function Storage({ instance: i }: { instance: Instance }) {
  const mappings = new Map(i.BlockDeviceMappings?.map((mapping) => [mapping.Ebs?.VolumeId ?? '', mapping]));
  const volumes = ec2(DescribeVolumesCommand, { VolumeIds: [...mappings.keys()] }).map(({ Volumes = [] }) =>
    Volumes.map((volume) => ({ ...volume, ...mappings.get(volume.VolumeId ?? '') })),
  );
  return (
    <ResourceTable
      title="Volumes"
      rows={mappings.size > 0 ? volumes : []}
      id={(v) => v.VolumeId ?? ''}
      href={(v) => `/ec2/volumes/${v.VolumeId}`}
      name={nameOf}
      columns={{
        Device: (v) => (v.DeviceName === i.RootDeviceName ? `${v.DeviceName} (root)` : v.DeviceName),
        Size: (v) => `${v.Size} GiB`,
        Type: (v) => v.VolumeType,
        State: (v) => <State value={v.Ebs?.Status} />,
        Encrypted: (v) => yesNo(v.Encrypted),
        'Delete on termination': (v) => yesNo(v.Ebs?.DeleteOnTermination),
      }}
    />
  );
}

function ports({ IpProtocol, FromPort, ToPort }: IpPermission) {
  if (IpProtocol !== 'tcp' && IpProtocol !== 'udp') return IpProtocol === '-1' ? 'All traffic' : IpProtocol;
  return `${IpProtocol} ${FromPort}${FromPort === ToPort ? '' : `–${ToPort}`}`;
}

function Network({ instance: i }: { instance: Instance }) {
  if (groupIds(i).length === 0) return <Panel title="Network">The instance has no network interface.</Panel>;
  const inbound = (rule: IpPermission) => {
    const sources = [
      rule.IpRanges?.map((r) => r.CidrIp),
      rule.Ipv6Ranges?.map((r) => r.CidrIpv6),
      rule.PrefixListIds?.map((list) => list.PrefixListId),
      rule.UserIdGroupPairs?.map((pair) => pair.GroupId),
    ];
    return `${ports(rule)} from ${sources.flat().filter(Boolean).join(', ')}`;
  };
  return (
    <Stack>
      <Panel title="Network">
        <Properties
          of={{
            VPC: vpcs.link(i.VpcId),
            Subnet: subnets.link(i.SubnetId),
            'Source/destination check': yesNo(i.SourceDestCheck),
            'Private DNS name': i.PrivateDnsName,
            'Public DNS name': i.PublicDnsName,
          }}
        />
      </Panel>
      <ResourceTable
        title="Security groups"
        rows={securityGroups(where('group-id', ...groupIds(i)))}
        id={(group) => group.GroupId ?? ''}
        href={(group) => `/ec2/security-groups/${group.GroupId}`}
        columns={{
          Name: (group) => group.GroupName,
          ID: (group) => group.GroupId,
          'Inbound rules': (group) => <pre className="text">{group.IpPermissions?.map(inbound).join('\n') || '–'}</pre>,
        }}
        actions={() => [changeGroups(i)]}
      />
      <ResourceTable
        title="Network interfaces"
        rows={i.NetworkInterfaces ?? []}
        id={(n) => n.NetworkInterfaceId ?? ''}
        href={(n) => `/ec2/network-interfaces/${n.NetworkInterfaceId}`}
        actions={(rows) => [detachInterface(only(rows)), attachInterface(i)]}
        columns={{
          ID: (n) => n.NetworkInterfaceId,
          Index: (n) => n.Attachment?.DeviceIndex,
          Status: (n) => <State value={n.Attachment?.Status} />,
          'Private IPv4 addresses': (n) => n.PrivateIpAddresses?.map((a) => a.PrivateIpAddress).join(', '),
          'Public IPv4 address': (n) => n.Association?.PublicIp,
          'IPv6 addresses': (n) => n.Ipv6Addresses?.map((a) => a.Ipv6Address).join(', '),
          'MAC address': (n) => n.MacAddress,
          Subnet: (n) => subnets.link(n.SubnetId),
        }}
      />
    </Stack>
  );
}

function StatusChecks({ id }: { id: string }) {
  const call = ec2(DescribeInstanceStatusCommand, { InstanceIds: [id], IncludeAllInstances: true });
  return (
    <Load call={call.map((out) => out.InstanceStatuses?.[0] ?? {})} refresh={5000}>
      {(status) => (
        <Stack>
          <Panel title="Status checks" description="The checks apply while the instance runs.">
            <Properties
              of={{
                'System status check': <State value={status.SystemStatus?.Status} />,
                'Instance status check': <State value={status.InstanceStatus?.Status} />,
                'Attached EBS status check': <State value={status.AttachedEbsStatus?.Status} />,
              }}
            />
          </Panel>
          <ResourceTable
            title="Scheduled events"
            rows={status.Events ?? []}
            id={(event) => event.InstanceEventId ?? ''}
            columns={{ Event: (e) => e.Code, Description: (e) => e.Description, From: (e) => time(e.NotBefore) }}
          />
        </Stack>
      )}
    </Load>
  );
}

export function InstancePage() {
  const { id } = useParams<{ id: string }>();
  return (
    <DetailPage
      title={id}
      call={instances({ InstanceIds: [id] }).map(({ items }) => items[0])}
      refresh={(i) => (i?.NetworkInterfaces?.some(isPlugging) ? 1000 : statePeriod(i && [i]))}
      properties={(i) => ({
        Name: nameOf(i),
        State: <State value={i.State?.Name} reason={i.StateReason?.Message} />,
        'Type and zone': `${i.InstanceType} in ${i.Placement?.AvailabilityZone}`,
        'Public IPv4 address': i.PublicIpAddress,
        'Private IPv4 address': i.PrivateIpAddress,
        Image: images.link(i.ImageId),
        'Key pair': i.KeyName,
        'IAM instance profile': profileName(i.IamInstanceProfile),
        Launched: time(i.LaunchTime),
        ...(i.SpotInstanceRequestId && { 'Spot request': spotRequests.link(i.SpotInstanceRequestId) }),
        ...groupProperty(i),
      })}
      actions={(i) => instanceActions([i])}
      tabs={(i) => ({
        Connect: <Connect instance={i} />,
        'Serial console': <SerialConsole instance={i} />,
        Screenshot: <Screenshot instance={i} />,
        'System log': <SystemLog id={id} />,
        Storage: <Storage instance={i} />,
        Network: <Network instance={i} />,
        'Status checks': <StatusChecks id={id} />,
        Monitoring: <InstanceMonitoring instance={i} />,
        Tags: <EC2Tags id={id} tags={i.Tags} />,
      })}
    />
  );
}
