import {
  type AutoScalingGroup,
  DeletePolicyCommand,
  DescribePoliciesCommand,
  ExecutePolicyCommand,
  type MetricType,
  PutScalingPolicyCommand,
  type ScalingPolicy,
} from '@aws-sdk/client-auto-scaling';
import { autoscaling } from '../aws/autoscaling';
import { putAlarm } from '../cloudwatch/alarm-form';
import { alarmURL } from '../cloudwatch/urls';
import { required } from '../ec2/kind';
import { targetGroups } from '../elb/lists';
import { dimensionOf, nameIn } from '../elb/urls';
import { action } from '../parts/action';
import { Columns, numbers, RowsField } from '../parts/field-groups';
import { CheckField, type Form, SelectField, TextField } from '../parts/fields';
import { Copy, State, Wrapped } from '../parts/format';
import { deletion, forOne, links, unlessExists } from '../parts/named';
import { ResourceTable } from '../parts/table';

const policiesOf = ({ AutoScalingGroupName }: AutoScalingGroup) =>
  autoscaling(DescribePoliciesCommand, { AutoScalingGroupName }).map((out) => out.ScalingPolicies ?? []);

const types = [
  {
    value: 'TargetTrackingScaling',
    label: 'Target tracking',
    description: 'Keeps a metric near a value, with its own alarms',
  },
  {
    value: 'StepScaling',
    label: 'Step',
    description: 'Scales by how far a metric is from the threshold of your alarm',
  },
  {
    value: 'SimpleScaling',
    label: 'Simple',
    description: 'Makes one change when your alarm is raised, and then waits',
  },
];

const metrics = [
  { value: 'ASGAverageCPUUtilization', label: 'CPU utilization in percent' },
  { value: 'ASGAverageNetworkIn', label: 'Average network in (bytes)' },
  { value: 'ASGAverageNetworkOut', label: 'Average network out (bytes)' },
  { value: 'ALBRequestCountPerTarget', label: 'Requests per target' },
];

const adjustmentTypes = [
  { value: 'ChangeInCapacity', label: 'Change the capacity by a number' },
  { value: 'PercentChangeInCapacity', label: 'Change the capacity by a percentage' },
  { value: 'ExactCapacity', label: 'Set the capacity' },
];

const target = numbers({ TargetValue: 'Target value' });
const warmup = numbers({ EstimatedInstanceWarmup: 'Warmup (seconds, optional)' });
const simple = numbers({ ScalingAdjustment: 'Adjustment', Cooldown: 'Cooldown (seconds, optional)' });
const step = numbers({
  MetricIntervalLowerBound: 'Metric interval lower bound',
  MetricIntervalUpperBound: 'Metric interval upper bound',
  ScalingAdjustment: 'Adjustment',
});

function formOf(old: ScalingPolicy = {}) {
  const tracking = old.TargetTrackingConfiguration;
  return {
    name: old.PolicyName ?? '',
    PolicyType: old.PolicyType ?? 'TargetTrackingScaling',
    Enabled: old.Enabled ?? true,
    custom: tracking?.CustomizedMetricSpecification,
    metric: tracking?.PredefinedMetricSpecification?.PredefinedMetricType ?? ('ASGAverageCPUUtilization' as MetricType),
    resource: tracking?.PredefinedMetricSpecification?.ResourceLabel ?? '',
    DisableScaleIn: !!tracking?.DisableScaleIn,
    AdjustmentType: old.AdjustmentType ?? 'ChangeInCapacity',
    steps: (old.StepAdjustments ?? [{ MetricIntervalLowerBound: 0, ScalingAdjustment: 1 }]).map(step.initial),
    ...target.initial(tracking ?? { TargetValue: 50 }),
    ...warmup.initial(old),
    ...simple.initial({ ScalingAdjustment: 1, ...old }),
  };
}

type Values = ReturnType<typeof formOf>;

