import {
  type AutoScalingGroup,
  CancelInstanceRefreshCommand,
  DescribeInstanceRefreshesCommand,
  RollbackInstanceRefreshCommand,
  type ScaleInProtectedInstances,
  type StandbyInstances,
  StartInstanceRefreshCommand,
} from '@aws-sdk/client-auto-scaling';
import { autoscaling } from '../aws/autoscaling';
import { action } from '../parts/action';
import { Columns, numbers } from '../parts/field-groups';
import { CheckField, SelectField, TextField } from '../parts/fields';
import { State, time, Wrapped } from '../parts/format';
import { useCall } from '../parts/load';
import { ResourceTable } from '../parts/table';
import { groupPeriod } from './lists';

const pace = numbers({
  MinHealthyPercentage: 'Minimum healthy percentage',
  MaxHealthyPercentage: 'Maximum healthy percentage',
  InstanceWarmup: 'Warmup (seconds, optional)',
});

const start = ({ AutoScalingGroupName, LaunchTemplate }: AutoScalingGroup) =>
  action({
    label: 'Start instance refresh',
    needs: 'autoscaling:StartInstanceRefresh',
    wide: true,
    initial: {
      ...pace.initial({ MinHealthyPercentage: 100, MaxHealthyPercentage: 110 }),
      ScaleInProtectedInstances: 'Ignore' as ScaleInProtectedInstances,
      StandbyInstances: 'Ignore' as StandbyInstances,
      SkipMatching: false,
      AutoRollback: false,
      Version: '',
    },
    fields: (form) => (
      <>
        The group terminates and replaces its instances. With a minimum of 100, each replacement is ready first.
        <Columns>{pace.fields(form)}</Columns>
        <Columns>
          <SelectField
            label="Protected instances"
            choices={['Ignore', 'Wait', 'Refresh']}
            {...form.bind('ScaleInProtectedInstances')}
          />
          <SelectField
            label="Standby instances"
            choices={['Ignore', 'Wait', 'Terminate']}
            {...form.bind('StandbyInstances')}
          />
        </Columns>
        <CheckField label="Skip instances that are up to date" {...form.bind('SkipMatching')} />
        {LaunchTemplate && (
          <TextField
            label="Launch template version (optional)"
            description="The group keeps this version if the refresh succeeds. You need permission to launch it."
            {...form.bind('Version')}
          />
        )}
        {form.values.Version && <CheckField label="Roll back if the refresh fails" {...form.bind('AutoRollback')} />}
      </>
    ),
    calls: ({ Version, AutoRollback, ...v }) =>
      autoscaling(StartInstanceRefreshCommand, {
        AutoScalingGroupName,
        Preferences: { ...v, ...pace.read(v), ...(Version && { AutoRollback }) },
        ...(Version && {
          DesiredConfiguration: { LaunchTemplate: { LaunchTemplateId: LaunchTemplate?.LaunchTemplateId, Version } },
        }),
      }),
    done: 'The instance refresh has started.',
  });

export function Refreshes({ group }: { group: AutoScalingGroup }) {
  const { AutoScalingGroupName } = group;
  const refreshes = autoscaling(DescribeInstanceRefreshesCommand, { AutoScalingGroupName }).map(
    (out) => out.InstanceRefreshes ?? [],
  );
  const running = useCall(refreshes).data?.find((r) => !r.EndTime);
  const cancel = action({
    label: 'Cancel refresh',
    needs: 'autoscaling:CancelInstanceRefresh',
    fields: () => 'Instances that were already launched are kept.',
    calls: () => autoscaling(CancelInstanceRefreshCommand, { AutoScalingGroupName }),
    done: 'The instance refresh is being cancelled.',
  });
  const rollBack = action({
    label: 'Roll back',
    needs: 'autoscaling:RollbackInstanceRefresh',
    fields: () => 'The new instances are replaced by instances of the previous configuration.',
    calls: () => autoscaling(RollbackInstanceRefreshCommand, { AutoScalingGroupName }),
    done: 'The instance refresh is being rolled back.',
  });
  return (
    <ResourceTable
      title="Instance refreshes"
      rows={refreshes}
      refresh={groupPeriod}
      id={(r) => r.InstanceRefreshId ?? ''}
      columns={{
        Started: (r) => time(r.StartTime),
        Status: (r) => <State value={r.Status} />,
        Progress: (r) => `${r.PercentageComplete}%, ${r.InstancesToUpdate} left`,
        Reason: (r) => r.StatusReason && <Wrapped>{r.StatusReason}</Wrapped>,
        Ended: (r) => time(r.EndTime),
      }}
      actions={() => (running ? [cancel, ...(running.DesiredConfiguration ? [rollBack] : [])] : [start(group)])}
    />
  );
}
