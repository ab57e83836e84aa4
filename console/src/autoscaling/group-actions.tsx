import {
  AttachLoadBalancersCommand,
  AttachLoadBalancerTargetGroupsCommand,
  type AutoScalingGroup,
  CreateAutoScalingGroupCommand,
  DeleteAutoScalingGroupCommand,
  DescribeScalingProcessTypesCommand,
  DescribeTerminationPolicyTypesCommand,
  DetachLoadBalancersCommand,
  DetachLoadBalancerTargetGroupsCommand,
  ResumeProcessesCommand,
  SuspendProcessesCommand,
  UpdateAutoScalingGroupCommand,
} from '@aws-sdk/client-auto-scaling';
import { autoscaling } from '../aws/autoscaling';
import { containing, templates, where } from '../ec2/calls';
import { listed, required, unlessEmpty } from '../ec2/kind';
import { classicBalancers, targetGroupChoices } from '../elb/lists';
import { action } from '../parts/action';
import { Columns, numbers } from '../parts/field-groups';
import { CheckField, type Form, MultiselectField, SelectField, TextField } from '../parts/fields';
import { duration, yesNo } from '../parts/format';
import { changes, forMissing } from '../parts/named';
import { subnets } from '../vpc/kinds';
import { configurationNames } from './lists';
import { groupURL } from './urls';

export const groupSizes = numbers({ MinSize: 'Minimum', DesiredCapacity: 'Desired', MaxSize: 'Maximum' });

const templateOf = (g?: AutoScalingGroup) =>
  g?.LaunchTemplate ?? g?.MixedInstancesPolicy?.LaunchTemplate?.LaunchTemplateSpecification;

const launchOf = (g?: AutoScalingGroup) => ({
  source: g?.LaunchConfigurationName ? 'configuration' : 'template',
  configuration: g?.LaunchConfigurationName ?? '',
  template: templateOf(g)?.LaunchTemplateId ?? '',
  version: templateOf(g)?.Version ?? '$Default',
  subnets: listed(g?.VPCZoneIdentifier ?? ''),
});

type Launch = ReturnType<typeof launchOf>;

function readLaunch(v: Launch, old?: AutoScalingGroup) {
  const source =
    v.source === 'template'
      ? { LaunchTemplate: { LaunchTemplateId: required(v.template, 'Choose a launch template.'), Version: v.version } }
      : { LaunchConfigurationName: required(v.configuration, 'Choose a launch configuration.') };
  const keepsZones = old && !old.VPCZoneIdentifier && v.subnets.length === 0;
  const mixed = old?.MixedInstancesPolicy &&
    source.LaunchTemplate && {
      MixedInstancesPolicy: { LaunchTemplate: { LaunchTemplateSpecification: source.LaunchTemplate } },
    };
  return {
    ...(mixed ?? source),
    VPCZoneIdentifier: keepsZones ? undefined : required(v.subnets.join(), 'Choose a subnet.'),
  };
}

const sources = [
  { value: 'template', label: 'A launch template' },
  { value: 'configuration', label: 'A launch configuration' },
];

const templateChoices = (text: string) =>
  templates({ MaxResults: 50, Filters: [where('launch-template-name', containing(text))] }).map(({ items }) =>
    items.map((t) => ({ value: t.LaunchTemplateId ?? '', label: t.LaunchTemplateName })),
  );

const LaunchFields = ({ form: { values, bind } }: { form: Form<Launch> }) => (
  <>
    <Columns>
      <SelectField label="Launch from" choices={sources} {...bind('source')} />
      {values.source === 'template' ? (
        <>
          <SelectField label="Launch template" preselect choices={templateChoices} {...bind('template')} />
          <TextField label="Version" placeholder="$Default, $Latest or a number" {...bind('version')} />
        </>
      ) : (
        <SelectField label="Launch configuration" preselect choices={configurationNames} {...bind('configuration')} />
      )}
    </Columns>
    <MultiselectField
      label="Subnets"
      description="The group spreads its instances over the zones of the subnets."
      choices={subnets.choices()}
      {...bind('subnets')}
    />
  </>
);

const healthTypes = [
  { value: 'EC2', description: 'Instance state and EC2 status checks' },
  { value: 'ELB', description: 'Adds Elastic Load Balancing health checks' },
  { value: 'EBS', description: 'Adds EBS volume status checks' },
  { value: 'EBS,ELB', description: 'All of these' },
];

const grace = numbers({ HealthCheckGracePeriod: 'Grace period (seconds)' });

const HealthFields = ({ form }: { form: Form<{ HealthCheckType: string; HealthCheckGracePeriod: string }> }) => (
  <Columns>
    <SelectField label="Health checks" choices={healthTypes} {...form.bind('HealthCheckType')} />
    {grace.fields(form)}
  </Columns>
);