/** Returns the parameters of the policy's type. The call replaces a policy, so they include what the form lacks. */
function readPolicy(v: Values, { MinAdjustmentMagnitude, MetricAggregationType }: ScalingPolicy = {}) {
  const { AdjustmentType, DisableScaleIn } = v;
  const adjustment = {
    AdjustmentType,
    ...(AdjustmentType === 'PercentChangeInCapacity' && { MinAdjustmentMagnitude }),
  };
  if (v.PolicyType === 'SimpleScaling') return { ...adjustment, ...simple.read(v) };
  if (v.PolicyType === 'StepScaling')
    return { ...adjustment, MetricAggregationType, StepAdjustments: v.steps.map(step.read), ...warmup.read(v) };
  const ResourceLabel =
    v.metric === 'ALBRequestCountPerTarget' ? required(v.resource, 'Choose a target group.') : undefined;
  const metric = v.custom
    ? { CustomizedMetricSpecification: v.custom }
    : { PredefinedMetricSpecification: { PredefinedMetricType: v.metric, ResourceLabel } };
  return { TargetTrackingConfiguration: { ...metric, ...target.read(v), DisableScaleIn }, ...warmup.read(v) };
}

const resourceLabels = (group: AutoScalingGroup) =>
  targetGroups().map((all) =>
    all.flatMap(({ TargetGroupArn: arn = '', LoadBalancerArns: [balancer] = [] }) => {
      const value = `${dimensionOf(balancer)}/${dimensionOf(arn)}`;
      return value.startsWith('app/') && group.TargetGroupARNs?.includes(arn) ? { value, label: nameIn(arn) } : [];
    }),
  );

function PolicyFields({ form, group }: { form: Form<Values>; group: AutoScalingGroup }) {
  const { values, bind } = form;
  if (values.PolicyType === 'TargetTrackingScaling') {
    return (
      <>
        <Columns>
          {!values.custom && <SelectField label="Metric" choices={metrics} {...bind('metric')} />}
          {target.fields(form)}
          {warmup.fields(form)}
        </Columns>
        {values.metric === 'ALBRequestCountPerTarget' && (
          <SelectField label="Target group" preselect choices={resourceLabels(group)} {...bind('resource')} />
        )}
        <CheckField label="Disable scale-in" {...bind('DisableScaleIn')} />
      </>
    );
  }
  return (
    <>
      <SelectField
        label="Adjustment type"
        description="A negative change removes instances."
        choices={adjustmentTypes}
        {...bind('AdjustmentType')}
      />
      {values.PolicyType === 'StepScaling' && (
        <RowsField noun="step" blank={step.initial()} {...bind('steps')}>
          {step.fields}
        </RowsField>
      )}
      <Columns>{values.PolicyType === 'StepScaling' ? warmup.fields(form) : simple.fields(form)}</Columns>
    </>
  );
}

const put = (group: AutoScalingGroup, old?: ScalingPolicy) =>
  action({
    label: old ? 'Edit policy' : 'Create policy',
    needs: 'autoscaling:PutScalingPolicy',
    primary: true,
    wide: true,
    initial: formOf(old),
    fields: (form) => (
      <>
        {!old && (
          <Columns>
            <TextField label="Name" {...form.bind('name')} />
            <SelectField label="Type" choices={types} {...form.bind('PolicyType')} />
          </Columns>
        )}
        <PolicyFields form={form} group={group} />
        <CheckField label="Enabled" {...form.bind('Enabled')} />
      </>
    ),
    calls: (v) => {
      required(v.name, 'Enter a name.');
      const call = autoscaling(PutScalingPolicyCommand, {
        AutoScalingGroupName: group.AutoScalingGroupName,
        PolicyName: v.name,
        PolicyType: v.PolicyType,
        Enabled: v.Enabled,
        ...readPolicy(v, old),
      });
      const exists = policiesOf(group).map((all) => all.some((p) => p.PolicyName === v.name));
      return old ? call : unlessExists(`The policy ${v.name}`, exists, call);
    },
    done: (_, v) => `The policy ${v.name} is saved.`,
  });

