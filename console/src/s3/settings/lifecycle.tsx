import {
  DeleteBucketLifecycleCommand,
  GetBucketLifecycleConfigurationCommand,
  type GetBucketLifecycleConfigurationOutput,
  type LifecycleRule,
  PutBucketLifecycleConfigurationCommand,
  type TransitionStorageClass,
} from '@aws-sdk/client-s3';
import AttributeEditor from '@cloudscape-design/components/attribute-editor';
import Box from '@cloudscape-design/components/box';
import Input from '@cloudscape-design/components/input';
import Select from '@cloudscape-design/components/select';
import { s3 } from '../../aws/s3';
import { CheckField, TextField } from '../../parts/fields';
import { State } from '../../parts/format';
import { count } from '../keys';
import { colderClasses } from './choices';
import { Draft, Pair } from './draft';
import { FilterFields, scopeOf } from './filter';
import { RulesTable } from './setting';

const day = (date: Date) => date.toISOString().slice(0, 10);

const when = (days = 0, date?: Date) => (date ? `on ${day(date)}` : `after ${count(days, 'day')}`);

/** Describes what a rule does. */
function actionsOf(rule: LifecycleRule) {
  const { Expiration: current, NoncurrentVersionExpiration: older, AbortIncompleteMultipartUpload: uploads } = rule;
  const kept = (n?: number) => (n ? `, except the newest ${n}` : '');
  return [
    ...(rule.Transitions ?? []).map((t) => `Move to ${t.StorageClass} ${when(t.Days, t.Date)}`),
    (current?.Days || current?.Date) && `Expire ${when(current.Days, current.Date)}`,
    current?.ExpiredObjectDeleteMarker && 'Delete expired delete markers',
    ...(rule.NoncurrentVersionTransitions ?? []).map(
      (t) =>
        `Move noncurrent versions to ${t.StorageClass} ${when(t.NoncurrentDays)}${kept(t.NewerNoncurrentVersions)}`,
    ),
    older && `Delete noncurrent versions ${when(older.NoncurrentDays)}${kept(older.NewerNoncurrentVersions)}`,
    uploads && `Abort incomplete uploads ${when(uploads.DaysAfterInitiation)}`,
  ].filter((text) => typeof text === 'string');
}

interface Transition {
  StorageClass?: TransitionStorageClass | undefined;
  Days?: number | undefined;
  NoncurrentDays?: number | undefined;
  Date?: Date | undefined;
}

function Transitions({ list, days, add }: { list: Draft<Transition[]>; days: 'Days' | 'NoncurrentDays'; add: string }) {
  const { value, onChange } = list.list();
  const options = colderClasses.map((name) => ({ value: name }));
  const storageClass = (t: Transition, i: number) => (
    <Select
      expandToViewport
      options={options}
      selectedOption={{ value: t.StorageClass }}
      onChange={(e) =>
        list
          .item(i)
          .at('StorageClass')
          .text()
          .onChange(e.detail.selectedOption.value ?? '')
      }
    />
  );
  const age = (t: Transition, i: number) => {
    const field = new Draft(t[days], (n) => list.item(i).merge({ [days]: n, Date: undefined })).number();
    return (
      <Input {...field} placeholder={t.Date && `On ${day(t.Date)}`} onChange={(e) => field.onChange(e.detail.value)} />
    );
  };
  return (
    <AttributeEditor
      items={value}
      definition={[
        { label: 'Move to', control: storageClass },
        { label: 'After days', control: age },
      ]}
      addButtonText={add}
      removeButtonText="Remove"
      onAddButtonClick={() => onChange([...value, { StorageClass: 'STANDARD_IA', [days]: 30 }])}
      onRemoveButtonClick={({ detail }) => onChange(value.toSpliced(detail.itemIndex, 1))}
    />
  );
}

function fields(rule: Draft<LifecycleRule>) {
  const [expiration, noncurrent] = [rule.at('Expiration'), rule.at('NoncurrentVersionExpiration')];
  // An expiration has exactly one of its members.
  const { Days, Date: date, ExpiredObjectDeleteMarker } = expiration.value ?? {};
  const days = new Draft(Days, (n) => expiration.onChange(n === undefined ? undefined : { Days: n }));
  return (
    <>
      <TextField label="Name" {...rule.at('ID').text()} />
      <CheckField label="Enabled" {...rule.at('Status').status()} />
      <FilterFields rule={rule} sizes />
      <Box variant="h3" padding="n">
        Current versions
      </Box>
      <TextField
        label="Expire after days"
        description="Without versioning, expired objects are deleted permanently. That applies to existing objects too."
        placeholder={date && `On ${day(date)}`}
        {...days.number()}
      />
      <Transitions list={rule.at('Transitions')} days="Days" add="Add transition" />
      <Box variant="h3" padding="n">
        Noncurrent versions
      </Box>
      <Pair>
        <TextField label="Delete after days" {...noncurrent.at('NoncurrentDays').number()} />
        <TextField label="Newer versions to keep" {...noncurrent.at('NewerNoncurrentVersions').number()} />
      </Pair>
      <Transitions
        list={rule.at('NoncurrentVersionTransitions')}
        days="NoncurrentDays"
        add="Add noncurrent transition"
      />
      <Box variant="h3" padding="n">
        Cleaning up
      </Box>
      <TextField
        label="Abort incomplete uploads after days"
        {...rule.at('AbortIncompleteMultipartUpload').at('DaysAfterInitiation').number()}
      />
      {Days === undefined && !date && (
        <CheckField
          label="Delete expired delete markers"
          description="Those are the markers that have no versions left."
          value={!!ExpiredObjectDeleteMarker}
          onChange={(on) => expiration.onChange(on ? { ExpiredObjectDeleteMarker: true } : undefined)}
        />
      )}
    </>
  );
}

export function Lifecycle({ Bucket }: { Bucket: string }) {
  return (
    <RulesTable<GetBucketLifecycleConfigurationOutput, LifecycleRule>
      title="Lifecycle rules"
      name="lifecycle rule"
      needs="s3:PutLifecycleConfiguration"
      description="Delete old objects, or change their storage class. Rules run when they are saved, and after each midnight (UTC)."
      read={s3(GetBucketLifecycleConfigurationCommand, { Bucket })
        .map(({ $metadata, ...document }) => document)
        .optional('NoSuchLifecycleConfiguration')}
      write={({ Rules, ...minimumSize }) =>
        Rules
          ? s3(PutBucketLifecycleConfigurationCommand, { Bucket, LifecycleConfiguration: { Rules }, ...minimumSize })
          : s3(DeleteBucketLifecycleCommand, { Bucket })
      }
      lists={['Rules']}
      newRule={() => ({ Status: 'Enabled', Filter: {} })}
      idOf={(rule) => rule.ID}
      columns={{
        Name: (rule) => rule.ID,
        Status: (rule) => <State value={rule.Status} />,
        Objects: scopeOf,
        Actions: (rule) => actionsOf(rule).map((text) => <div key={text}>{text}</div>),
      }}
      fields={fields}
      empty="Objects stay until they are deleted."
    />
  );
}
