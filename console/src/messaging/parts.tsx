// What the pages of queues and of topics share.

import type { Call } from '../aws/call';
import { action } from '../parts/action';
import { TextField } from '../parts/fields';
import { changes } from '../parts/named';
import { Panel } from '../parts/page';
import { PolicyDocument, PolicyField, policyText } from '../parts/policy';

export type Attributes = Record<string, string | undefined>;
export type Setter = (name: string, value: string) => Call<unknown>;
type Labels = Record<string, string>;

export const isFifo = (name: string) => name.endsWith('.fifo');
export const typeOf = (name: string) => (isFifo(name) ? 'FIFO' : 'Standard');

export const labeled = (labels: Labels, attributes: Attributes) =>
  Object.fromEntries(Object.entries(labels).map(([name, label]) => [label, attributes[name]]));

export const creation = (noun: string, call: (name: string) => Call<unknown>) =>
  action({
    label: `Create ${noun}`,
    primary: true,
    initial: { name: '' },
    fields: (form) => (
      <TextField
        label="Name"
        description={`With the ending .fifo, the ${noun} keeps the order of messages.`}
        {...form.bind('name')}
      />
    ),
    calls: ({ name }) => [call(name)],
    done: `The ${noun} is created.`,
  });

export const editSettings = (labels: Labels, old: Attributes, set: Setter) =>
  action({
    label: 'Edit settings',
    initial: old,
    fields: (form) =>
      Object.entries(labels).map(([name, label]) => (
        <TextField key={name} label={label} {...form.bind(name)} value={form.values[name] ?? ''} />
      )),
    calls: (values) =>
      changes(Object.keys(labels).filter((name) => values[name] !== old[name])).map((name) =>
        set(name, values[name] ?? ''),
      ),
    done: 'The settings are saved.',
  });

export const editPolicy = ({ Policy }: Attributes, set: Setter) =>
  action({
    label: 'Edit policy',
    wide: true,
    initial: { text: Policy ? policyText(Policy) : '' },
    fields: (form) => <PolicyField label="Policy" kind="resource" {...form.bind('text')} />,
    calls: ({ text }) => [set('Policy', text)],
    done: 'The policy is saved.',
  });

export const PolicyPanel = ({ text }: { text: string | undefined }) => (
  <Panel title="Policy">
    {text ? <PolicyDocument document={text} /> : 'There is no policy, so only this account has access.'}
  </Panel>
);

export const sending = (label: string, name: string, call: (text: string, order: object) => Call<unknown>) =>
  action({
    label,
    primary: true,
    initial: { text: '', group: '', id: '' },
    fields: (form) => (
      <>
        <TextField label="Body" rows={4} {...form.bind('text')} />
        {isFifo(name) && <TextField label="Group" {...form.bind('group')} />}
        {isFifo(name) && <TextField label="Deduplication ID" {...form.bind('id')} />}
      </>
    ),
    calls: (v) => [call(v.text, { MessageGroupId: v.group || undefined, MessageDeduplicationId: v.id || undefined })],
    done: 'The message is sent.',
  });