function effect(p: ScalingPolicy) {
  const change = (n = 0) =>
    p.AdjustmentType === 'ExactCapacity'
      ? `Set to ${n}`
      : `${n < 0 ? 'Remove' : 'Add'} ${Math.abs(n)}${p.AdjustmentType === 'ChangeInCapacity' ? '' : '%'}`;
  if (p.PredictiveScalingConfiguration) return `Predictive: ${p.PredictiveScalingConfiguration.Mode}`;
  if (p.PolicyType === 'SimpleScaling') return change(p.ScalingAdjustment);
  if (p.PolicyType === 'StepScaling') {
    return p.StepAdjustments?.map(
      (s) =>
        `${change(s.ScalingAdjustment)} at ${s.MetricIntervalLowerBound ?? '-∞'} to ${s.MetricIntervalUpperBound ?? '∞'} from the threshold`,
    ).join('\n');
  }
  const { custom, metric, TargetValue } = formOf(p);
  return `${custom ? (custom.MetricName ?? 'An expression') : metrics.find((m) => m.value === metric)?.label}: keep at ${TargetValue}`;
}

const createAlarm = ({ AutoScalingGroupName, PolicyARN = '' }: ScalingPolicy) =>
  putAlarm({
    Namespace: 'AWS/EC2',
    MetricName: 'CPUUtilization',
    Dimensions: [{ Name: 'AutoScalingGroupName', Value: AutoScalingGroupName }],
    AlarmActions: [PolicyARN],
  });

const execute = ({ AutoScalingGroupName, PolicyName, PolicyType }: ScalingPolicy) =>
  action({
    label: 'Execute',
    needs: 'autoscaling:ExecutePolicy',
    disabled: PolicyType !== 'SimpleScaling',
    calls: () => autoscaling(ExecutePolicyCommand, { AutoScalingGroupName, PolicyName }),
    done: `The policy ${PolicyName} is executed.`,
  });

export const Policies = ({ group }: { group: AutoScalingGroup }) => (
  <ResourceTable
    title="Scaling policies"
    description="A step or simple policy needs an alarm that has the policy's ARN as its action."
    rows={policiesOf(group)}
    id={(p) => p.PolicyName ?? ''}
    columns={{
      Name: (p) => p.PolicyName,
      State: (p) => <State value={p.Enabled ? 'enabled' : 'disabled'} />,
      Effect: (p) => <Wrapped>{effect(p)}</Wrapped>,
      Alarms: (p) =>
        links(
          p.Alarms?.map((a) => a.AlarmName),
          alarmURL,
          (name) => name.match(/^TargetTracking-.*-(AlarmHigh|AlarmLow)-/)?.[1] ?? name,
        ),
      ARN: (p) => <Copy name={`the ARN of ${p.PolicyName}`} text={p.PolicyARN ?? ''} />,
    }}
    actions={(rows) => [
      forOne('Edit policy', 'autoscaling:PutScalingPolicy', rows, (p) => ({
        ...put(group, p),
        disabled: !!p.PredictiveScalingConfiguration,
      })),
      forOne('Create CPU alarm', 'cloudwatch:PutMetricAlarm', rows, (p) => ({
        ...createAlarm(p),
        disabled: !p.AdjustmentType,
      })),
      forOne('Execute', 'autoscaling:ExecutePolicy', rows, execute),
      deletion(rows, {
        noun: 'policy',
        needs: 'autoscaling:DeletePolicy',
        name: (p) => p.PolicyName,
        call: ({ AutoScalingGroupName, PolicyName }) =>
          autoscaling(DeletePolicyCommand, { AutoScalingGroupName, PolicyName }),
      }),
      put(group),
    ]}
  />
);
