import {
  DeleteLifecycleHookCommand,
  DescribeLifecycleHooksCommand,
  type LifecycleHook,
  PutLifecycleHookCommand,
} from '@aws-sdk/client-auto-scaling';
import { autoscaling } from '../aws/autoscaling';
import { required } from '../ec2/kind';
import { action } from '../parts/action';
import { arnLinks } from '../parts/arn';
import { numbers } from '../parts/field-groups';
import { SelectField, TextField } from '../parts/fields';
import { deletion, forOne, unlessExists } from '../parts/named';
import { ResourceTable } from '../parts/table';

export const atLaunch = 'autoscaling:EC2_INSTANCE_LAUNCHING';
export const atTermination = 'autoscaling:EC2_INSTANCE_TERMINATING';

const transitions = [
  { value: atLaunch, label: 'Launch' },
  { value: atTermination, label: 'Termination' },
];

export const hookResults = [
  { value: 'CONTINUE', description: 'The launch or termination continues' },
  { value: 'ABANDON', description: 'The instance is terminated' },
];

export const hooksOf = (AutoScalingGroupName: string | undefined) =>
  autoscaling(DescribeLifecycleHooksCommand, { AutoScalingGroupName }).map((out) => out.LifecycleHooks ?? []);

const timeout = numbers({ HeartbeatTimeout: 'Timeout (seconds)' });

const put = (AutoScalingGroupName: string, old?: LifecycleHook) =>
  action({
    label: old ? 'Edit hook' : 'Create hook',
    needs: 'autoscaling:PutLifecycleHook',
    initial: {
      name: old?.LifecycleHookName ?? '',
      LifecycleTransition: old?.LifecycleTransition ?? atLaunch,
      DefaultResult: old?.DefaultResult ?? 'ABANDON',
      target: old?.NotificationTargetARN ?? '',
      role: old?.RoleARN ?? '',
      ...timeout.initial(old ?? { HeartbeatTimeout: 3600 }),
    },
    fields: (form) => (
      <>
        {!old && <TextField label="Name" {...form.bind('name')} />}
        <SelectField label="Transition" choices={transitions} {...form.bind('LifecycleTransition')} />
        {timeout.fields(form)}
        <SelectField label="Default result" choices={hookResults} {...form.bind('DefaultResult')} />
        <TextField label="Notification target ARN" placeholder="ARN" {...form.bind('target')} />
        {form.values.target && <TextField label="Role ARN" placeholder="ARN" {...form.bind('role')} />}
      </>
    ),
    calls: ({ name, target, role, ...v }) => {
      required(name, 'Enter a name.');
      const call = autoscaling(PutLifecycleHookCommand, {
        AutoScalingGroupName,
        LifecycleHookName: name,
        ...v,
        ...timeout.read(v),
        NotificationTargetARN: target || old?.NotificationTargetARN ? target : undefined,
        RoleARN: target ? role : undefined,
        NotificationMetadata: old?.NotificationMetadata,
      });
      const exists = hooksOf(AutoScalingGroupName).map((all) => all.some((h) => h.LifecycleHookName === name));
      return old ? call : unlessExists(`The hook ${name}`, exists, call);
    },
    done: (_, v) => `The hook ${v.name} is saved.`,
  });

export const Hooks = ({ name }: { name: string }) => (
  <ResourceTable<LifecycleHook>
    title="Lifecycle hooks"
    description="A hook holds an instance at its launch or termination until the lifecycle action is completed."
    rows={hooksOf(name)}
    id={(h) => h.LifecycleHookName ?? ''}
    columns={{
      Name: (h) => h.LifecycleHookName,
      Transition: (h) => transitions.find((t) => t.value === h.LifecycleTransition)?.label,
      ...timeout.columns,
      'Default result': (h) => h.DefaultResult,
      'Notification target': (h) => arnLinks(h.NotificationTargetARN),
    }}
    actions={(rows) => [
      forOne('Edit hook', 'autoscaling:PutLifecycleHook', rows, (h) => put(name, h)),
      deletion(rows, {
        noun: 'hook',
        needs: 'autoscaling:DeleteLifecycleHook',
        name: (h) => h.LifecycleHookName,
        call: ({ LifecycleHookName }) =>
          autoscaling(DeleteLifecycleHookCommand, { AutoScalingGroupName: name, LifecycleHookName }),
        note: 'Instances that wait for the hook are terminated.',
      }),
      put(name),
    ]}
  />
);
