import {
  CreateSecurityGroupCommand,
  DeleteSecurityGroupCommand,
  DescribeSecurityGroupRulesCommand,
  type IpPermission,
  type SecurityGroup,
  type SecurityGroupRule,
} from '@aws-sdk/client-ec2';
import { useParams } from 'wouter';
import { allPages } from '../aws/call';
import { ec2 } from '../aws/ec2';
import { filters, required } from '../ec2/kind';
import { EC2Tags } from '../ec2/tags';
import { action } from '../parts/action';
import { SelectField, TextField } from '../parts/fields';
import { useCall } from '../parts/load';
import { DetailPage } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { InterfaceTable } from './interfaces';
import { groups, linkTo, page, vpcs } from './kinds';
import { RuleEditor } from './rule-editor';
import { difference, peerOf, toDraft, trafficOf } from './rules';
import { examples, portsText, protocolText, toText, traffic } from './traffic';

const createGroup = (vpc = '') =>
  action({
    label: 'Create security group',
    needs: 'ec2:CreateSecurityGroup',
    primary: !vpc,
    initial: { name: '', description: '', vpc },
    fields: (form) => (
      <>
        <TextField label="Name" description="The name cannot be changed later." {...form.bind('name')} />
        <TextField label="Description" placeholder={form.values.name} {...form.bind('description')} />
        {!vpc && (
          <SelectField
            label="VPC"
            preselect
            description="By default, the group is in the default VPC."
            choices={vpcs.choices()}
            {...form.bind('vpc')}
          />
        )}
      </>
    ),
    calls: (values) =>
      ec2(CreateSecurityGroupCommand, {
        GroupName: required(values.name, 'Enter a name.'),
        Description: values.description || values.name,
        VpcId: values.vpc || undefined,
      }),
    done: 'The security group is created. Add inbound rules to allow incoming traffic.',
    next: (out) => groups.url(out.GroupId),
  });

const deleteGroups = (rows: SecurityGroup[]) =>
  groups.deletion(
    'ec2:DeleteSecurityGroup',
    rows,
    (GroupId) => ec2(DeleteSecurityGroupCommand, { GroupId }),
    'A group can be deleted when no network interface uses it and no other group references it.',
  );

/** Says in a few words what rules allow: "SSH, TCP 8080". */
function summary(permissions: IpPermission[] = []) {
  const names = permissions.map((permission) => {
    const matched = traffic(permission.IpProtocol, permission.FromPort, permission.ToPort);
    const { type, ports } = toText(matched);
    const name = type in examples ? `${type.replace('Custom ', '')} ${ports}` : type;
    const { IpRanges, Ipv6Ranges, PrefixListIds } = permission;
    return IpRanges?.length || Ipv6Ranges?.length || PrefixListIds?.length ? name : `${name} (security groups only)`;
  });
  return names.length > 4 ? `${names.slice(0, 3).join(', ')} and ${names.length - 3} more` : names.join(', ');
}

/** Lists the groups of a VPC, or as a page those of all VPCs. */
export function GroupTable({ vpc }: { vpc?: string }) {
  return (
    <ResourceTable
      page={!vpc}
      title="Security groups"
      description="A security group is a firewall for instances. It drops traffic that no rule allows."
      rows={groups.pages(vpc ? { 'vpc-id': vpc } : {})}
      filter={groups.hint}
      id={groups.id}
      href={groups.href}
      columns={{
        Name: groups.name,
        ID: groups.id,
        Inbound: (group) => summary(group.IpPermissions) || 'Nothing',
        Outbound: (group) => summary(group.IpPermissionsEgress) || 'Nothing',
        ...(!vpc && { VPC: (group: SecurityGroup) => vpcs.link(group.VpcId) }),
        Description: (group) => group.Description,
      }}
      actions={(rows) => (vpc ? [createGroup(vpc)] : [deleteGroups(rows), createGroup()])}
    />
  );
}

export const Groups = () => <GroupTable />;

const byPort = (a: SecurityGroupRule, b: SecurityGroupRule) =>
  (a.FromPort ?? -1) - (b.FromPort ?? -1) || peerOf(a).localeCompare(peerOf(b));

function Rules({ group, egress }: { group: SecurityGroup; egress: boolean }) {
  const id = groups.id(group);
  const direction = egress ? 'outbound' : 'inbound';
  const rules = allPages((NextToken) =>
    ec2(DescribeSecurityGroupRulesCommand, { Filters: filters({ 'group-id': id }), NextToken }).map((out) =>
      page(out.SecurityGroupRules, out.NextToken),
    ),
  ).map((all) => all.filter((rule) => !!rule.IsEgress === egress).sort(byPort));
  const stored = useCall(rules).data;
  const edit =
    stored &&
    action({
      label: `Edit ${direction} rules`,
      needs: [
        'ec2:ModifySecurityGroupRules',
        `ec2:AuthorizeSecurityGroup${egress ? 'Egress' : 'Ingress'}`,
        `ec2:RevokeSecurityGroup${egress ? 'Egress' : 'Ingress'}`,
      ],
      wide: 'very',
      initial: { drafts: stored.map(toDraft) },
      fields: (form) => <RuleEditor vpc={group.VpcId ?? ''} egress={egress} {...form.bind('drafts')} />,
      calls: ({ drafts }) => difference(id, egress, stored, drafts),
      done: `The ${direction} rules are saved.`,
    });
  return (
    <ResourceTable
      title={egress ? 'Outbound rules' : 'Inbound rules'}
      description="Rules are stateful. Removing a rule does not close open connections."
      rows={rules}
      id={(rule) => rule.SecurityGroupRuleId ?? ''}
      columns={{
        Type: (rule) => toText(trafficOf(rule)).type,
        Protocol: (rule) => protocolText(trafficOf(rule)),
        Ports: (rule) => portsText(trafficOf(rule)),
        [egress ? 'Destination' : 'Source']: (rule) => linkTo(peerOf(rule)),
        Description: (rule) => rule.Description,
        'Rule ID': (rule) => rule.SecurityGroupRuleId,
      }}
      empty={`There are no rules, so this group allows no ${direction} connection.`}
      actions={() => (edit ? [edit] : [])}
    />
  );
}

export function GroupPage() {
  const { id } = useParams<{ id: string }>();
  return (
    <DetailPage
      title={id}
      call={groups.one(id)}
      properties={(group) => ({ Name: group.GroupName, Description: group.Description, VPC: vpcs.link(group.VpcId) })}
      actions={(group) => [deleteGroups([group])]}
      tabs={(group) => ({
        'Inbound rules': <Rules group={group} egress={false} />,
        'Outbound rules': <Rules group={group} egress />,
        'Used by': <InterfaceTable where={{ 'group-id': id }} />,
        Tags: <EC2Tags id={id} tags={group.Tags} />,
      })}
    />
  );
}
