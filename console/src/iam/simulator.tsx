import { type ContextEntry, SimulateCustomPolicyCommand, SimulatePrincipalPolicyCommand } from '@aws-sdk/client-iam';
import Box from '@cloudscape-design/components/box';
import Button from '@cloudscape-design/components/button';
import ColumnLayout from '@cloudscape-design/components/column-layout';
import { useState } from 'react';
import { allPages } from '../aws/call';
import { iam } from '../aws/iam';
import { CommandLine } from '../parts/action';
import { CheckField, SelectField, TextField, useForm } from '../parts/fields';
import { Load, useReloadAll } from '../parts/load';
import { Page, Panel, Stack } from '../parts/page';
import { PolicyField } from '../parts/policy';
import { navigate, url } from '../parts/url';
import { examplePolicy, groups, newPolicy, roles, users } from './lists';
import { entityOf, lastName, lines, words } from './names';
import { Results } from './simulation-results';

const choice = ({ Arn = '' }: { Arn?: string | undefined }) => ({ value: Arn, label: lastName(Arn) });

const principals = {
  user: users.map((all) => all.map(choice)),
  group: groups.map((all) => all.map(choice)),
  role: roles.map((all) => all.map(choice)),
};

const sources = [
  { value: 'user', label: 'A user' },
  { value: 'group', label: 'A group' },
  { value: 'role', label: 'A role' },
  { value: 'custom', label: 'A custom policy' },
];

/** Returns the values of the form. The URL has all but the documents, which may be too long for it. */
function fromURL() {
  const get = (name: string) => new URLSearchParams(location.search).get(name) ?? '';
  return {
    source: (entityOf(get('principal'))?.kind ?? 'user') as keyof typeof principals | 'custom',
    principal: get('principal'),
    actions: get('actions'),
    resources: get('resources'),
    context: get('context'),
    policy: examplePolicy,
    withResourcePolicy: false,
    resourcePolicy: newPolicy({ Effect: 'Allow', Principal: '*', Action: 's3:GetObject', Resource: 'arn:aws:s3:::*' }),
  };
}

type Values = ReturnType<typeof fromURL>;

function contextEntries(text: string): ContextEntry[] {
  const keys = new Map<string, string[]>();
  for (const line of lines(text)) {
    const [, key, value = ''] = line.match(/^(.+?)\s*=\s*(.*)$/) ?? [];
    if (!key) throw new Error(`Write the context as key=value, unlike "${line}".`);
    keys.set(key, [...(keys.get(key) ?? []), value]);
  }
  return [...keys].map(([ContextKeyName, ContextKeyValues]) => ({
    ContextKeyName,
    ContextKeyValues,
    ContextKeyType: ContextKeyValues.length > 1 ? 'stringList' : 'string',
  }));
}

/** Only a user or a role can be named by a resource policy. */
const takesResourcePolicy = ({ source }: Values) => source === 'user' || source === 'role';

/** Returns the simulation that the values describe, or a sentence about what they lack. */
function plan(values: Values) {
  const [ActionNames, resources] = [[...new Set(words(values.actions))], lines(values.resources)];
  const custom = values.source === 'custom';
  if (!custom && !values.principal) return `Choose a ${values.source}.`;
  if (ActionNames.length === 0) return 'Enter an action.';
  let entries: ContextEntry[];
  try {
    entries = contextEntries(values.context);
  } catch (error) {
    return (error as Error).message;
  }
  const request = {
    ActionNames,
    ResourceArns: resources.length > 0 ? resources : undefined,
    ContextEntries: entries.length > 0 ? entries : undefined,
  };
  const ResourcePolicy = values.withResourcePolicy && takesResourcePolicy(values) ? values.resourcePolicy : undefined;
  const call = allPages((Marker) =>
    (custom
      ? iam(SimulateCustomPolicyCommand, { PolicyInputList: [values.policy], ...request, Marker })
      : iam(SimulatePrincipalPolicyCommand, { PolicySourceArn: values.principal, ...request, ResourcePolicy, Marker })
    ).map((out) => ({ items: out.EvaluationResults ?? [], next: out.Marker })),
  );
  const documents = { 'PolicyInputList.1': custom ? values.policy : undefined, ResourcePolicy };
  return { call, documents, principal: custom ? undefined : values.principal };
}

/** Scrolls to the results, which the form may push out of sight. */
const reveal = (element: HTMLElement | null) => element?.scrollIntoView({ block: 'nearest' });

export function Simulator() {
  const form = useForm(fromURL());
  const { source, actions, resources, context, withResourcePolicy } = form.values;
  const planned = plan(form.values);
  const [submitted, setSubmitted] = useState(planned);
  const reloadAll = useReloadAll();
  // Results that belong to other values than those of the form would mislead.
  const current =
    typeof planned !== 'string' && typeof submitted !== 'string' && planned.call.key === submitted.call.key;
  function submit() {
    if (typeof planned === 'string') return;
    navigate(url('/iam/simulator', { principal: planned.principal, actions, resources, context }), { replace: true });
    setSubmitted(planned);
    if (current) reloadAll();
  }
  return (
    <Page title="Policy simulator" description="Evaluates policies for requests without running them.">
      <Panel title="Requests">
        <Stack>
          <ColumnLayout columns={2}>
            <Stack>
              <SelectField
                label="Policy source"
                choices={sources}
                value={source}
                onChange={(chosen) => form.set({ source: chosen, principal: '' })}
              />
              {source === 'custom' ? (
                <PolicyField label="Policy" kind="identity" {...form.bind('policy')} />
              ) : (
                <SelectField label="Name" choices={principals[source]} {...form.bind('principal')} />
              )}
              {takesResourcePolicy(form.values) && (
                <CheckField
                  label="Add a resource policy"
                  description="The simulator does not read the stored policies of buckets, keys and roles."
                  {...form.bind('withResourcePolicy')}
                />
              )}
              {takesResourcePolicy(form.values) && withResourcePolicy && (
                <PolicyField label="Resource policy" kind="resource" {...form.bind('resourcePolicy')} />
              )}
            </Stack>
            <Stack>
              <TextField label="Actions" placeholder="s3:GetObject s3:PutObject" {...form.bind('actions')} />
              <TextField
                label="Resources"
                description="One ARN per line. Without any, the resource is *."
                placeholder="arn:aws:s3:::bucket/key"
                rows={2}
                {...form.bind('resources')}
              />
              <TextField
                label="Context"
                description="One condition key per line. Repeat a key to give it several values."
                placeholder="aws:SourceIp=192.0.2.7"
                rows={2}
                {...form.bind('context')}
              />
            </Stack>
          </ColumnLayout>
          {typeof planned === 'string' ? (
            <Box color="text-body-secondary">{planned}</Box>
          ) : (
            <CommandLine calls={[planned.call]} />
          )}
          <div>
            <Button variant="primary" disabled={typeof planned === 'string'} onClick={submit}>
              Simulate
            </Button>
          </div>
        </Stack>
      </Panel>
      {current && (
        <Panel title="Results">
          <Load call={planned.call}>
            {(results) => (
              <div ref={reveal} style={{ scrollMargin: '180px 0 240px' }}>
                <Results results={results} principal={planned.principal} documents={planned.documents} />
              </div>
            )}
          </Load>
        </Panel>
      )}
    </Page>
  );
}
