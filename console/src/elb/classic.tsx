import {
  AddTagsCommand,
  ApplySecurityGroupsToLoadBalancerCommand,
  AttachLoadBalancerToSubnetsCommand,
  ConfigureHealthCheckCommand,
  CreateLoadBalancerCommand,
  DeleteLoadBalancerCommand,
  DeregisterInstancesFromLoadBalancerCommand,
  DescribeInstanceHealthCommand,
  DescribeLoadBalancerAttributesCommand,
  DescribeLoadBalancersCommand,
  DescribeTagsCommand,
  DetachLoadBalancerFromSubnetsCommand,
  type LoadBalancerDescription,
  ModifyLoadBalancerAttributesCommand,
  RegisterInstancesWithLoadBalancerCommand,
  RemoveTagsCommand,
} from '@aws-sdk/client-elastic-load-balancing';
import { elb } from '../aws/elb';
import { integer } from '../ec2/kind';
import { action } from '../parts/action';
import { Columns, numbers } from '../parts/field-groups';
import { TextField } from '../parts/fields';
import { Code, State, time, Wrapped } from '../parts/format';
import { changes, deletion, forMissing, useName } from '../parts/named';
import { DetailPage, Panel, Properties, Stack } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { TagsPanel, tagCalls, toTags } from '../parts/tags';
import { groups, instances, subnets, vpcs } from '../vpc/kinds';
import { AttributesPanel } from './attributes';
import { ClassicCharts } from './charts';
import { ClassicListeners, ClassicPolicies, ListenerFields, newListener, readListener } from './classic-listeners';
import { ClosedPorts } from './closed-ports';
import { classicBalancers } from './lists';
import {
  BalancerFields,
  healthPeriod,
  InstancesField,
  newBalancer,
  readBalancer,
  SecurityGroupsField,
  SubnetsField,
} from './parts';
import { classicURL } from './urls';

const create = action({
  label: 'Create classic load balancer',
  needs: 'elasticloadbalancing:CreateLoadBalancer',
  primary: true,
  wide: true,
  initial: { ...newBalancer, ...newListener },
  fields: (form) => (
    <>
      <BalancerFields form={form} />
      <ListenerFields form={form} />
    </>
  ),
  calls: (v) =>
    elb(CreateLoadBalancerCommand, { LoadBalancerName: v.name, ...readBalancer(v), Listeners: [readListener(v)] }),
  done: (_, v) => `The load balancer ${v.name} is created.`,
  next: (_, v) => classicURL(v.name),
});

const remove = (rows: LoadBalancerDescription[]) =>
  deletion(rows, {
    noun: 'load balancer',
    needs: 'elasticloadbalancing:DeleteLoadBalancer',
    name: (b) => b.LoadBalancerName,
    call: ({ LoadBalancerName }) => elb(DeleteLoadBalancerCommand, { LoadBalancerName }),
    next: '/elb/classic',
  });

const editSubnets = ({ LoadBalancerName, VPCId, Subnets: old = [] }: LoadBalancerDescription) =>
  action({
    label: 'Edit subnets',
    needs: ['elasticloadbalancing:AttachLoadBalancerToSubnets', 'elasticloadbalancing:DetachLoadBalancerFromSubnets'],
    initial: { ids: old },
    fields: (form) => <SubnetsField vpc={VPCId} {...form.bind('ids')} />,
    calls: ({ ids }) => {
      const attach = forMissing(ids, old, (Subnets) =>
        elb(AttachLoadBalancerToSubnetsCommand, { LoadBalancerName, Subnets }),
      );
      const detach = forMissing(old, ids, (Subnets) =>
        elb(DetachLoadBalancerFromSubnetsCommand, { LoadBalancerName, Subnets }),
      );
      // A load balancer must always have at least one subnet, and at most one per zone.
      return old.some((id) => ids.includes(id)) ? changes(detach, attach) : changes(attach, detach);
    },
    done: 'The subnets are saved.',
  });

