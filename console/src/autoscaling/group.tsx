import {
  type AutoScalingGroup,
  CreateOrUpdateTagsCommand,
  DeleteTagsCommand,
  DescribeScalingActivitiesCommand,
  DisableMetricsCollectionCommand,
  EnableMetricsCollectionCommand,
} from '@aws-sdk/client-auto-scaling';
import Alert from '@cloudscape-design/components/alert';
import { autoscaling } from '../aws/autoscaling';
import { type ChartSpec, Monitoring } from '../cloudwatch/monitoring';
import { instanceCharts } from '../cloudwatch/resources';
import { listed } from '../ec2/kind';
import { classicURL, nameIn, targetGroupURL } from '../elb/urls';
import { action } from '../parts/action';
import { RowsField } from '../parts/field-groups';
import { CheckField, TextField } from '../parts/fields';
import { Code, State, time, Wrapped, yesNo } from '../parts/format';
import { useCall } from '../parts/load';
import { changes, links, useName } from '../parts/named';
import { DetailPage, Panel, Properties, Stack } from '../parts/page';
import { pageSize, ResourceTable } from '../parts/table';
import { subnets } from '../vpc/kinds';
import {
  deleteGroups,
  editBalancers,
  editCapacity,
  editLaunch,
  editSettings,
  editSuspended,
  settingsOf,
  suspendedOf,
} from './group-actions';
import { groupStatus, sourceLink } from './groups';
import { Hooks } from './hooks';
import { describeGroups, groupPeriod } from './lists';
import { Members, WarmPool } from './members';
import { Policies } from './policies';
import { Refreshes } from './refreshes';
import { Schedules } from './schedules';

const activities = (AutoScalingGroupName: string, MaxRecords: number, NextToken?: string) =>
  autoscaling(DescribeScalingActivitiesCommand, { AutoScalingGroupName, MaxRecords, NextToken }).map((out) => ({
    items: out.Activities ?? [],
    next: out.NextToken,
  }));

const Activities = ({ name }: { name: string }) => (
  <ResourceTable
    title="Activities"
    filter={false}
    rows={(_, token) => activities(name, pageSize, token)}
    refresh={groupPeriod}
    id={(a) => a.ActivityId ?? ''}
    columns={{
      Started: (a) => time(a.StartTime),
      Status: (a) => <State value={a.StatusCode} />,
      Activity: ({ Description = '', StatusMessage = '' }) => (
        <Wrapped>{Description.includes(StatusMessage) ? Description : `${Description}\n${StatusMessage}`}</Wrapped>
      ),
      Cause: (a) => <Wrapped>{a.Cause}</Wrapped>,
    }}
  />
);

/** Says why instances are missing, where the user looks for them. */
function LatestFailure({ name }: { name: string }) {
  const latest = useCall(activities(name, 1), groupPeriod).data?.items[0];
  if (latest?.StatusCode !== 'Failed') return null;
  return (
    <Alert type="error" header={`The latest activity has failed (${time(latest.StartTime)})`}>
      {latest.StatusMessage}
    </Alert>
  );
}

const capacityCharts: ChartSpec[] = [
  {
    title: 'Capacity',
    namespace: 'AWS/AutoScaling',
    metrics: ['GroupDesiredCapacity', 'GroupInServiceInstances'],
    statistic: 'Average',
  },
  {
    title: 'Instances out of service',
    namespace: 'AWS/AutoScaling',
    metrics: ['GroupPendingInstances', 'GroupStandbyInstances', 'GroupTerminatingInstances'],
    statistic: 'Average',
  },
];

function GroupCharts({ group: { AutoScalingGroupName = '', EnabledMetrics = [] } }: { group: AutoScalingGroup }) {
  const enabled = EnabledMetrics.length > 0;
  const toggle = action({
    label: enabled ? 'Disable group metrics' : 'Enable group metrics',
    needs: ['autoscaling:DisableMetricsCollection', 'autoscaling:EnableMetricsCollection'],
    fields: () => 'Group metrics record the capacity and the numbers of instances each minute.',
    calls: () =>
      enabled
        ? autoscaling(DisableMetricsCollectionCommand, { AutoScalingGroupName })
        : autoscaling(EnableMetricsCollectionCommand, { AutoScalingGroupName, Granularity: '1Minute' }),
    done: `Group metrics are ${enabled ? 'disabled' : 'enabled'}.`,
  });
  return (
    <Monitoring
      namespace="AWS/EC2"
      dimensions={{ AutoScalingGroupName }}
      charts={[...(enabled ? capacityCharts : []), ...instanceCharts]}
      actions={[toggle]}
    />
  );
}

