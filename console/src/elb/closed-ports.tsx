import { AuthorizeSecurityGroupIngressCommand, type IpPermission, type SecurityGroup } from '@aws-sdk/client-ec2';
import Alert from '@cloudscape-design/components/alert';
import { ec2 } from '../aws/ec2';
import { required } from '../ec2/kind';
import { Actions, action } from '../parts/action';
import { SelectField, TextField } from '../parts/fields';
import { useCall } from '../parts/load';
import { groups } from '../vpc/kinds';

const transportsOf = (protocol = '') => ({ UDP: ['udp'], TCP_UDP: ['tcp', 'udp'] })[protocol] ?? ['tcp'];

/** A rule for the members of a group, as the default group has it, admits nobody from the internet. */
function admits(rule: IpPermission, transport: string, port: number, internal: boolean) {
  const { IpProtocol, FromPort = 0, ToPort = 0, IpRanges, Ipv6Ranges, PrefixListIds } = rule;
  const hasClients = internal || [IpRanges, Ipv6Ranges, PrefixListIds].some((sources) => sources?.length);
  return hasClients && (IpProtocol === '-1' || (IpProtocol === transport && FromPort <= port && port <= ToPort));
}

const openPort = (own: SecurityGroup[], transports: string[], port: number, internal: boolean) =>
  action({
    label: `Open port ${port}`,
    needs: 'ec2:AuthorizeSecurityGroupIngress',
    initial: { GroupId: own[0]?.GroupId ?? '', from: internal ? '' : '0.0.0.0/0' },
    fields: ({ bind }) => (
      <>
        <SelectField
          label="Security group"
          description="The port also opens on every instance that has this group."
          choices={own.map(groups.choice)}
          {...bind('GroupId')}
        />
        <TextField label="Allow from" description="A CIDR block. 0.0.0.0/0 is every address." {...bind('from')} />
      </>
    ),
    calls: ({ GroupId, from }) => {
      const IpRanges = [{ CidrIp: required(from, 'Enter the addresses of the clients.') }];
      const IpPermissions = transports.map((IpProtocol) => ({ IpProtocol, FromPort: port, ToPort: port, IpRanges }));
      return ec2(AuthorizeSecurityGroupIngressCommand, { GroupId, IpPermissions });
    },
    done: `Port ${port} is open.`,
  });

interface Props {
  balancer: { Scheme?: string | undefined; SecurityGroups?: string[] | undefined };
  listeners: { Protocol?: string | undefined; Port?: number | undefined }[] | undefined;
}

/** Warns about each listener whose port the load balancer's security groups do not open. */
export function ClosedPorts({ balancer: { Scheme, SecurityGroups }, listeners }: Props) {
  const own = useCall(SecurityGroups?.length ? groups.all({ 'group-id': SecurityGroups }) : undefined).data;
  if (!own) return null;
  const [rules, internal] = [own.flatMap((group) => group.IpPermissions ?? []), Scheme === 'internal'];
  return listeners?.map(({ Protocol, Port = 0 }) => {
    const closed = transportsOf(Protocol).filter((t) => !rules.some((rule) => admits(rule, t, Port, internal)));
    return (
      closed.length > 0 && (
        <Alert
          key={`${Protocol}:${Port}`}
          type="warning"
          header={`The listener ${Protocol}:${Port} is not reachable`}
          action={<Actions actions={[openPort(own, closed, Port, internal)]} />}
        >
          No security group of the load balancer allows inbound traffic on this port.
        </Alert>
      )
    );
  });
}
