import {
  AddTagsToResourceCommand,
  DeleteParameterCommand,
  DescribeParametersCommand,
  GetParameterCommand,
  GetParameterHistoryCommand,
  LabelParameterVersionCommand,
  ListTagsForResourceCommand,
  type ParameterHistory,
  type ParameterMetadata,
  type ParameterType,
  PutParameterCommand,
  type PutParameterRequest,
  RemoveTagsFromResourceCommand,
  UnlabelParameterVersionCommand,
} from '@aws-sdk/client-ssm';
import Button from '@cloudscape-design/components/button';
import { useState } from 'react';
import { ssm } from '../aws/ssm';
import { action } from '../parts/action';
import { arnLinks, kmsKeyLink } from '../parts/arn';
import { SelectField, TextField } from '../parts/fields';
import { time } from '../parts/format';
import { Load } from '../parts/load';
import { changes, deletion, forMissing, forOne, useName } from '../parts/named';
import { DetailPage, Panel } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { type Tag, TagsField, TagsPanel } from '../parts/tags';
import { findParameters, parameterURL } from './search';

/** The command line of a SecureString does not show the value. */
function put({ Value, ...settings }: PutParameterRequest) {
  const call = ssm(PutParameterCommand, { ...settings, Value });
  if (settings.Type !== 'SecureString') return call;
  return call.shownAs(`${ssm(PutParameterCommand, { ...settings, Value: undefined }).cli} --value "$PASSWORD"`);
}

const create = () =>
  action({
    label: 'Create parameter',
    needs: 'ssm:PutParameter',
    primary: true,
    initial: { Name: '', Type: 'String' as ParameterType, Value: '', key: '', description: '', tags: [] as Tag[] },
    fields: (form) => (
      <>
        <TextField label="Name" description="A name, or a path such as /app/db/password." {...form.bind('Name')} />
        <SelectField label="Type" choices={['String', 'StringList', 'SecureString']} {...form.bind('Type')} />
        {form.values.Type === 'SecureString' && (
          <TextField label="KMS key" placeholder="alias/aws/ssm" {...form.bind('key')} />
        )}
        <TextField label="Value" rows={3} {...form.bind('Value')} />
        <TextField label="Description" {...form.bind('description')} />
        <TagsField {...form.bind('tags')} />
      </>
    ),
    calls: ({ key, description, tags, ...p }) => [
      put({
        ...p,
        KeyId: (p.Type === 'SecureString' && key) || undefined,
        Description: description || undefined,
        Tags: tags.length > 0 ? tags : undefined,
      }),
    ],
    done: 'The parameter is created.',
  });

const edit = ({ Name, Type, KeyId }: ParameterMetadata) =>
  action({
    label: 'Set value',
    needs: 'ssm:PutParameter',
    initial: { Value: '' },
    fields: (form) => <TextField label="Value" rows={3} {...form.bind('Value')} />,
    calls: ({ Value }) => [put({ Name, Type, KeyId, Value, Overwrite: true })],
    done: 'The parameter has a new version.',
  });

const remove = (rows: ParameterMetadata[]) =>
  deletion(rows, {
    noun: 'parameter',
    needs: 'ssm:DeleteParameter',
    name: (p) => p.Name,
    call: ({ Name }) => ssm(DeleteParameterCommand, { Name }),
    next: '/ssm/parameters',
    note: 'All versions are deleted too.',
  });

const editLabels = ({ Name, Version: ParameterVersion, Labels: old = [] }: ParameterHistory) =>
  action({
    label: 'Edit labels',
    needs: ['ssm:UnlabelParameterVersion', 'ssm:LabelParameterVersion'],
    initial: { text: old.join(' ') },
    fields: (form) => <TextField label="Labels" description="Separated by spaces." {...form.bind('text')} />,
    calls: ({ text }) => {
      const labels = text.split(/\s+/).filter(Boolean);
      return changes(
        forMissing(old, labels, (Labels) => ssm(UnlabelParameterVersionCommand, { Name, ParameterVersion, Labels })),
        forMissing(labels, old, (Labels) =>
          ssm(LabelParameterVersionCommand, { Name, ParameterVersion, Labels }).map(({ InvalidLabels = [] }) => {
            if (InvalidLabels.length > 0) throw new Error(`These labels are not valid: ${InvalidLabels.join(', ')}.`);
            return Labels;
          }),
        ),
      );
    },
    done: 'The labels are saved.',
  });

