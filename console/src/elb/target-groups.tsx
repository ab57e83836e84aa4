import {
  CreateTargetGroupCommand,
  DeleteTargetGroupCommand,
  DeregisterTargetsCommand,
  DescribeTargetGroupAttributesCommand,
  DescribeTargetGroupsCommand,
  DescribeTargetHealthCommand,
  ModifyTargetGroupAttributesCommand,
  ModifyTargetGroupCommand,
  type ProtocolEnum,
  RegisterTargetsCommand,
  type TargetGroup,
  type TargetHealthDescription,
  type TargetTypeEnum,
} from '@aws-sdk/client-elastic-load-balancing-v2';
import { elbv2 } from '../aws/elbv2';
import { listed, required } from '../ec2/kind';
import { action } from '../parts/action';
import { Columns, numbers } from '../parts/field-groups';
import { SelectField, TextField } from '../parts/fields';
import { Code, State, Wrapped } from '../parts/format';
import { deletion, useName } from '../parts/named';
import { DetailPage, Panel, Properties } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { linkTo, vpcs } from '../vpc/kinds';
import { AttributesPanel, type Labels, valuesOf } from './attributes';
import { BalancerCharts } from './charts';
import { targetGroups } from './lists';
import { ELBTags, healthPeriod, InstancesField, isHTTP, port } from './parts';
import { balancerLinks, targetGroupURL } from './urls';

const targetTypes = [
  { value: 'instance', label: 'Instances' },
  { value: 'ip', label: 'IP addresses' },
];

const create = action({
  label: 'Create target group',
  needs: 'elasticloadbalancing:CreateTargetGroup',
  primary: true,
  initial: {
    Name: '',
    vpc: '',
    TargetType: 'instance' as TargetTypeEnum,
    Protocol: 'HTTP' as ProtocolEnum,
    Port: '80',
    ProtocolVersion: 'HTTP1',
    HealthCheckPath: '/',
  },
  fields: (form) => (
    <>
      <TextField label="Name" {...form.bind('Name')} />
      <Columns>
        <SelectField label="VPC" preselect choices={vpcs.choices()} {...form.bind('vpc')} />
        <SelectField label="Target type" choices={targetTypes} {...form.bind('TargetType')} />
      </Columns>
      <Columns>
        <SelectField
          label="Protocol"
          choices={['HTTP', 'HTTPS', 'TCP', 'TLS', 'UDP', 'TCP_UDP']}
          {...form.bind('Protocol')}
        />
        {port.fields(form)}
      </Columns>
      {isHTTP(form.values.Protocol) && (
        <Columns>
          <SelectField label="HTTP version" choices={['HTTP1', 'HTTP2', 'GRPC']} {...form.bind('ProtocolVersion')} />
          <TextField label="Health check path" {...form.bind('HealthCheckPath')} />
        </Columns>
      )}
    </>
  ),
  calls: ({ vpc, ProtocolVersion, HealthCheckPath, ...v }) =>
    elbv2(CreateTargetGroupCommand, {
      ...v,
      ...port.read(v),
      VpcId: required(vpc, 'Choose a VPC.'),
      ...(isHTTP(v.Protocol) && { ProtocolVersion, HealthCheckPath }),
    }),
  done: (_, v) => `The target group ${v.Name} is created.`,
  next: (out) => targetGroupURL(out.TargetGroups?.[0]?.TargetGroupArn),
});

const remove = (rows: TargetGroup[]) =>
  deletion(rows, {
    noun: 'target group',
    needs: 'elasticloadbalancing:DeleteTargetGroup',
    name: (g) => g.TargetGroupName,
    call: ({ TargetGroupArn }) => elbv2(DeleteTargetGroupCommand, { TargetGroupArn }),
    next: '/elb/target-groups',
  });

export const targetGroupTable = {
  title: 'Target groups',
  id: (g: TargetGroup) => g.TargetGroupName ?? '',
  href: (g: TargetGroup) => targetGroupURL(g.TargetGroupArn),
  columns: {
    Name: (g: TargetGroup) => g.TargetGroupName,
    'Protocol and port': (g: TargetGroup) => `${g.Protocol}:${g.Port}`,
    'Target type': (g: TargetGroup) => g.TargetType,
    'Load balancer': (g: TargetGroup) => balancerLinks(g.LoadBalancerArns),
    VPC: (g: TargetGroup) => vpcs.link(g.VpcId),
  },
};

