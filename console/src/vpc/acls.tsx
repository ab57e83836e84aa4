import {
  CreateNetworkAclCommand,
  CreateNetworkAclEntryCommand,
  DeleteNetworkAclCommand,
  DeleteNetworkAclEntryCommand,
  type NetworkAcl,
  type NetworkAclEntry,
  ReplaceNetworkAclEntryCommand,
  type RuleAction,
} from '@aws-sdk/client-ec2';
import StatusIndicator from '@cloudscape-design/components/status-indicator';
import { useParams } from 'wouter';
import { ec2 } from '../aws/ec2';
import { integer, only, required } from '../ec2/kind';
import { EC2Tags, named } from '../ec2/tags';
import { action } from '../parts/action';
import { SelectField, TextField } from '../parts/fields';
import { yesNo } from '../parts/format';
import { DetailPage, Stack } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { acls, subnets, vpcs } from './kinds';
import {
  examples,
  fromText,
  hasPorts,
  isICMP,
  ofType,
  portsText,
  protocolNumber,
  protocolText,
  toText,
  traffic,
  types,
} from './traffic';

/** The last entry of each direction denies everything, and cannot be changed. */
const isLast = (entry: NetworkAclEntry) => (entry.RuleNumber ?? 0) >= 32767;

const trafficOf = ({ Protocol, PortRange, IcmpTypeCode }: NetworkAclEntry) =>
  traffic(Protocol, PortRange?.From ?? IcmpTypeCode?.Type, PortRange?.To ?? IcmpTypeCode?.Code);

const blockOf = (entry: NetworkAclEntry) => entry.CidrBlock ?? entry.Ipv6CidrBlock ?? '';

const createAcl = action({
  label: 'Create network ACL',
  needs: 'ec2:CreateNetworkAcl',
  primary: true,
  initial: { name: '', vpc: '' },
  fields: (form) => (
    <>
      <TextField label="Name" {...form.bind('name')} />
      <SelectField label="VPC" preselect choices={vpcs.choices()} {...form.bind('vpc')} />
    </>
  ),
  calls: ({ name, vpc }) =>
    ec2(CreateNetworkAclCommand, {
      VpcId: required(vpc, 'Choose a VPC.'),
      TagSpecifications: named('network-acl', name),
    }),
  done: 'The network ACL is created. It denies everything until it has rules.',
  next: (out) => acls.url(out.NetworkAcl?.NetworkAclId),
});

const deleteAcls = (rows: NetworkAcl[]) =>
  acls.deletion(
    'ec2:DeleteNetworkAcl',
    rows,
    (NetworkAclId) => ec2(DeleteNetworkAclCommand, { NetworkAclId }),
    'A network ACL can be deleted when it is not the default and has no subnets.',
  );

/** Adds an entry with the values of `entry`, or replaces the entry with its number. */
const putEntry = (NetworkAclId: string, verb: 'Add' | 'Edit', entry: NetworkAclEntry) =>
  action({
    label: `${verb} rule`,
    needs: ['ec2:CreateNetworkAclEntry', 'ec2:ReplaceNetworkAclEntry'],
    disabled: !entry.RuleNumber || isLast(entry),
    initial: {
      ...toText(trafficOf(entry)),
      number: `${entry.RuleNumber}`,
      block: blockOf(entry),
      RuleAction: entry.RuleAction as RuleAction,
    },
    fields: ({ values, set, bind }) => (
      <>
        {verb === 'Add' && (
          <TextField label="Rule number" description="The lowest-numbered matching rule applies." {...bind('number')} />
        )}
        <SelectField label="Type" choices={types} value={values.type} onChange={(type) => set(ofType(type))} />
        {values.type in examples && <TextField label="Ports" placeholder={examples[values.type]} {...bind('ports')} />}
        <TextField
          label={entry.Egress ? 'Destination' : 'Source'}
          description="An IPv4 or IPv6 CIDR block."
          {...bind('block')}
        />
        <SelectField label="Action" choices={['allow', 'deny']} {...bind('RuleAction')} />
      </>
    ),
    calls: ({ number, block, RuleAction, ...text }) => {
      const { protocol, from, to } = fromText(text);
      const input = {
        NetworkAclId,
        Egress: entry.Egress,
        RuleNumber: integer(required(number, 'Enter a rule number.'), 'The rule number'),
        Protocol: protocolNumber(protocol),
        PortRange: hasPorts(protocol) ? { From: from, To: to } : undefined,
        IcmpTypeCode: isICMP(protocol) ? { Type: from, Code: to } : undefined,
        [block.includes(':') ? 'Ipv6CidrBlock' : 'CidrBlock']: required(block, 'Enter a CIDR block.'),
        RuleAction,
      };
      return verb === 'Add' ? ec2(CreateNetworkAclEntryCommand, input) : ec2(ReplaceNetworkAclEntryCommand, input);
    },
    done: (_, { number }) => `The rule ${number} is saved.`,
  });