const BalancersFields = ({ form: { bind } }: { form: Form<{ arns: string[]; classic: string[] }> }) => (
  <>
    <MultiselectField
      label="Target groups"
      choices={targetGroupChoices((g) => g.TargetType === 'instance')}
      {...bind('arns')}
    />
    <MultiselectField
      label="Classic load balancers"
      choices={classicBalancers.map((all) => all.map((b) => b.LoadBalancerName ?? ''))}
      {...bind('classic')}
    />
  </>
);

const permissions = 'You need permission to launch these instances. The group then uses its service-linked role.';

export const createGroup = action({
  label: 'Create group',
  needs: 'autoscaling:CreateAutoScalingGroup',
  primary: true,
  wide: true,
  initial: {
    name: '',
    ...launchOf(),
    ...groupSizes.initial({ MinSize: 1, DesiredCapacity: 1, MaxSize: 2 }),
    HealthCheckType: 'EC2',
    HealthCheckGracePeriod: '300',
    arns: [] as string[],
    classic: [] as string[],
  },
  fields: (form) => (
    <>
      <TextField label="Name" {...form.bind('name')} />
      <LaunchFields form={form} />
      <Columns>{groupSizes.fields(form)}</Columns>
      <BalancersFields form={form} />
      <HealthFields form={form} />
      {permissions}
    </>
  ),
  calls: (v) =>
    autoscaling(CreateAutoScalingGroupCommand, {
      AutoScalingGroupName: required(v.name, 'Enter a name.'),
      ...readLaunch(v),
      ...groupSizes.read(v),
      TargetGroupARNs: unlessEmpty(v.arns),
      LoadBalancerNames: unlessEmpty(v.classic),
      HealthCheckType: v.HealthCheckType,
      ...grace.read(v),
    }),
  done: (_, v) => `The group ${v.name} is created.`,
  next: (_, v) => groupURL(v.name.trim()),
});

export const editCapacity = ({ AutoScalingGroupName, ...g }: AutoScalingGroup) =>
  action({
    label: 'Edit capacity',
    needs: 'autoscaling:UpdateAutoScalingGroup',
    primary: true,
    initial: groupSizes.initial(g),
    fields: (form) => <Columns>{groupSizes.fields(form)}</Columns>,
    calls: (v) => {
      const sizes = groupSizes.read(v);
      // A policy may have changed the desired capacity while the dialog was open.
      if (sizes.DesiredCapacity === g.DesiredCapacity) sizes.DesiredCapacity = undefined;
      return autoscaling(UpdateAutoScalingGroupCommand, { AutoScalingGroupName, ...sizes });
    },
    done: 'The capacity is saved.',
  });

export const editLaunch = (g: AutoScalingGroup) =>
  action({
    label: 'Edit launch settings',
    needs: 'autoscaling:UpdateAutoScalingGroup',
    wide: true,
    initial: launchOf(g),
    fields: (form) => (
      <>
        <LaunchFields form={form} />
        {permissions} To replace the present instances, start an instance refresh afterwards.
      </>
    ),
    calls: (v) =>
      autoscaling(UpdateAutoScalingGroupCommand, { AutoScalingGroupName: g.AutoScalingGroupName, ...readLaunch(v, g) }),
    done: 'The launch settings are saved.',
  });

const delays = numbers({ DefaultCooldown: 'Cooldown (seconds)', DefaultInstanceWarmup: 'Warmup (seconds)' });

export const settingsOf = (g: AutoScalingGroup) => ({
  'Health checks': g.HealthCheckType,
  ...grace.properties(g),
  ...delays.properties(g),
  'Termination policies': g.TerminationPolicies?.join(', '),
  'Instance scale-in protection': yesNo(g.NewInstancesProtectedFromScaleIn),
  'Deletion protection': g.DeletionProtection,
  'Maximum instance lifetime': duration(g.MaxInstanceLifetime || undefined),
  'Instance maintenance policy':
    g.InstanceMaintenancePolicy &&
    `${g.InstanceMaintenancePolicy.MinHealthyPercentage} to ${g.InstanceMaintenancePolicy.MaxHealthyPercentage} %`,
  'Instance types': g.MixedInstancesPolicy?.LaunchTemplate?.Overrides?.map(
    (o) => o.InstanceType ?? 'by requirements',
  ).join(', '),
});

