import {
  DeleteAlarmsCommand,
  DescribeAlarmHistoryCommand,
  type DescribeAlarmsInput,
  DisableAlarmActionsCommand,
  EnableAlarmActionsCommand,
  ListTagsForResourceCommand,
  type MetricAlarm,
  SetAlarmStateCommand,
  StateValue,
  TagResourceCommand,
  UntagResourceCommand,
} from '@aws-sdk/client-cloudwatch';
import Link from '@cloudscape-design/components/link';
import StatusIndicator from '@cloudscape-design/components/status-indicator';
import { cloudwatch } from '../aws/cloudwatch';
import { action } from '../parts/action';
import { arnLinks } from '../parts/arn';
import { SelectField } from '../parts/fields';
import { time, Wrapped, yesNo } from '../parts/format';
import { Load } from '../parts/load';
import { DetailPage, Panel, Stack } from '../parts/page';
import { pageSize, ResourceTable } from '../parts/table';
import { TagsPanel, toTags } from '../parts/tags';
import { useParameter } from '../parts/url';
import { comparisons, findAlarm, putAlarm } from './alarm-form';
import { Chart, periodText, recentData, useRange } from './chart';
import { type Alarm, AlarmTypes, describeAlarms } from './lists';
import { alarmURL, dimensionsOf, metricURL } from './urls';

const refresh = 10_000;

const statisticOf = (a: MetricAlarm) => a.Statistic ?? a.ExtendedStatistic;

const periodOf = (a: MetricAlarm) =>
  a.Period ?? Math.max(...(a.Metrics ?? []).map((q) => q.MetricStat?.Period ?? q.Period ?? 0));

function conditionOf(a: Alarm) {
  if (a.AlarmRule) return a.AlarmRule;
  const query = a.Metrics?.find((q) => q.ReturnData);
  const subject = query ? (query.Label ?? query.Expression ?? query.Id) : `${statisticOf(a)} of ${a.MetricName}`;
  const comparison = comparisons.find((c) => c.value === a.ComparisonOperator)?.label;
  const periods = `${a.DatapointsToAlarm ?? a.EvaluationPeriods} of ${a.EvaluationPeriods} periods`;
  return `${subject} ${comparison} ${a.Threshold} in ${periods} of ${periodText(periodOf(a))}`;
}

export const alarmColumns = {
  Name: (a: MetricAlarm) => a.AlarmName,
  State: ({ StateValue: state }: MetricAlarm) => (
    <StatusIndicator type={state === 'OK' ? 'success' : state === 'ALARM' ? 'error' : 'pending'} wrapText={false}>
      {state}
    </StatusIndicator>
  ),
  'Last state update': (a: MetricAlarm) => time(a.StateUpdatedTimestamp),
  Condition: conditionOf,
};

function actionsOf(alarms: MetricAlarm[]) {
  const input = { AlarmNames: alarms.map((a) => a.AlarmName ?? '') };
  const enabled = alarms.some((a) => a.ActionsEnabled);
  return [
    action({
      label: 'Delete',
      needs: 'cloudwatch:DeleteAlarms',
      disabled: alarms.length === 0,
      destroys: input.AlarmNames.map((name) => `alarm ${name}`),
      calls: () => cloudwatch(DeleteAlarmsCommand, input),
      done: `Deleted: ${input.AlarmNames.join(', ')}.`,
      next: '/cloudwatch/alarms',
    }),
    action({
      label: enabled ? 'Disable actions' : 'Enable actions',
      needs: ['cloudwatch:DisableAlarmActions', 'cloudwatch:EnableAlarmActions'],
      disabled: alarms.length === 0,
      calls: () =>
        enabled ? cloudwatch(DisableAlarmActionsCommand, input) : cloudwatch(EnableAlarmActionsCommand, input),
      done: `The actions are ${enabled ? 'disabled' : 'enabled'}.`,
    }),
  ];
}

const setState = (AlarmName: string) =>
  action({
    label: 'Set state',
    needs: 'cloudwatch:SetAlarmState',
    initial: { StateValue: 'ALARM' as StateValue },
    fields: (form) => (
      <SelectField
        label="State"
        description="This triggers the alarm actions for the state. The state lasts until the next evaluation."
        choices={Object.values(StateValue)}
        {...form.bind('StateValue')}
      />
    ),
    calls: (values) => cloudwatch(SetAlarmStateCommand, { AlarmName, ...values, StateReason: 'Set in the console' }),
    done: 'The state is set.',
  });

