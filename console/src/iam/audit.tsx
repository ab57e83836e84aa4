import { type Event, type LookupAttributeKey, LookupEventsCommand } from '@aws-sdk/client-cloudtrail';
import Button from '@cloudscape-design/components/button';
import FormField from '@cloudscape-design/components/form-field';
import Input from '@cloudscape-design/components/input';
import Link from '@cloudscape-design/components/link';
import StatusIndicator from '@cloudscape-design/components/status-indicator';
import { useSearch } from 'wouter/use-browser-location';
import { cloudtrail } from '../aws/cloudtrail';
import { CommandLine } from '../parts/action';
import { isDenied } from '../parts/failure';
import { type FieldProps, SelectField, TextField, useForm } from '../parts/fields';
import { Code, time } from '../parts/format';
import { useCall, useReloadAll } from '../parts/load';
import { DetailPage, Page, Panel, Stack } from '../parts/page';
import { pageSize, ResourceTable } from '../parts/table';
import { navigate, url } from '../parts/url';
import { EntityLink, useName } from './names';

/** The members of CloudTrail's record that the pages show by themselves. */
interface EventRecord {
  requestID?: string;
  errorCode?: string;
  errorMessage?: string;
  sourceIPAddress?: string;
  userIdentity?: { arn?: string };
}

const recordOf = (event: Event): EventRecord => JSON.parse(event.CloudTrailEvent ?? '{}');

/** What events can be found by. The console itself reads so much that it begins with the changes. */
const attributes = [
  { value: 'changes', label: 'All changes' },
  { value: 'all', label: 'All changes and reads' },
  { value: 'Username', label: 'User name', example: 'root' },
  { value: 'EventName', label: 'Event name', example: 'DeleteBucket' },
  { value: 'EventSource', label: 'Event source', example: 'ec2.amazonaws.com' },
  { value: 'ResourceName', label: 'Resource name', example: 'A name, an ID or an ARN' },
  { value: 'ResourceType', label: 'Resource type', example: 'AWS::S3::Bucket' },
  { value: 'AccessKeyId', label: 'Access key ID', example: 'AKIA…' },
  { value: 'EventId', label: 'Event ID', example: 'The ID of an event' },
];

const dateOf = (text: string | null) => (text && !Number.isNaN(Date.parse(text)) ? new Date(text) : undefined);

function parseQuery(search: string) {
  const parameters = new URLSearchParams(search);
  return {
    by: attributes.find((a) => a.value === parameters.get('by'))?.value ?? 'changes',
    value: parameters.get('value') ?? '',
    from: dateOf(parameters.get('from')),
    until: dateOf(parameters.get('until')),
  };
}

type Query = ReturnType<typeof parseQuery>;

function lookupInput({ by, value, from, until }: Query) {
  const [key, AttributeValue] = by === 'changes' ? ['ReadOnly', 'false'] : [by, by === 'all' ? '' : value];
  const LookupAttributes = AttributeValue ? [{ AttributeKey: key as LookupAttributeKey, AttributeValue }] : undefined;
  return { LookupAttributes, StartTime: from, EndTime: until };
}

/** Writes a time as the browser's field for times takes it: in the browser's zone, without an offset. */
const localTime = (at: Date | undefined) =>
  at ? new Date(at.getTime() - at.getTimezoneOffset() * 60_000).toISOString().slice(0, 16) : '';

function TimeField({ label, value, onChange }: FieldProps<string>) {
  return (
    <FormField label={label} stretch>
      <Input
        nativeInputAttributes={{ type: 'datetime-local' }}
        value={value}
        onChange={({ detail }) => onChange(detail.value)}
      />
    </FormField>
  );
}

