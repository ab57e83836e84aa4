import { LookupEventsCommand } from '@aws-sdk/client-cloudtrail';
import { cloudtrail } from '../aws/cloudtrail';
import { time } from '../parts/format';
import { ResourceTable } from '../parts/table';

const changes = cloudtrail(LookupEventsCommand, {
  LookupAttributes: [{ AttributeKey: 'ReadOnly', AttributeValue: 'false' }],
  MaxResults: 6,
}).map((out) => out.Events ?? []);

export function Events() {
  return (
    <ResourceTable
      title="Recent events"
      excerptOf="/iam/audit"
      rows={changes}
      id={(event) => event.EventId ?? ''}
      columns={{
        Event: (event) => {
          const { errorCode } = JSON.parse(event.CloudTrailEvent ?? '{}');
          return errorCode ? `${event.EventName} (${errorCode})` : event.EventName;
        },
        User: (event) => event.Username,
        Time: (event) => time(event.EventTime),
      }}
      empty="Nothing has been changed yet."
    />
  );
}