export function Alarms() {
  return (
    <ResourceTable
      page
      title="Alarms"
      description="To create an alarm, open its metric."
      filter="Find by prefix"
      rows={(prefix, NextToken) =>
        describeAlarms({ AlarmNamePrefix: prefix || undefined, MaxRecords: pageSize, NextToken })
      }
      refresh={refresh}
      id={(a) => a.AlarmName ?? ''}
      href={(a) => alarmURL(a.AlarmName)}
      columns={{ ...alarmColumns, 'Actions enabled': (a) => yesNo(a.ActionsEnabled) }}
      actions={(selected) => [
        ...actionsOf(selected),
        { label: 'Choose a metric', primary: true, href: '/cloudwatch/metrics' },
      ]}
    />
  );
}

/** Keeps the period of the alarm in every range, so that the line can be compared with the threshold. */
function AlarmChart({ alarm }: { alarm: MetricAlarm }) {
  const { Namespace, MetricName, Dimensions, Unit } = alarm;
  const Period = periodOf(alarm);
  const { length, control } = useRange(Period);
  const MetricStat = { Metric: { Namespace, MetricName, Dimensions }, Period, Unit, Stat: statisticOf(alarm) };
  return (
    <Panel title="Chart">
      <Stack>
        {control}
        <Load call={recentData(alarm.Metrics ?? [{ Id: 'm1', MetricStat }], length, Period)} refresh={30_000}>
          {(data) => <Chart {...data} title={conditionOf(alarm)} threshold={alarm.Threshold} height={240} />}
        </Load>
      </Stack>
    </Panel>
  );
}

export const AlarmStates = ({ title, of }: { title: string; of: DescribeAlarmsInput }) => (
  <ResourceTable
    title={title}
    filter={false}
    rows={(_, NextToken) => describeAlarms({ ...of, NextToken })}
    refresh={refresh}
    id={(a) => a.AlarmName ?? ''}
    href={(a) => alarmURL(a.AlarmName)}
    columns={{ Name: alarmColumns.Name, State: alarmColumns.State }}
  />
);

const History = ({ name }: { name: string }) => (
  <ResourceTable
    title="History"
    filter={false}
    rows={(_, NextToken) =>
      cloudwatch(DescribeAlarmHistoryCommand, { AlarmName: name, AlarmTypes, MaxRecords: pageSize, NextToken }).map(
        (out) => ({
          items: out.AlarmHistoryItems ?? [],
          next: out.NextToken,
        }),
      )
    }
    refresh={refresh}
    id={(item) => `${item.Timestamp?.getTime()} ${item.HistoryData}`}
    columns={{
      Time: (item) => time(item.Timestamp),
      Type: (item) => item.HistoryItemType,
      Summary: (item) => <Wrapped>{item.HistorySummary}</Wrapped>,
    }}
  />
);

export const Tags = ({ arn: ResourceARN }: { arn: string | undefined }) => (
  <TagsPanel
    needs={['cloudwatch:UntagResource', 'cloudwatch:TagResource']}
    tags={cloudwatch(ListTagsForResourceCommand, { ResourceARN }).map((out) => toTags(out.Tags))}
    save={({ changed, removed }) => [
      ...(removed.length > 0 ? [cloudwatch(UntagResourceCommand, { ResourceARN, TagKeys: removed })] : []),
      ...(changed.length > 0 ? [cloudwatch(TagResourceCommand, { ResourceARN, Tags: changed })] : []),
    ]}
  />
);

export function AlarmPage() {
  const [name] = useParameter('name');
  return (
    <DetailPage
      title={name}
      call={findAlarm(name)}
      refresh={refresh}
      properties={(a) => ({
        State: alarmColumns.State(a),
        'Last state update': time(a.StateUpdatedTimestamp),
        Reason: a.StateReason,
        Condition: conditionOf(a),
        Metric: a.MetricName && (
          <Link href={metricURL(a, statisticOf(a))}>
            {a.Namespace} {a.MetricName} {dimensionsOf(a)}
          </Link>
        ),
        Description: a.AlarmDescription,
        'Actions enabled': yesNo(a.ActionsEnabled),
        ...(a.ActionsSuppressedBy && { 'Actions suppressed by': a.ActionsSuppressedBy }),
        'Alarm actions': arnLinks(...(a.AlarmActions ?? [])),
        'OK actions': arnLinks(...(a.OKActions ?? [])),
        ...(!!a.InsufficientDataActions?.length && {
          'Insufficient data actions': arnLinks(...a.InsufficientDataActions),
        }),
      })}
      actions={(a) => [...actionsOf([a]), setState(name), ...(a.AlarmRule ? [] : [putAlarm(a)])]}
      tabs={(a) => ({
        ...(a.AlarmRule
          ? { Alarms: <AlarmStates title="Alarms" of={{ ChildrenOfAlarmName: name }} /> }
          : { Chart: <AlarmChart alarm={a} /> }),
        History: <History name={name} />,
        Tags: <Tags arn={a.AlarmArn} />,
      })}
    />
  );
}
