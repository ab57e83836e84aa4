import { type MetricAlarm, PutMetricAlarmCommand, Statistic } from '@aws-sdk/client-cloudwatch';
import ColumnLayout from '@cloudscape-design/components/column-layout';
import { cloudwatch } from '../aws/cloudwatch';
import { action } from '../parts/action';
import { SelectField, TextField } from '../parts/fields';
import { unlessExists } from '../parts/named';
import { settings } from '../settings';
import { describeAlarms } from './lists';
import { alarmURL } from './urls';

export const statistics = [...Object.values(Statistic), 'p50', 'p90', 'p95', 'p99'];

export const comparisons = [
  { value: 'GreaterThanThreshold', label: '>' },
  { value: 'GreaterThanOrEqualToThreshold', label: '≥' },
  { value: 'LessThanThreshold', label: '<' },
  { value: 'LessThanOrEqualToThreshold', label: '≤' },
];

const missingData = [
  { value: 'missing', label: 'Treat as missing' },
  { value: 'notBreaching', label: 'Treat as good (not breaching)' },
  { value: 'breaching', label: 'Treat as bad (breaching)' },
  { value: 'ignore', label: 'Ignore (maintain the alarm state)' },
];

export const findAlarm = (name: string) => describeAlarms({ AlarmNames: [name] }).map(({ items }) => items[0]);

const lines = (text: string) => text.split('\n').flatMap((line) => line.trim() || []);

/** Edits an alarm. Without a name, it creates an alarm on the metric that `old` names. */
export const putAlarm = (old: MetricAlarm, statistic = 'Average') =>
  action({
    label: old.AlarmName ? 'Edit alarm' : 'Create alarm',
    needs: 'cloudwatch:PutMetricAlarm',
    primary: true,
    wide: true,
    initial: {
      name: old.AlarmName ?? '',
      description: old.AlarmDescription ?? '',
      statistic: old.Statistic ?? old.ExtendedStatistic ?? statistic,
      period: String(old.Period ?? 300),
      comparison: old.ComparisonOperator ?? 'GreaterThanThreshold',
      threshold: String(old.Threshold ?? ''),
      needed: String(old.DatapointsToAlarm ?? old.EvaluationPeriods ?? 1),
      periods: String(old.EvaluationPeriods ?? 1),
      missing: old.TreatMissingData ?? 'missing',
      onAlarm: old.AlarmActions?.join('\n') ?? '',
      onOK: old.OKActions?.join('\n') ?? '',
    },
    fields: (form) => (
      <>
        {!old.AlarmName && <TextField label="Name" {...form.bind('name')} />}
        <TextField label="Description" {...form.bind('description')} />
        <ColumnLayout columns={2}>
          {!old.Metrics && <SelectField label="Statistic" choices={statistics} {...form.bind('statistic')} />}
          {!old.Metrics && <TextField label="Period (seconds)" type="number" {...form.bind('period')} />}
          <SelectField label="Comparison" choices={comparisons} {...form.bind('comparison')} />
          <TextField label="Threshold" {...form.bind('threshold')} />
          <TextField label="Datapoints to alarm" type="number" {...form.bind('needed')} />
          <TextField label="Evaluation periods" type="number" {...form.bind('periods')} />
        </ColumnLayout>
        <SelectField label="Missing data" choices={missingData} {...form.bind('missing')} />
        <TextField
          label="Alarm actions"
          description={`One ARN per line: a topic, a scaling policy, arn:aureole:webhook:::TARGET, or arn:aws:automate:${settings.region}:ec2:stop (or reboot, terminate).`}
          rows={2}
          {...form.bind('onAlarm')}
        />
        <TextField label="OK actions" rows={2} {...form.bind('onOK')} />
      </>
    ),
    calls: (v) => {
      if (!v.name || !v.threshold.trim() || !Number.isFinite(+v.threshold))
        throw new Error('Enter a name, and a number as the threshold.');
      const { Namespace, MetricName, Dimensions, Unit, Metrics, EvaluateLowSampleCountPercentile } = old;
      const summary =
        v.statistic in Statistic
          ? { Statistic: v.statistic as Statistic }
          : { ExtendedStatistic: v.statistic, EvaluateLowSampleCountPercentile };
      const put = cloudwatch(PutMetricAlarmCommand, {
        AlarmName: v.name,
        AlarmDescription: v.description || undefined,
        ...(Metrics ? { Metrics } : { Namespace, MetricName, Dimensions, Unit, Period: +v.period, ...summary }),
        ComparisonOperator: v.comparison,
        Threshold: +v.threshold,
        DatapointsToAlarm: +v.needed,
        EvaluationPeriods: +v.periods,
        TreatMissingData: v.missing,
        ActionsEnabled: old.ActionsEnabled,
        AlarmActions: lines(v.onAlarm),
        OKActions: lines(v.onOK),
        InsufficientDataActions: old.InsufficientDataActions,
      });
      return old.AlarmName ? put : unlessExists(`The alarm ${v.name}`, findAlarm(v.name), put);
    },
    done: (_, v) => `The alarm ${v.name} is saved.`,
    next: (_, v) => alarmURL(v.name),
  });