function SearchForm({ query }: { query: Query }) {
  const form = useForm({ ...query, from: localTime(query.from), until: localTime(query.until) });
  const reloadAll = useReloadAll();
  const { by, value, from, until } = form.values;
  const example = attributes.find((a) => a.value === by)?.example;
  const target = url('/iam/audit', {
    by,
    value: example && value.trim(),
    from: dateOf(from)?.toISOString(),
    until: dateOf(until)?.toISOString(),
  });
  return (
    <form
      style={{
        display: 'grid',
        gap: 16,
        gridTemplateColumns: 'repeat(auto-fill, minmax(200px, 1fr))',
        alignItems: 'end',
      }}
      onSubmit={(event) => {
        event.preventDefault();
        if (target === location.pathname + location.search) reloadAll();
        else navigate(target);
      }}
    >
      <SelectField label="Find" choices={attributes} {...form.bind('by')} />
      {example && <TextField label="Exact value" placeholder={example} {...form.bind('value')} />}
      <TimeField label="From" {...form.bind('from')} />
      <TimeField label="Until" {...form.bind('until')} />
      <div>
        <Button variant="primary">Search</Button>
      </div>
    </form>
  );
}

function Outcome({ event }: { event: Event }) {
  const { errorCode, requestID } = recordOf(event);
  if (!errorCode) return <StatusIndicator type="success">Success</StatusIndicator>;
  return (
    <>
      <StatusIndicator type="error">{errorCode}</StatusIndicator>{' '}
      {requestID && isDenied({ name: errorCode, message: '' }) && (
        <Link variant="primary" href={`/iam/why/${encodeURIComponent(requestID)}`}>
          why?
        </Link>
      )}
    </>
  );
}

function resourceNames({ Resources = [] }: Event, most: number) {
  const names = Resources.slice(0, most).map((resource) => resource.ResourceName);
  return names.join(', ') + (Resources.length > most ? ` and ${Resources.length - most} more` : '');
}

export function Audit() {
  const search = useSearch();
  const query = parseQuery(search);
  const input = lookupInput(query);
  return (
    <Page
      title="Audit log"
      description="CloudTrail management events, newest first. S3 data events are not listed here."
    >
      <Panel title="Search">
        <Stack>
          <SearchForm key={search} query={query} />
          <CommandLine calls={[cloudtrail(LookupEventsCommand, input)]} />
        </Stack>
      </Panel>
      <ResourceTable
        title="Events"
        filter={false}
        rows={(_, NextToken) =>
          cloudtrail(LookupEventsCommand, { ...input, MaxResults: pageSize, NextToken }).map((out) => ({
            items: out.Events ?? [],
            next: out.NextToken,
          }))
        }
        id={(event) => event.EventId ?? ''}
        href={(event) => `/iam/audit/${event.EventId}`}
        columns={{
          Event: (event) => event.EventName,
          Time: (event) => time(event.EventTime),
          User: (event) => event.Username,
          Result: (event) => <Outcome event={event} />,
          Source: (event) => event.EventSource?.replace('.amazonaws.com', ''),
          Resources: (event) => resourceNames(event, 2),
        }}
        empty="No event matches the search."
      />
    </Page>
  );
}

export function AuditEvent() {
  const id = useName();
  const input = { LookupAttributes: [{ AttributeKey: 'EventId' as const, AttributeValue: id }] };
  const call = cloudtrail(LookupEventsCommand, input).map((out) => out.Events?.[0]);
  return (
    <DetailPage
      title={useCall(call).data?.EventName ?? id}
      call={call}
      properties={(event) => {
        const record = recordOf(event);
        return {
          Time: time(event.EventTime),
          Caller: <EntityLink arn={record.userIdentity?.arn} />,
          Result: <Outcome event={event} />,
          'Event source': event.EventSource,
          'Access key ID': event.AccessKeyId,
          'Source IP address': record.sourceIPAddress,
          'Request ID': record.requestID,
          Resources: resourceNames(event, 20),
          ...(record.errorMessage && { Message: record.errorMessage.replace(/ Encoded authorization .*/s, '') }),
        };
      }}
      tabs={(event) => ({
        Record: (
          <Panel title="Event record">
            <Code name="event record" text={JSON.stringify(recordOf(event), null, 2)} />
          </Panel>
        ),
      })}
    />
  );
}
