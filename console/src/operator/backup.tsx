import StatusIndicator from '@cloudscape-design/components/status-indicator';
import { time } from '../parts/format';
import { Panel, Properties } from '../parts/page';
import type { Backups } from './api';

function duration(seconds: number) {
  const [unit, length] = seconds >= 172_800 ? ['day', 86_400] : seconds >= 7200 ? ['hour', 3600] : ['minute', 60];
  return Math.floor(Math.max(seconds, 0) / length).toLocaleString('en', { style: 'unit', unit, unitDisplay: 'long' });
}

function describe(schedule: Backups['schedule']) {
  if (!schedule) return 'None; see aureole backup schedule';
  if (schedule.suspended) return 'Suspended, because this server was restored';
  return `Every ${duration(schedule.every / 1e9)}; ${schedule.keep} are kept`;
}

export function BackupPanel({ of: { last, schedule } }: { of: Backups }) {
  return (
    <Panel title="Backups">
      <Properties
        of={{
          'Last good backup': last ? (
            `${duration((Date.now() - Date.parse(last.time)) / 1000)} old (${time(last.time)})`
          ) : (
            <StatusIndicator type="warning">There is no backup.</StatusIndicator>
          ),
          Place: last?.place,
          Schedule: describe(schedule),
          'Last verification': schedule?.damaged ? (
            <StatusIndicator type="error">{schedule.damaged} damaged files</StatusIndicator>
          ) : (
            time(schedule?.verified)
          ),
        }}
      />
    </Panel>
  );
}