function GroupTags({ group }: { group: AutoScalingGroup }) {
  const old = (group.Tags ?? []).map(({ Key = '', Value = '', PropagateAtLaunch = false }) => ({
    Key,
    Value,
    PropagateAtLaunch,
  }));
  const input = (tags: typeof old) => ({
    Tags: tags.map((tag) => ({ ResourceType: 'auto-scaling-group', ResourceId: group.AutoScalingGroupName, ...tag })),
  });
  const edit = action({
    label: 'Edit tags',
    needs: ['autoscaling:DeleteTags', 'autoscaling:CreateOrUpdateTags'],
    wide: true,
    initial: { all: old },
    fields: (form) => (
      <RowsField noun="tag" blank={{ Key: '', Value: '', PropagateAtLaunch: true as boolean }} {...form.bind('all')}>
        {({ bind }) => (
          <>
            <TextField label="Tag key" {...bind('Key')} />
            <TextField label="Tag value" {...bind('Value')} />
            <CheckField label="Tag new instances" {...bind('PropagateAtLaunch')} />
          </>
        )}
      </RowsField>
    ),
    calls: ({ all }) => {
      const removed = old.filter((o) => !all.some((tag) => tag.Key === o.Key));
      const changed = all.filter((tag) => !old.includes(tag));
      return changes(
        removed.length > 0 ? [autoscaling(DeleteTagsCommand, input(removed))] : [],
        changed.length > 0 ? [autoscaling(CreateOrUpdateTagsCommand, input(changed))] : [],
      );
    },
    done: 'The tags are saved.',
  });
  return (
    <ResourceTable
      title="Tags"
      rows={old}
      id={(tag) => tag.Key}
      columns={{
        Key: (tag) => tag.Key,
        Value: (tag) => tag.Value,
        'Tag new instances': (tag) => yesNo(tag.PropagateAtLaunch),
      }}
      actions={() => [edit]}
    />
  );
}

export function GroupPage() {
  const name = useName();
  return (
    <DetailPage
      title={name}
      call={describeGroups({ AutoScalingGroupNames: [name] }).map(({ items }) => items[0])}
      refresh={groupPeriod}
      properties={(g) => ({
        Status: groupStatus(g),
        Capacity: `${g.DesiredCapacity} desired, from ${g.MinSize} to ${g.MaxSize}`,
        'Launch template or configuration': sourceLink(g),
        Subnets:
          subnets.link(...listed(g.VPCZoneIdentifier ?? '')) ??
          `The default subnets of ${g.AvailabilityZones?.join(', ')}`,
        'Target groups': links(g.TargetGroupARNs, targetGroupURL, nameIn),
        ...(g.LoadBalancerNames?.[0] && { 'Classic load balancers': links(g.LoadBalancerNames, classicURL) }),
        'Suspended processes': suspendedOf(g).join(', '),
      })}
      actions={(g) => [editLaunch(g), editBalancers(g), editSuspended(g), deleteGroups([g]), editCapacity(g)]}
      tabs={(g) => ({
        Instances: (
          <Stack>
            <LatestFailure name={name} />
            <Members group={g} />
            {g.WarmPoolConfiguration && <WarmPool name={name} />}
          </Stack>
        ),
        Activities: <Activities name={name} />,
        Scaling: (
          <Stack>
            <Policies group={g} />
            <Schedules name={name} />
          </Stack>
        ),
        'Lifecycle hooks': <Hooks name={name} />,
        'Instance refresh': <Refreshes group={g} />,
        Monitoring: <GroupCharts group={g} />,
        Settings: (
          <Panel title="Settings" actions={[editSettings(g)]}>
            <Properties
              of={{
                ...settingsOf(g),
                Created: time(g.CreatedTime),
                ARN: <Code name="ARN" text={g.AutoScalingGroupARN ?? ''} />,
              }}
            />
          </Panel>
        ),
        Tags: <GroupTags group={g} />,
      })}
    />
  );
}