export const editSettings = ({ AutoScalingGroupName, ...g }: AutoScalingGroup) =>
  action({
    label: 'Edit settings',
    needs: 'autoscaling:UpdateAutoScalingGroup',
    initial: {
      HealthCheckType: g.HealthCheckType ?? 'EC2',
      ...grace.initial(g),
      ...delays.initial(g),
      TerminationPolicies: g.TerminationPolicies ?? [],
      NewInstancesProtectedFromScaleIn: !!g.NewInstancesProtectedFromScaleIn,
      DeletionProtection: g.DeletionProtection || 'none',
    },
    fields: (form) => (
      <>
        <HealthFields form={form} />
        <Columns>{delays.fields(form)}</Columns>
        <MultiselectField
          label="Termination policies"
          description="The policies apply in the order in which you choose them."
          choices={autoscaling(DescribeTerminationPolicyTypesCommand, {}).map(
            (out) => out.TerminationPolicyTypes ?? [],
          )}
          {...form.bind('TerminationPolicies')}
        />
        <CheckField label="Protect new instances from scale-in" {...form.bind('NewInstancesProtectedFromScaleIn')} />
        <SelectField
          label="Deletion protection"
          choices={['none', 'prevent-force-deletion', 'prevent-all-deletion']}
          {...form.bind('DeletionProtection')}
        />
      </>
    ),
    calls: (v) =>
      autoscaling(UpdateAutoScalingGroupCommand, {
        AutoScalingGroupName,
        ...v,
        ...grace.read(v),
        ...delays.read({ ...v, DefaultInstanceWarmup: v.DefaultInstanceWarmup || '-1' }), // -1 removes the warmup
        TerminationPolicies: unlessEmpty(v.TerminationPolicies) ?? ['Default'],
      }),
    done: 'The settings are saved.',
  });

export const editBalancers = ({
  AutoScalingGroupName,
  TargetGroupARNs: arns = [],
  LoadBalancerNames: classic = [],
}: AutoScalingGroup) =>
  action({
    label: 'Edit load balancing',
    needs: [
      'autoscaling:AttachLoadBalancerTargetGroups',
      'autoscaling:AttachLoadBalancers',
      'autoscaling:DetachLoadBalancerTargetGroups',
      'autoscaling:DetachLoadBalancers',
    ],
    initial: { arns, classic },
    fields: (form) => <BalancersFields form={form} />,
    calls: (v) =>
      changes(
        forMissing(v.arns, arns, (TargetGroupARNs) =>
          autoscaling(AttachLoadBalancerTargetGroupsCommand, { AutoScalingGroupName, TargetGroupARNs }),
        ),
        forMissing(v.classic, classic, (LoadBalancerNames) =>
          autoscaling(AttachLoadBalancersCommand, { AutoScalingGroupName, LoadBalancerNames }),
        ),
        forMissing(arns, v.arns, (TargetGroupARNs) =>
          autoscaling(DetachLoadBalancerTargetGroupsCommand, { AutoScalingGroupName, TargetGroupARNs }),
        ),
        forMissing(classic, v.classic, (LoadBalancerNames) =>
          autoscaling(DetachLoadBalancersCommand, { AutoScalingGroupName, LoadBalancerNames }),
        ),
      ),
    done: 'The load balancing is saved.',
  });

export const suspendedOf = (g: AutoScalingGroup) => g.SuspendedProcesses?.flatMap((p) => p.ProcessName ?? []) ?? [];

export function editSuspended(g: AutoScalingGroup) {
  const [{ AutoScalingGroupName }, old] = [g, suspendedOf(g)];
  const processes = autoscaling(DescribeScalingProcessTypesCommand, {}).map(({ Processes = [] }) =>
    Processes.flatMap((p) => p.ProcessName ?? []),
  );
  return action({
    label: 'Edit suspended processes',
    needs: ['autoscaling:SuspendProcesses', 'autoscaling:ResumeProcesses'],
    initial: { names: old },
    fields: (form) => <MultiselectField label="Suspended processes" choices={processes} {...form.bind('names')} />,
    calls: ({ names }) =>
      changes(
        forMissing(names, old, (ScalingProcesses) =>
          autoscaling(SuspendProcessesCommand, { AutoScalingGroupName, ScalingProcesses }),
        ),
        forMissing(old, names, (ScalingProcesses) =>
          autoscaling(ResumeProcessesCommand, { AutoScalingGroupName, ScalingProcesses }),
        ),
      ),
    done: 'The suspended processes are saved.',
  });
}

export const deleteGroups = (rows: AutoScalingGroup[]) =>
  action({
    label: 'Delete',
    needs: 'autoscaling:DeleteAutoScalingGroup',
    disabled: rows.length === 0,
    destroys: rows.map(
      (g) =>
        `group ${g.AutoScalingGroupName}${g.Instances?.length ? ` and all its instances (${g.Instances.length})` : ''}`,
    ),
    calls: () =>
      rows.map(({ AutoScalingGroupName, Instances }) =>
        autoscaling(DeleteAutoScalingGroupCommand, {
          AutoScalingGroupName,
          ForceDelete: Instances?.length ? true : undefined,
        }),
      ),
    done: `Being deleted: ${rows.map((g) => g.AutoScalingGroupName).join(', ')}.`,
    next: '/autoscaling/groups',
  });
