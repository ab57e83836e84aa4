import {
  AttachInstancesCommand,
  type AutoScalingGroup,
  CompleteLifecycleActionCommand,
  DescribeWarmPoolCommand,
  DetachInstancesCommand,
  EnterStandbyCommand,
  ExitStandbyCommand,
  type Instance,
  SetInstanceProtectionCommand,
  TerminateInstanceInAutoScalingGroupCommand,
} from '@aws-sdk/client-auto-scaling';
import { autoscaling } from '../aws/autoscaling';
import { required } from '../ec2/kind';
import { action } from '../parts/action';
import { CheckField, type Form, MultiselectField, SelectField } from '../parts/fields';
import { State, yesNo } from '../parts/format';
import { changes } from '../parts/named';
import { ResourceTable } from '../parts/table';
import { instances } from '../vpc/kinds';
import { sourceLink } from './groups';
import { atLaunch, atTermination, hookResults, hooksOf } from './hooks';
import { groupPeriod } from './lists';

/** The most instances that a call may name. */
const batchSize = 20;

function memberActions(AutoScalingGroupName: string | undefined, rows: Instance[]) {
  const ids = rows.map((i) => i.InstanceId ?? '');
  const batches = (all: string[]) =>
    all.flatMap((_, i) => (i % batchSize ? [] : { AutoScalingGroupName, InstanceIds: all.slice(i, i + batchSize) }));
  const allIn = (states: RegExp) => rows.length > 0 && rows.every((i) => states.test(i.LifecycleState ?? ''));
  const leaving = {
    initial: { ShouldDecrementDesiredCapacity: false },
    fields: (form: Form<{ ShouldDecrementDesiredCapacity: boolean }>) => (
      <CheckField
        label="Decrement desired capacity"
        description="Otherwise the group launches replacements."
        {...form.bind('ShouldDecrementDesiredCapacity')}
      />
    ),
  };
  const protect = !rows[0]?.ProtectedFromScaleIn;
  const transition = allIn(/^Pending:Wait$/) ? atLaunch : allIn(/^Terminating:Wait$/) ? atTermination : undefined;
  return [
    action({
      label: 'Attach instances',
      needs: 'autoscaling:AttachInstances',
      initial: { chosen: [] as string[] },
      fields: (form) => (
        <MultiselectField
          label="Instances"
          description="The desired capacity increases accordingly. The group may terminate them later."
          choices={instances.choices({ 'instance-state-name': 'running' })}
          {...form.bind('chosen')}
        />
      ),
      calls: ({ chosen }) => changes(batches(chosen)).map((batch) => autoscaling(AttachInstancesCommand, batch)),
      done: 'The instances are being attached.',
    }),
    action({
      ...leaving,
      label: 'Detach',
      needs: 'autoscaling:DetachInstances',
      disabled: !allIn(/^(InService|Standby)$/),
      calls: (v) => batches(ids).map((batch) => autoscaling(DetachInstancesCommand, { ...batch, ...v })),
      done: 'The instances are being detached, and keep running.',
    }),
    action({
      ...leaving,
      label: 'Enter standby',
      needs: 'autoscaling:EnterStandby',
      disabled: !allIn(/^InService$/),
      calls: (v) => batches(ids).map((batch) => autoscaling(EnterStandbyCommand, { ...batch, ...v })),
      done: 'The instances are entering standby.',
    }),
    action({
      label: 'Exit standby',
      needs: 'autoscaling:ExitStandby',
      disabled: !allIn(/^Standby$/),
      fields: () => 'The desired capacity grows by the number of these instances.',
      calls: () => batches(ids).map((batch) => autoscaling(ExitStandbyCommand, batch)),
      done: 'The instances are returning to service.',
    }),
    action({
      label: protect ? 'Protect from scale-in' : 'Remove protection',
      needs: 'autoscaling:SetInstanceProtection',
      disabled: rows.length === 0,
      calls: () =>
        batches(ids).map((batch) =>
          autoscaling(SetInstanceProtectionCommand, { ...batch, ProtectedFromScaleIn: protect }),
        ),
      done: protect ? 'The instances are protected from scale-in.' : 'The protection is removed.',
    }),
    action({
      label: 'Complete lifecycle action',
      needs: 'autoscaling:CompleteLifecycleAction',
      disabled: !transition,
      initial: { hook: '', LifecycleActionResult: 'CONTINUE' },
      fields: (form) => (
        <>
          <SelectField
            label="Hook"
            choices={hooksOf(AutoScalingGroupName).map((all) =>
              all.filter((h) => h.LifecycleTransition === transition).map((h) => h.LifecycleHookName ?? ''),
            )}
            {...form.bind('hook')}
          />
          <SelectField label="Result" choices={hookResults} {...form.bind('LifecycleActionResult')} />
        </>
      ),
      calls: ({ hook, ...v }) =>
        ids.map((InstanceId) =>
          autoscaling(CompleteLifecycleActionCommand, {
            AutoScalingGroupName,
            InstanceId,
            LifecycleHookName: required(hook, 'Choose a hook.'),
            ...v,
          }),
        ),
      done: 'The lifecycle action is completed.',
    }),
    action({
      ...leaving,
      label: 'Terminate',
      needs: 'autoscaling:TerminateInstanceInAutoScalingGroup',
      disabled: rows.length === 0,
      destroys: ids.map((id) => `instance ${id}`),
      calls: (v) =>
        ids.map((InstanceId) => autoscaling(TerminateInstanceInAutoScalingGroupCommand, { InstanceId, ...v })),
      done: 'The instances are being terminated.',
    }),
  ];
}

export const Members = ({ group }: { group: AutoScalingGroup }) => (
  <ResourceTable
    title="Instances"
    rows={group.Instances ?? []}
    id={(i) => i.InstanceId ?? ''}
    columns={{
      Instance: (i) => instances.link(i.InstanceId),
      Lifecycle: (i) => <State value={i.LifecycleState} />,
      Health: (i) => <State value={i.HealthStatus} />,
      Type: (i) => i.InstanceType,
      'Availability Zone': (i) => i.AvailabilityZone,
      'Launched from': sourceLink,
      Protected: (i) => yesNo(i.ProtectedFromScaleIn),
    }}
    actions={(rows) => memberActions(group.AutoScalingGroupName, rows)}
  />
);

export const WarmPool = ({ name }: { name: string }) => (
  <ResourceTable
    title="Warm pool"
    filter={false}
    rows={(_, NextToken) =>
      autoscaling(DescribeWarmPoolCommand, { AutoScalingGroupName: name, NextToken }).map((out) => ({
        items: out.Instances ?? [],
        next: out.NextToken,
      }))
    }
    refresh={groupPeriod}
    id={(i) => i.InstanceId ?? ''}
    columns={{
      Instance: (i) => instances.link(i.InstanceId),
      Lifecycle: (i) => i.LifecycleState,
      'Availability Zone': (i) => i.AvailabilityZone,
    }}
  />
);