const editGroups = ({ LoadBalancerName, VPCId, SecurityGroups = [] }: LoadBalancerDescription) =>
  action({
    label: 'Edit security groups',
    needs: 'elasticloadbalancing:ApplySecurityGroupsToLoadBalancer',
    initial: { SecurityGroups },
    fields: (form) => <SecurityGroupsField vpc={VPCId} {...form.bind('SecurityGroups')} />,
    calls: (values) => elb(ApplySecurityGroupsToLoadBalancerCommand, { LoadBalancerName, ...values }),
    done: 'The security groups are saved.',
  });

export function ClassicBalancers() {
  return (
    <ResourceTable
      page
      title="Classic load balancers"
      rows={classicBalancers}
      id={(b) => b.LoadBalancerName ?? ''}
      href={(b) => classicURL(b.LoadBalancerName)}
      columns={{
        Name: (b) => b.LoadBalancerName,
        Instances: (b) => b.Instances?.length ?? 0,
        Scheme: (b) => b.Scheme,
        'DNS name': (b) => b.DNSName,
        VPC: (b) => vpcs.link(b.VPCId),
      }}
      actions={(rows) => [remove(rows), create]}
    />
  );
}

function Instances({ balancer: { LoadBalancerName, VPCId } }: { balancer: LoadBalancerDescription }) {
  function input(ids: (string | undefined)[]) {
    if (ids.length === 0) throw new Error('Choose an instance.');
    return { LoadBalancerName, Instances: ids.map((InstanceId) => ({ InstanceId })) };
  }
  return (
    <ResourceTable
      title="Instances"
      rows={elb(DescribeInstanceHealthCommand, { LoadBalancerName }).map((out) => out.InstanceStates ?? [])}
      refresh={healthPeriod}
      id={(i) => i.InstanceId ?? ''}
      columns={{
        Instance: (i) => instances.link(i.InstanceId),
        Health: (i) => <State value={i.State} />,
        Reason: (i) => i.Description !== 'N/A' && <Wrapped>{i.Description}</Wrapped>,
      }}
      actions={(rows) => [
        action({
          label: 'Deregister',
          needs: 'elasticloadbalancing:DeregisterInstancesFromLoadBalancer',
          disabled: rows.length === 0,
          calls: () => elb(DeregisterInstancesFromLoadBalancerCommand, input(rows.map((i) => i.InstanceId))),
          done: 'The instances are being deregistered.',
        }),
        action({
          label: 'Register instances',
          needs: 'elasticloadbalancing:RegisterInstancesWithLoadBalancer',
          primary: true,
          initial: { ids: [] as string[] },
          fields: (form) => <InstancesField vpc={VPCId} {...form.bind('ids')} />,
          calls: ({ ids }) => elb(RegisterInstancesWithLoadBalancerCommand, input(ids)),
          done: 'The instances are registered.',
        }),
      ]}
    />
  );
}

const timing = numbers({
  Interval: 'Interval (seconds)',
  Timeout: 'Timeout (seconds)',
  HealthyThreshold: 'Healthy threshold',
  UnhealthyThreshold: 'Unhealthy threshold',
});

function HealthCheck({ balancer: { LoadBalancerName, HealthCheck: old } }: { balancer: LoadBalancerDescription }) {
  const edit = action({
    label: 'Edit health check',
    needs: 'elasticloadbalancing:ConfigureHealthCheck',
    wide: true,
    initial: { Target: old?.Target ?? '', ...timing.initial(old) },
    fields: (form) => (
      <>
        <TextField label="Target" description="For example TCP:80 or HTTP:80/health." {...form.bind('Target')} />
        <Columns>{timing.fields(form)}</Columns>
      </>
    ),
    calls: (v) => elb(ConfigureHealthCheckCommand, { LoadBalancerName, HealthCheck: { ...v, ...timing.read(v) } }),
    done: 'The health check is saved.',
  });
  return (
    <Panel title="Health check" actions={[edit]}>
      <Properties of={{ Target: old?.Target, ...timing.properties(old) }} />
    </Panel>
  );
}

