import {
  CreateSecretCommand,
  DeleteResourcePolicyCommand,
  DeleteSecretCommand,
  DescribeSecretCommand,
  GetResourcePolicyCommand,
  GetSecretValueCommand,
  ListSecretVersionIdsCommand,
  PutResourcePolicyCommand,
  PutSecretValueCommand,
  RestoreSecretCommand,
  type SecretListEntry,
  TagResourceCommand,
  UntagResourceCommand,
} from '@aws-sdk/client-secrets-manager';
import Button from '@cloudscape-design/components/button';
import { useState } from 'react';
import type { Call } from '../aws/call';
import { secrets } from '../aws/secretsmanager';
import { action } from '../parts/action';
import { kmsKeyLink } from '../parts/arn';
import { TextField } from '../parts/fields';
import { time } from '../parts/format';
import { Load } from '../parts/load';
import { deletion, useName } from '../parts/named';
import { DetailPage, Panel } from '../parts/page';
import { PolicyDocument, PolicyField } from '../parts/policy';
import { ResourceTable } from '../parts/table';
import { TagsPanel } from '../parts/tags';
import { findSecrets, secretURL } from './search';

type Of = { SecretId: string | undefined };

/** The command line does not show the value. */
const withValue = (value: string, call: (value?: string) => Call<unknown>) =>
  call(value).shownAs(`${call().cli} --secret-string "$PASSWORD"`);

const create = () =>
  action({
    label: 'Create secret',
    needs: 'secretsmanager:CreateSecret',
    primary: true,
    initial: { Name: '', value: '', key: '', description: '' },
    fields: (form) => (
      <>
        <TextField label="Name" {...form.bind('Name')} />
        <TextField label="Value" rows={3} {...form.bind('value')} />
        <TextField label="KMS key" placeholder="alias/aws/secretsmanager" {...form.bind('key')} />
        <TextField label="Description" {...form.bind('description')} />
      </>
    ),
    calls: ({ Name, value, key, description }) => [
      withValue(value, (SecretString) =>
        secrets(CreateSecretCommand, {
          Name,
          SecretString,
          KmsKeyId: key || undefined,
          Description: description || undefined,
        }),
      ),
    ],
    done: 'The secret is created.',
  });

const put = (of: Of) =>
  action({
    label: 'Set value',
    needs: 'secretsmanager:PutSecretValue',
    initial: { value: '' },
    fields: (form) => <TextField label="Value" rows={3} {...form.bind('value')} />,
    calls: ({ value }) => [withValue(value, (SecretString) => secrets(PutSecretValueCommand, { ...of, SecretString }))],
    done: 'The secret has a new version.',
  });

const restore = (of: Of) =>
  action({
    label: 'Restore',
    needs: 'secretsmanager:RestoreSecret',
    calls: () => [secrets(RestoreSecretCommand, of)],
    done: 'The secret is restored.',
  });

const remove = (rows: SecretListEntry[]) =>
  deletion(rows, {
    noun: 'secret',
    needs: 'secretsmanager:DeleteSecret',
    name: (s) => s.Name,
    call: ({ ARN }) => secrets(DeleteSecretCommand, { SecretId: ARN }),
    next: '/secretsmanager/secrets',
    note: 'Nobody can read a deleted secret. You can restore it for 30 days.',
  });

const editPolicy = (of: Of, ResourcePolicy = '') =>
  action({
    label: 'Edit policy',
    needs: ['secretsmanager:PutResourcePolicy', 'secretsmanager:DeleteResourcePolicy'],
    initial: { ResourcePolicy },
    fields: (form) => (
      <PolicyField
        label="Policy"
        description="Leave empty to remove the policy."
        kind="resource"
        {...form.bind('ResourcePolicy')}
      />
    ),
    calls: (policy): Call<unknown>[] => [
      policy.ResourcePolicy.trim()
        ? secrets(PutResourcePolicyCommand, { ...of, ...policy, BlockPublicPolicy: true })
        : secrets(DeleteResourcePolicyCommand, of),
    ],
    done: 'The policy is saved.',
  });

export function Secrets() {
  return (
    <ResourceTable
      page
      title="Secrets"
      filter="Find by words of the name, the description or the tags"
      rows={findSecrets}
      id={(s) => s.Name ?? ''}
      href={(s) => secretURL(s.Name)}
      columns={{
        Name: (s) => s.Name,
        Description: (s) => s.Description,
        'Last modified': (s) => time(s.LastChangedDate),
        Deleted: (s) => time(s.DeletedDate),
      }}
      empty="There are no secrets yet. A secret holds a password or a key that applications read by name."
      actions={(selected) => [remove(selected), create()]}
    />
  );
}

function Value(of: Of) {
  const [shown, show] = useState(false);
  return (
    <Panel title="Value">
      {shown ? (
        <Load call={secrets(GetSecretValueCommand, of)}>
          {(out) => <pre>{out.SecretString ?? `${out.SecretBinary?.length} bytes of binary data`}</pre>}
        </Load>
      ) : (
        <Button onClick={() => show(true)}>Show the decrypted value</Button>
      )}
    </Panel>
  );
}

const Versions = (of: Of) => (
  <ResourceTable
    title="Versions"
    rows={secrets(ListSecretVersionIdsCommand, { ...of, IncludeDeprecated: true }).map((out) => out.Versions ?? [])}
    id={(v) => v.VersionId ?? ''}
    columns={{
      Version: (v) => v.VersionId,
      Stages: (v) => v.VersionStages?.join(', '),
      Created: (v) => time(v.CreatedDate),
    }}
  />
);

const Policy = (of: Of) => (
  <Load call={secrets(GetResourcePolicyCommand, of)}>
    {({ ResourcePolicy }) => (
      <Panel title="Resource policy" actions={[editPolicy(of, ResourcePolicy)]}>
        {ResourcePolicy ? <PolicyDocument document={ResourcePolicy} /> : 'The secret has no policy.'}
      </Panel>
    )}
  </Load>
);

const Tags = (of: Of) => (
  <TagsPanel
    needs={['secretsmanager:UntagResource', 'secretsmanager:TagResource']}
    tags={secrets(DescribeSecretCommand, of).map(({ Tags = [] }) =>
      Tags.map(({ Key = '', Value = '' }) => ({ Key, Value })),
    )}
    save={({ changed, removed }) => [
      ...(removed.length > 0 ? [secrets(UntagResourceCommand, { ...of, TagKeys: removed })] : []),
      ...(changed.length > 0 ? [secrets(TagResourceCommand, { ...of, Tags: changed })] : []),
    ]}
  />
);

export function Secret() {
  const of = { SecretId: useName() };
  return (
    <DetailPage
      title={of.SecretId}
      call={secrets(DescribeSecretCommand, of)}
      properties={(s) => ({
        ARN: s.ARN,
        'KMS key': kmsKeyLink(s.KmsKeyId) ?? 'alias/aws/secretsmanager',
        Description: s.Description,
        'Last modified': time(s.LastChangedDate),
        Deleted: time(s.DeletedDate),
      })}
      actions={(s) => (s.DeletedDate ? [restore(of)] : [put(of), remove([s])])}
      tabs={() => ({
        Value: <Value {...of} />,
        Versions: <Versions {...of} />,
        Policy: <Policy {...of} />,
        Tags: <Tags {...of} />,
      })}
    />
  );
}