function Entries({ acl, Egress, readOnly }: { acl: NetworkAcl; Egress: boolean; readOnly?: boolean | undefined }) {
  const NetworkAclId = acls.id(acl);
  const direction = Egress ? 'outbound' : 'inbound';
  const entries = (acl.Entries ?? []).filter((entry) => entry.Egress === Egress);
  const highest = Math.max(0, ...entries.filter((entry) => !isLast(entry)).map((entry) => entry.RuleNumber ?? 0));
  const RuleNumber = Math.min(32766, highest + 100);
  const actions = (rows: NetworkAclEntry[]) => [
    putEntry(NetworkAclId, 'Edit', only(rows) ?? {}),
    action({
      label: 'Delete rule',
      needs: 'ec2:DeleteNetworkAclEntry',
      disabled: rows.length === 0 || rows.some(isLast),
      destroys: rows.map((entry) => `${direction} rule ${entry.RuleNumber} (${entry.RuleAction} ${blockOf(entry)})`),
      calls: () =>
        rows.map(({ RuleNumber }) => ec2(DeleteNetworkAclEntryCommand, { NetworkAclId, Egress, RuleNumber })),
      done: `Deleted: rule ${rows.map((entry) => entry.RuleNumber).join(', ')}.`,
    }),
    putEntry(NetworkAclId, 'Add', { Egress, RuleNumber, CidrBlock: '0.0.0.0/0', RuleAction: 'allow' }),
  ];
  return (
    <ResourceTable
      title={Egress ? 'Outbound rules' : 'Inbound rules'}
      rows={entries.sort((a, b) => (a.RuleNumber ?? 0) - (b.RuleNumber ?? 0))}
      id={(entry) => `${direction} ${entry.RuleNumber}`}
      columns={{
        'Rule number': (entry) => (isLast(entry) ? '*' : entry.RuleNumber),
        Type: (entry) => toText(trafficOf(entry)).type,
        Protocol: (entry) => protocolText(trafficOf(entry)),
        Ports: (entry) => portsText(trafficOf(entry)),
        [Egress ? 'Destination' : 'Source']: blockOf,
        Action: ({ RuleAction }) => (
          <StatusIndicator type={RuleAction === 'allow' ? 'success' : 'error'} wrapText={false}>
            {RuleAction}
          </StatusIndicator>
        ),
      }}
      actions={readOnly ? undefined : actions}
    />
  );
}

export const EntryTables = (props: { acl: NetworkAcl; readOnly?: boolean }) => (
  <Stack>
    <Entries {...props} Egress={false} />
    <Entries {...props} Egress />
  </Stack>
);

export function Acls() {
  return (
    <ResourceTable
      page
      title="Network ACLs"
      description="A network ACL filters what enters or leaves its subnets. Replies need rules of their own."
      rows={acls.all()}
      id={acls.id}
      href={acls.href}
      name={acls.name}
      columns={{
        Default: (acl) => yesNo(acl.IsDefault),
        Subnets: (acl) => acl.Associations?.length ?? 0,
        VPC: (acl) => vpcs.link(acl.VpcId),
      }}
      actions={(rows) => [deleteAcls(rows), createAcl]}
    />
  );
}

export function AclPage() {
  const { id } = useParams<{ id: string }>();
  return (
    <DetailPage
      title={id}
      call={acls.one(id)}
      properties={(acl) => ({ Name: acls.name(acl), VPC: vpcs.link(acl.VpcId), Default: yesNo(acl.IsDefault) })}
      actions={(acl) => [deleteAcls([acl])]}
      tabs={(acl) => ({
        Rules: <EntryTables acl={acl} />,
        Subnets: (
          <ResourceTable
            title="Subnets"
            description="To change the network ACL of a subnet, open the subnet."
            rows={subnets
              .all({ 'vpc-id': acl.VpcId ?? '' })
              .map((all) => all.filter((subnet) => acl.Associations?.some((a) => a.SubnetId === subnet.SubnetId)))}
            id={subnets.id}
            href={subnets.href}
            name={subnets.name}
            columns={{ 'CIDR block': (subnet) => subnet.CidrBlock }}
          />
        ),
        Tags: <EC2Tags id={id} tags={acl.Tags} />,
      })}
    />
  );
}