export const TargetGroups = () => (
  <ResourceTable page {...targetGroupTable} rows={targetGroups()} actions={(rows) => [remove(rows), create]} />
);

function Targets({ group: { TargetGroupArn, TargetType, VpcId, Port } }: { group: TargetGroup }) {
  const register = action({
    label: 'Register targets',
    needs: 'elasticloadbalancing:RegisterTargets',
    primary: true,
    initial: { ids: [] as string[], addresses: '', ...port.initial({ Port }) },
    fields: (form) => (
      <>
        {TargetType === 'ip' ? (
          <TextField label="IP addresses" description="Separated by commas or spaces." {...form.bind('addresses')} />
        ) : (
          <InstancesField vpc={VpcId} {...form.bind('ids')} />
        )}
        {port.fields(form)}
      </>
    ),
    calls: (v) => {
      const Targets = [...v.ids, ...listed(v.addresses)].map((Id) => ({ Id, ...port.read(v) }));
      if (Targets.length === 0) throw new Error('Name at least one target.');
      return elbv2(RegisterTargetsCommand, { TargetGroupArn, Targets });
    },
    done: 'The targets are registered.',
  });
  const deregister = (rows: TargetHealthDescription[]) =>
    action({
      label: 'Deregister',
      needs: 'elasticloadbalancing:DeregisterTargets',
      disabled: rows.length === 0,
      fields: () => 'The targets get no new requests. Open requests may continue until the deregistration delay ends.',
      calls: () => elbv2(DeregisterTargetsCommand, { TargetGroupArn, Targets: rows.flatMap((t) => t.Target ?? []) }),
      done: 'The targets are being deregistered.',
    });
  return (
    <ResourceTable
      title="Targets"
      rows={elbv2(DescribeTargetHealthCommand, { TargetGroupArn }).map((out) => out.TargetHealthDescriptions ?? [])}
      refresh={healthPeriod}
      id={(t) => `${t.Target?.Id}:${t.Target?.Port}`}
      columns={{
        Target: (t) => linkTo(t.Target?.Id),
        Port: (t) => t.Target?.Port,
        Health: (t) => <State value={t.TargetHealth?.State} />,
        Reason: ({ TargetHealth: h }) => h?.Reason && <Wrapped>{`${h.Description} (${h.Reason})`}</Wrapped>,
      }}
      actions={(rows) => [deregister(rows), register]}
    />
  );
}

const timing = numbers({
  HealthCheckIntervalSeconds: 'Interval (seconds)',
  HealthCheckTimeoutSeconds: 'Timeout (seconds)',
  HealthyThresholdCount: 'Healthy threshold',
  UnhealthyThresholdCount: 'Unhealthy threshold',
});

function HealthCheck({ group: g }: { group: TargetGroup }) {
  const edit = action({
    label: 'Edit health check',
    needs: 'elasticloadbalancing:ModifyTargetGroup',
    wide: true,
    initial: {
      protocol: g.HealthCheckProtocol ?? 'TCP',
      port: g.HealthCheckPort ?? '',
      path: g.HealthCheckPath ?? '/',
      codes: g.Matcher?.GrpcCode ?? g.Matcher?.HttpCode ?? '200-399',
      ...timing.initial(g),
    },
    fields: (form) => (
      <>
        <Columns>
          <SelectField
            label="Protocol"
            choices={['HTTP', 'HTTPS', ...(isHTTP(g.Protocol) ? [] : ['TCP'])]}
            {...form.bind('protocol')}
          />
          <TextField label="Port" placeholder="traffic-port" {...form.bind('port')} />
          {isHTTP(form.values.protocol) && <TextField label="Path" {...form.bind('path')} />}
          {isHTTP(form.values.protocol) && <TextField label="Success codes" {...form.bind('codes')} />}
        </Columns>
        <Columns>{timing.fields(form)}</Columns>
      </>
    ),
    calls: (v) =>
      elbv2(ModifyTargetGroupCommand, {
        TargetGroupArn: g.TargetGroupArn,
        HealthCheckProtocol: v.protocol,
        HealthCheckPort: v.port || 'traffic-port',
        ...(isHTTP(v.protocol) && {
          HealthCheckPath: v.path,
          Matcher: { [g.Matcher?.GrpcCode ? 'GrpcCode' : 'HttpCode']: v.codes },
        }),
        ...timing.read(v),
      }),
    done: 'The health check is saved.',
  });
  return (
    <Panel title="Health check" actions={[edit]}>
      <Properties
        of={{
          Protocol: g.HealthCheckProtocol,
          Port: g.HealthCheckPort,
          Path: g.HealthCheckPath,
          'Success codes': g.Matcher?.GrpcCode ?? g.Matcher?.HttpCode,
          ...timing.properties(g),
        }}
      />
    </Panel>
  );
}

