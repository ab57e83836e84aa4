import Alert from '@cloudscape-design/components/alert';
import StatusIndicator from '@cloudscape-design/components/status-indicator';
import { age, Code, duration, time } from '../parts/format';
import { Panel, Properties, Stack } from '../parts/page';
import type { Backups } from './api';

const scheduleCommand = 'aureole backup schedule DESTINATION --passphrase-file FILE --every 24h --keep 14';

function describe(schedule: Backups['schedule']) {
  if (!schedule) return 'Not configured';
  if (schedule.suspended) return 'Suspended, because this server is an unconfirmed copy';
  return `Every ${duration(schedule.every / 1e9)}, keeping the latest ${schedule.keep}`;
}

export function BackupPanel({ of: { last, schedule } }: { of: Backups }) {
  return (
    <Panel title="Backups">
      <Stack>
        {schedule?.failure && (
          <Alert type="error" header={`The last backup failed (${time(schedule.failed)})`}>
            {schedule.failure}
          </Alert>
        )}
        <Properties
          of={{
            'Last successful backup': last ? (
              `${age(last.time)} ago (${time(last.time)})`
            ) : (
              <StatusIndicator type="warning">There is no backup.</StatusIndicator>
            ),
            Destination: schedule?.place ?? last?.place,
            Schedule: describe(schedule),
            'Last verification': schedule?.damaged ? (
              <StatusIndicator type="error">{schedule.damaged} corrupt files</StatusIndicator>
            ) : (
              time(schedule?.verified)
            ),
          }}
        />
        <div>
          To {schedule ? 'change the schedule' : 'schedule backups'}, run this command on the server. DESTINATION is a
          directory or s3://BUCKET/PREFIX. Backups contain every account's data, so they can be configured only through
          the admin socket.
          <Code name="backup command" text={scheduleCommand} />
        </div>
      </Stack>
    </Panel>
  );
}
