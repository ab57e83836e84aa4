// What the pages of queues and of topics share.

import type { Call } from '../aws/call';
import { action } from '../parts/action';
import { kmsKeyLink } from '../parts/arn';
import { TextField } from '../parts/fields';
import { withUnit } from '../parts/format';
import { changes } from '../parts/named';
import { Panel } from '../parts/page';
import type { Needs } from '../parts/permissions';
import { PolicyDocument, PolicyField, policyText } from '../parts/policy';

export type Attributes = Record<string, string | undefined>;
export type Setter = (name: string, value: string) => Call<unknown>;
type Labels = Record<string, string>;

export const isFifo = (name: string) => name.endsWith('.fifo');
export const typeOf = (name: string) => (isFifo(name) ? 'FIFO' : 'Standard');

export const labeled = (labels: Labels, attributes: Attributes) => ({
  ...Object.fromEntries(Object.entries(labels).map(([name, label]) => withUnit(label, attributes[name]))),
  'KMS key': kmsKeyLink(attributes.KmsMasterKeyId),
});

export const creation = (noun: string, needs: Needs, call: (name: string) => Call<unknown>) =>
  action({
    label: `Create ${noun}`,
    needs,
    primary: true,
    initial: { name: '' },
    fields: (form) => (
      <TextField
        label="Name"
        description={`A name that ends in .fifo creates a FIFO ${noun}, which preserves message order.`}
        {...form.bind('name')}
      />
    ),
    calls: ({ name }) => [call(name)],
    done: `The ${noun} is created.`,
  });

export const editSettings = (needs: Needs, labels: Labels, old: Attributes, set: Setter) =>
  action({
    label: 'Edit settings',
    needs,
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

export const editPolicy = (needs: Needs, { Policy }: Attributes, set: Setter) =>
  action({
    label: 'Edit policy',
    needs,
    wide: true,
    initial: { text: Policy ? policyText(Policy) : '' },
    fields: (form) => <PolicyField label="Policy" kind="resource" {...form.bind('text')} />,
    calls: ({ text }) => [set('Policy', text)],
    done: 'The policy is saved.',
  });

export const PolicyPanel = ({ text }: { text: string | undefined }) => (
  <Panel title="Access policy">
    {text ? <PolicyDocument document={text} /> : 'There is no policy, so only this account has access.'}
  </Panel>
);

export const sending = (
  label: string,
  needs: Needs,
  name: string,
  call: (text: string, order: object) => Call<unknown>,
) =>
  action({
    label,
    needs,
    primary: true,
    initial: { text: '', group: '', id: '' },
    fields: (form) => (
      <>
        <TextField label="Message body" rows={4} {...form.bind('text')} />
        {isFifo(name) && <TextField label="Message group ID" {...form.bind('group')} />}
        {isFifo(name) && <TextField label="Message deduplication ID" {...form.bind('id')} />}
      </>
    ),
    calls: (v) => [call(v.text, { MessageGroupId: v.group || undefined, MessageDeduplicationId: v.id || undefined })],
    done:
      needs === 'sns:Publish'
        ? 'The message is published. The Subscriptions tab shows delivery failures.'
        : 'The message is sent.',
  });