const httpLabels: Labels = {
  'load_balancing.algorithm.type': ['Algorithm', 'round_robin', 'least_outstanding_requests', 'weighted_random'],
  'load_balancing.algorithm.anomaly_mitigation': ['Anomaly mitigation', 'off', 'on'],
  'slow_start.duration_seconds': ['Slow start (seconds)'],
  'stickiness.enabled': ['Stickiness'],
  'stickiness.type': ['Stickiness type', 'lb_cookie', 'app_cookie'],
  'stickiness.lb_cookie.duration_seconds': ['Load balancer cookie duration (seconds)'],
  'stickiness.app_cookie.cookie_name': ['Application cookie name'],
  'stickiness.app_cookie.duration_seconds': ['Application cookie duration (seconds)'],
};

const udpLabels: Labels = {
  'deregistration_delay.connection_termination.enabled': ['Terminate connections on deregistration'],
  'stickiness.enabled': ['Stickiness by source address'],
};

const tcpLabels: Labels = {
  ...udpLabels,
  'preserve_client_ip.enabled': ['Preserve client IP addresses'],
  'proxy_protocol_v2.enabled': ['Proxy protocol v2'],
};

const GroupAttributes = ({ group: { TargetGroupArn, Protocol } }: { group: TargetGroup }) => (
  <AttributesPanel
    needs="elasticloadbalancing:ModifyTargetGroupAttributes"
    labels={{
      'deregistration_delay.timeout_seconds': ['Deregistration delay (seconds)'],
      ...(isHTTP(Protocol) ? httpLabels : Protocol?.endsWith('UDP') ? udpLabels : tcpLabels),
    }}
    call={elbv2(DescribeTargetGroupAttributesCommand, { TargetGroupArn }).map(valuesOf)}
    save={(Attributes) => elbv2(ModifyTargetGroupAttributesCommand, { TargetGroupArn, Attributes })}
  />
);

export function TargetGroupPage() {
  const name = useName();
  return (
    <DetailPage
      title={name}
      call={elbv2(DescribeTargetGroupsCommand, { Names: [name] }).map((out) => out.TargetGroups?.[0])}
      properties={(g) => ({
        'Protocol and port': `${g.Protocol}:${g.Port}`,
        'HTTP version': g.ProtocolVersion,
        'Target type': g.TargetType,
        'Load balancer': balancerLinks(g.LoadBalancerArns) ?? 'No listener forwards to this group',
        VPC: vpcs.link(g.VpcId),
        ARN: <Code name="ARN" text={g.TargetGroupArn ?? ''} />,
      })}
      actions={(g) => [remove([g])]}
      tabs={(g) => ({
        Targets: <Targets group={g} />,
        'Health check': <HealthCheck group={g} />,
        ...(g.LoadBalancerArns?.[0] && {
          Monitoring: <BalancerCharts balancer={g.LoadBalancerArns[0]} group={g.TargetGroupArn} />,
        }),
        Attributes: <GroupAttributes group={g} />,
        Tags: <ELBTags arn={g.TargetGroupArn} />,
      })}
    />
  );
}
