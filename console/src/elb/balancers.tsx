import {
  CreateLoadBalancerCommand,
  DeleteLoadBalancerCommand,
  DescribeLoadBalancerAttributesCommand,
  type LoadBalancer,
  type LoadBalancerTypeEnum,
  ModifyLoadBalancerAttributesCommand,
  SetSecurityGroupsCommand,
  SetSubnetsCommand,
} from '@aws-sdk/client-elastic-load-balancing-v2';
import { elbv2 } from '../aws/elbv2';
import { action } from '../parts/action';
import { SelectField } from '../parts/fields';
import { Code, State, time } from '../parts/format';
import { deletion, useName } from '../parts/named';
import { DetailPage } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { groups, subnets, vpcs } from '../vpc/kinds';
import { AttributesPanel, type Labels, valuesOf } from './attributes';
import { BalancerCharts } from './charts';
import { Listeners } from './listeners';
import { balancerNamed, balancers, targetGroups } from './lists';
import {
  BalancerFields,
  ELBTags,
  healthPeriod,
  newBalancer,
  readBalancer,
  SecurityGroupsField,
  SubnetsField,
} from './parts';
import { targetGroupTable } from './target-groups';
import { balancerURL } from './urls';

const types = [
  {
    value: 'application',
    label: 'Application',
    description: 'HTTP and HTTPS, with rules. It needs two zones if the region has them.',
  },
  { value: 'network', label: 'Network', description: 'TCP, TLS and UDP' },
];

const create = action({
  label: 'Create load balancer',
  needs: 'elasticloadbalancing:CreateLoadBalancer',
  primary: true,
  wide: true,
  initial: { ...newBalancer, Type: 'application' as LoadBalancerTypeEnum },
  fields: (form) => (
    <>
      <BalancerFields form={form} />
      <SelectField label="Type" choices={types} {...form.bind('Type')} />
    </>
  ),
  calls: (v) => elbv2(CreateLoadBalancerCommand, { Name: v.name, Type: v.Type, ...readBalancer(v) }),
  done: (_, v) => `The load balancer ${v.name} is created. Now add a listener.`,
  next: (out) => balancerURL(out.LoadBalancers?.[0]?.LoadBalancerArn),
});

const remove = (rows: LoadBalancer[]) =>
  deletion(rows, {
    noun: 'load balancer',
    needs: 'elasticloadbalancing:DeleteLoadBalancer',
    name: (b) => b.LoadBalancerName,
    call: ({ LoadBalancerArn }) => elbv2(DeleteLoadBalancerCommand, { LoadBalancerArn }),
    note: 'The listeners and their rules are deleted too. Target groups are kept.',
    next: '/elb/balancers',
  });

const subnetsOf = (b: LoadBalancer) => b.AvailabilityZones?.flatMap((zone) => zone.SubnetId ?? []) ?? [];

const editSubnets = (b: LoadBalancer) =>
  action({
    label: 'Edit subnets',
    needs: 'elasticloadbalancing:SetSubnets',
    initial: { ids: subnetsOf(b) },
    fields: (form) => <SubnetsField vpc={b.VpcId} {...form.bind('ids')} />,
    calls: ({ ids }) => elbv2(SetSubnetsCommand, { LoadBalancerArn: b.LoadBalancerArn, Subnets: ids }),
    done: 'The subnets are saved.',
  });

const editGroups = ({ LoadBalancerArn, VpcId, SecurityGroups = [] }: LoadBalancer) =>
  action({
    label: 'Edit security groups',
    needs: 'elasticloadbalancing:SetSecurityGroups',
    disabled: SecurityGroups.length === 0, // a network load balancer that was created without groups cannot get any
    initial: { SecurityGroups },
    fields: (form) => <SecurityGroupsField vpc={VpcId} {...form.bind('SecurityGroups')} />,
    calls: (values) => elbv2(SetSecurityGroupsCommand, { LoadBalancerArn, ...values }),
    done: 'The security groups are saved.',
  });

export function Balancers() {
  return (
    <ResourceTable
      page
      title="Load balancers"
      rows={balancers}
      refresh={(rows) => (rows?.some((b) => b.State?.Code !== 'active') ? healthPeriod : 0)}
      id={(b) => b.LoadBalancerName ?? ''}
      href={(b) => balancerURL(b.LoadBalancerArn)}
      columns={{
        Name: (b) => b.LoadBalancerName,
        State: (b) => <State value={b.State?.Code} reason={b.State?.Reason} />,
        Type: (b) => b.Type,
        Scheme: (b) => b.Scheme,
        'DNS name': (b) => b.DNSName,
        VPC: (b) => vpcs.link(b.VpcId),
      }}
      actions={(rows) => [remove(rows), create]}
    />
  );
}

const logLabels: Labels = {
  'access_logs.s3.enabled': ['Access logs'],
  'access_logs.s3.bucket': ['Access log bucket'],
  'access_logs.s3.prefix': ['Access log prefix'],
};

const networkLabels: Labels = { 'load_balancing.cross_zone.enabled': ['Cross-zone load balancing'], ...logLabels };

const applicationLabels: Labels = {
  'idle_timeout.timeout_seconds': ['Idle timeout (seconds)'],
  'routing.http2.enabled': ['HTTP/2'],
  'routing.http.drop_invalid_header_fields.enabled': ['Drop invalid headers'],
  'routing.http.preserve_host_header.enabled': ['Preserve the Host header'],
  'routing.http.xff_client_port.enabled': ['Client port in X-Forwarded-For'],
  'routing.http.xff_header_processing.mode': ['X-Forwarded-For', 'append', 'preserve', 'remove'],
  'client_keep_alive.seconds': ['Client keep-alive (seconds)'],
  ...logLabels,
};

export function BalancerPage() {
  const name = useName();
  return (
    <DetailPage
      title={name}
      call={balancerNamed(name)}
      refresh={healthPeriod}
      properties={(b) => ({
        State: <State value={b.State?.Code} reason={b.State?.Reason} />,
        Type: `${b.Type}, ${b.Scheme}`,
        'DNS name': b.DNSName && <Code name="DNS name" text={b.DNSName} />,
        VPC: vpcs.link(b.VpcId),
        Subnets: subnets.link(...subnetsOf(b)),
        'Security groups': groups.link(...(b.SecurityGroups ?? [])),
        'Availability Zones': b.AvailabilityZones?.map((zone) => zone.ZoneName).join(', '),
        Created: time(b.CreatedTime),
        ARN: <Code name="ARN" text={b.LoadBalancerArn ?? ''} />,
      })}
      actions={(b) => [editSubnets(b), editGroups(b), remove([b])]}
      tabs={(b) => ({
        Listeners: <Listeners balancer={b} />,
        'Target groups': <ResourceTable {...targetGroupTable} rows={targetGroups(b.LoadBalancerArn)} />,
        Monitoring: <BalancerCharts balancer={b.LoadBalancerArn} />,
        Attributes: (
          <AttributesPanel
            needs="elasticloadbalancing:ModifyLoadBalancerAttributes"
            labels={{
              'deletion_protection.enabled': ['Deletion protection'],
              ...(b.Type === 'network' ? networkLabels : applicationLabels),
            }}
            call={elbv2(DescribeLoadBalancerAttributesCommand, { LoadBalancerArn: b.LoadBalancerArn }).map(valuesOf)}
            save={(Attributes) =>
              elbv2(ModifyLoadBalancerAttributesCommand, { LoadBalancerArn: b.LoadBalancerArn, Attributes })
            }
          />
        ),
        Tags: <ELBTags arn={b.LoadBalancerArn} />,
      })}
    />
  );
}