export function Parameters() {
  return (
    <ResourceTable
      page
      title="Parameters"
      filter="Find by a part of the name"
      rows={findParameters}
      id={(p) => p.Name ?? ''}
      href={(p) => parameterURL(p.Name)}
      columns={{
        Name: (p) => p.Name,
        Type: (p) => p.Type,
        Version: (p) => p.Version,
        'Last modified': (p) => time(p.LastModifiedDate),
        Description: (p) => p.Description,
      }}
      empty="There are no parameters yet. A parameter holds a setting or a secret that applications read by name."
      actions={(rows) => [forOne('Set value', 'ssm:PutParameter', rows, edit), remove(rows), create()]}
    />
  );
}

/** A SecureString is decrypted only on request. */
function Value({ Name, Type }: ParameterMetadata) {
  const [shown, show] = useState(Type !== 'SecureString');
  return (
    <Panel title="Value">
      {shown ? (
        <Load call={ssm(GetParameterCommand, { Name, WithDecryption: true })}>
          {(out) => <pre>{out.Parameter?.Value}</pre>}
        </Load>
      ) : (
        <Button onClick={() => show(true)}>Show the decrypted value</Button>
      )}
    </Panel>
  );
}

function Versions({ Name }: ParameterMetadata) {
  const rows = (_: string, NextToken?: string) =>
    ssm(GetParameterHistoryCommand, { Name, NextToken }).map((out) => ({
      items: out.Parameters ?? [],
      next: out.NextToken,
    }));
  return (
    <ResourceTable
      title="Versions"
      filter={false}
      rows={rows}
      id={(v) => `${v.Version}`}
      columns={{
        Version: (v) => v.Version,
        Value: (v) => (v.Type === 'SecureString' ? 'Encrypted' : v.Value),
        Labels: (v) => v.Labels?.join(', '),
        'Last modified': (v) => time(v.LastModifiedDate),
        'Modified by': (v) => arnLinks(v.LastModifiedUser),
      }}
      actions={(selected) => [
        forOne('Edit labels', ['ssm:UnlabelParameterVersion', 'ssm:LabelParameterVersion'], selected, editLabels),
      ]}
    />
  );
}

function Tags({ Name }: ParameterMetadata) {
  const of = { ResourceType: 'Parameter' as const, ResourceId: Name };
  const tags = ssm(ListTagsForResourceCommand, of).map(({ TagList = [] }) =>
    TagList.map(({ Key = '', Value = '' }) => ({ Key, Value })),
  );
  return (
    <TagsPanel
      needs={['ssm:RemoveTagsFromResource', 'ssm:AddTagsToResource']}
      tags={tags}
      save={({ changed, removed }) => [
        ...(removed.length > 0 ? [ssm(RemoveTagsFromResourceCommand, { ...of, TagKeys: removed })] : []),
        ...(changed.length > 0 ? [ssm(AddTagsToResourceCommand, { ...of, Tags: changed })] : []),
      ]}
    />
  );
}

export function Parameter() {
  const name = useName();
  const call = ssm(DescribeParametersCommand, { ParameterFilters: [{ Key: 'Name', Values: [name] }] }).map((out) => {
    const found = out.Parameters?.[0];
    if (!found) throw new Error(`The parameter ${name} does not exist.`);
    return found;
  });
  return (
    <DetailPage
      title={name}
      call={call}
      properties={(p) => ({
        ARN: p.ARN,
        Type: p.Type,
        Tier: p.Tier,
        'Data type': p.DataType,
        'KMS key': kmsKeyLink(p.KeyId),
        Version: p.Version,
        'Last modified': time(p.LastModifiedDate),
        Description: p.Description,
      })}
      actions={(p) => [edit(p), remove([p])]}
      tabs={(p) => ({ Value: <Value {...p} />, Versions: <Versions {...p} />, Tags: <Tags {...p} /> })}
    />
  );
}
