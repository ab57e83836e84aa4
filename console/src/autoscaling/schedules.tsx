import {
  DeleteScheduledActionCommand,
  DescribeScheduledActionsCommand,
  PutScheduledUpdateGroupActionCommand,
  type ScheduledUpdateGroupAction,
} from '@aws-sdk/client-auto-scaling';
import { autoscaling } from '../aws/autoscaling';
import { allPages } from '../aws/call';
import { required } from '../ec2/kind';
import { action } from '../parts/action';
import { Columns } from '../parts/field-groups';
import { TextField } from '../parts/fields';
import { time } from '../parts/format';
import { deletion, forOne, unlessExists } from '../parts/named';
import { ResourceTable } from '../parts/table';
import { groupSizes } from './group-actions';

const schedulesOf = (AutoScalingGroupName: string) =>
  allPages((NextToken) =>
    autoscaling(DescribeScheduledActionsCommand, { AutoScalingGroupName, NextToken }).map((out) => ({
      items: out.ScheduledUpdateGroupActions ?? [],
      next: out.NextToken,
    })),
  );

const utcText = (at: Date | undefined) => at?.toISOString().slice(0, 19).replace('T', ' ') ?? '';

function readUTC(text: string) {
  if (!text) return undefined;
  const at = new Date(`${text.replace(' ', 'T')}Z`);
  // Date takes 30 February for a day in March.
  if (Number.isNaN(+at) || !utcText(at).startsWith(text)) throw new Error('Write a time as YYYY-MM-DD HH:MM.');
  return at;
}

const put = (AutoScalingGroupName: string, old?: ScheduledUpdateGroupAction) =>
  action({
    label: old ? 'Edit scheduled action' : 'Create scheduled action',
    needs: 'autoscaling:PutScheduledUpdateGroupAction',
    initial: {
      name: old?.ScheduledActionName ?? '',
      ...groupSizes.initial(old),
      recurrence: old?.Recurrence ?? '',
      zone: old ? (old.TimeZone ?? 'UTC') : Intl.DateTimeFormat().resolvedOptions().timeZone,
      start: utcText(old?.StartTime),
      end: utcText(old?.EndTime),
    },
    fields: (form) => {
      // The next run belongs to the old recurrence.
      const start = old?.Recurrence && form.values.start === utcText(old.StartTime) ? '' : form.values.start;
      return (
        <>
          {!old && <TextField label="Name" {...form.bind('name')} />}
          <Columns>{groupSizes.fields(form)}</Columns>
          <TextField
            label="Recurrence"
            description="A five-field cron expression. Without one, the action runs once."
            placeholder="0 8 * * 1-5"
            value={form.values.recurrence}
            onChange={(recurrence) => form.set({ recurrence, start })}
          />
          {form.values.recurrence && (
            <TextField label="Time zone" value={form.values.zone} onChange={(zone) => form.set({ zone, start })} />
          )}
          <Columns>
            <TextField label="Start time (UTC)" placeholder="YYYY-MM-DD HH:MM" {...form.bind('start')} />
            {form.values.recurrence && (
              <TextField label="End time (UTC)" placeholder="YYYY-MM-DD HH:MM" {...form.bind('end')} />
            )}
          </Columns>
        </>
      );
    },
    calls: ({ name, ...v }) => {
      required(name, 'Enter a name.');
      const call = autoscaling(PutScheduledUpdateGroupActionCommand, {
        AutoScalingGroupName,
        ScheduledActionName: name,
        ...groupSizes.read(v),
        StartTime: readUTC(v.start),
        ...(v.recurrence && { Recurrence: v.recurrence, TimeZone: v.zone || undefined, EndTime: readUTC(v.end) }),
      });
      const exists = schedulesOf(AutoScalingGroupName).map((all) => all.some((s) => s.ScheduledActionName === name));
      return old ? call : unlessExists(`The scheduled action ${name}`, exists, call);
    },
    done: (_, v) => `The scheduled action ${v.name} is saved.`,
  });

export const Schedules = ({ name }: { name: string }) => (
  <ResourceTable<ScheduledUpdateGroupAction>
    title="Scheduled actions"
    rows={schedulesOf(name)}
    id={(s) => s.ScheduledActionName ?? ''}
    columns={{
      Name: (s) => s.ScheduledActionName,
      'Next run': (s) => time(s.StartTime),
      Recurrence: (s) => s.Recurrence && `${s.Recurrence} (${s.TimeZone ?? 'UTC'})`,
      End: (s) => time(s.EndTime),
      ...groupSizes.columns,
    }}
    actions={(rows) => [
      forOne('Edit scheduled action', 'autoscaling:PutScheduledUpdateGroupAction', rows, (s) => put(name, s)),
      deletion(rows, {
        noun: 'scheduled action',
        needs: 'autoscaling:DeleteScheduledAction',
        name: (s) => s.ScheduledActionName,
        call: ({ ScheduledActionName }) =>
          autoscaling(DeleteScheduledActionCommand, { AutoScalingGroupName: name, ScheduledActionName }),
      }),
      put(name),
    ]}
  />
);