const ClassicAttributes = ({ name: LoadBalancerName }: { name: string }) => (
  <AttributesPanel
    needs="elasticloadbalancing:ModifyLoadBalancerAttributes"
    labels={{
      'crossZone.enabled': ['Cross-zone load balancing'],
      idle: ['Idle timeout (seconds)'],
      'draining.enabled': ['Connection draining'],
      draining: ['Draining timeout (seconds)'],
      'logs.enabled': ['Access logs'],
      bucket: ['Access log bucket'],
      prefix: ['Access log prefix'],
      minutes: ['Access log interval (minutes)', '5', '60'],
    }}
    call={elb(DescribeLoadBalancerAttributesCommand, { LoadBalancerName }).map(({ LoadBalancerAttributes: a }) => ({
      'crossZone.enabled': `${a?.CrossZoneLoadBalancing?.Enabled}`,
      idle: `${a?.ConnectionSettings?.IdleTimeout}`,
      'draining.enabled': `${a?.ConnectionDraining?.Enabled}`,
      draining: `${a?.ConnectionDraining?.Timeout}`,
      'logs.enabled': `${a?.AccessLog?.Enabled}`,
      bucket: a?.AccessLog?.S3BucketName ?? '',
      prefix: a?.AccessLog?.S3BucketPrefix ?? '',
      minutes: `${a?.AccessLog?.EmitInterval ?? 60}`,
    }))}
    save={(_, { idle = '', draining = '', ...v }) =>
      elb(ModifyLoadBalancerAttributesCommand, {
        LoadBalancerName,
        LoadBalancerAttributes: {
          CrossZoneLoadBalancing: { Enabled: v['crossZone.enabled'] === 'true' },
          ConnectionSettings: { IdleTimeout: integer(idle, 'A timeout') },
          ConnectionDraining: { Enabled: v['draining.enabled'] === 'true', Timeout: integer(draining, 'A timeout') },
          AccessLog: {
            Enabled: v['logs.enabled'] === 'true',
            S3BucketName: v.bucket,
            S3BucketPrefix: v.prefix,
            EmitInterval: Number(v.minutes),
          },
        },
      })
    }
  />
);

export function ClassicPage() {
  const name = useName();
  const LoadBalancerNames = [name];
  return (
    <DetailPage
      title={name}
      call={elb(DescribeLoadBalancersCommand, { LoadBalancerNames }).map((out) => out.LoadBalancerDescriptions?.[0])}
      properties={(b) => ({
        Type: `classic, ${b.Scheme}`,
        Created: time(b.CreatedTime),
        'DNS name': b.DNSName && <Code name="DNS name" text={b.DNSName} />,
        VPC: vpcs.link(b.VPCId),
        Subnets: subnets.link(...(b.Subnets ?? [])),
        'Security groups': groups.link(...(b.SecurityGroups ?? [])),
      })}
      actions={(b) => [editSubnets(b), editGroups(b), remove([b])]}
      tabs={(b) => ({
        Instances: <Instances balancer={b} />,
        Listeners: (
          <Stack>
            <ClosedPorts
              balancer={b}
              listeners={b.ListenerDescriptions?.map(({ Listener: l }) => ({ ...l, Port: l?.LoadBalancerPort }))}
            />
            <ClassicListeners balancer={b} />
          </Stack>
        ),
        Policies: <ClassicPolicies name={name} />,
        'Health check': <HealthCheck balancer={b} />,
        Monitoring: <ClassicCharts name={name} />,
        Attributes: <ClassicAttributes name={name} />,
        Tags: (
          <TagsPanel
            needs={['elasticloadbalancing:AddTags', 'elasticloadbalancing:RemoveTags']}
            tags={elb(DescribeTagsCommand, { LoadBalancerNames }).map((out) => toTags(out.TagDescriptions?.[0]?.Tags))}
            save={tagCalls(
              (Tags) => elb(AddTagsCommand, { LoadBalancerNames, Tags }),
              (keys) => elb(RemoveTagsCommand, { LoadBalancerNames, Tags: keys.map((Key) => ({ Key })) }),
            )}
          />
        ),
      })}
    />
  );
}
