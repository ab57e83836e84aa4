import { CreateAliasCommand, DeleteAliasCommand, UpdateAliasCommand } from '@aws-sdk/client-kms';
import { kms } from '../aws/kms';
import { action } from '../parts/action';
import { SelectField, TextField } from '../parts/fields';
import { time } from '../parts/format';
import { ResourceTable } from '../parts/table';
import { listAliases } from './listing';

/** Returns the name of an alias, which users may type without its prefix. */
export const aliasName = (typed: string) => `alias/${typed.replace(/^alias\//, '')}`;

const createAlias = (TargetKeyId: string) =>
  action({
    label: 'Create alias',
    needs: 'kms:CreateAlias',
    initial: { alias: '' },
    fields: (form) => <TextField label="Alias" description="Letters, digits, /, _ and -." {...form.bind('alias')} />,
    calls: ({ alias }) => kms(CreateAliasCommand, { AliasName: aliasName(alias), TargetKeyId }),
    done: (_, { alias }) => `${aliasName(alias)} is created.`,
  });

const moveAlias = (TargetKeyId: string) =>
  action({
    label: 'Move alias here',
    needs: 'kms:UpdateAlias',
    initial: { AliasName: '' },
    fields: (form) => (
      <SelectField
        label="Alias"
        description="Requests that name the alias will use this key. Existing data still needs the previous key."
        choices={listAliases().map((all) =>
          all
            .filter((alias) => alias.TargetKeyId !== TargetKeyId && !alias.AliasName?.startsWith('alias/aws/'))
            .map((alias) => ({ value: alias.AliasName ?? '', description: alias.TargetKeyId })),
        )}
        {...form.bind('AliasName')}
      />
    ),
    calls: ({ AliasName }) => {
      if (!AliasName) throw new Error('Choose an alias of another key.');
      return kms(UpdateAliasCommand, { AliasName, TargetKeyId });
    },
    done: (_, { AliasName }) => `${AliasName} now names this key.`,
  });

const deleteAliases = (names: string[]) =>
  action({
    label: 'Delete alias',
    needs: 'kms:DeleteAlias',
    disabled: names.length === 0,
    destroys: names,
    fields: () => 'The key stays. Requests that name the alias will fail.',
    calls: () => names.map((AliasName) => kms(DeleteAliasCommand, { AliasName })),
    done: `Deleted: ${names.join(', ')}.`,
  });

export function Aliases({ id, managed }: { id: string; managed: boolean }) {
  return (
    <ResourceTable
      title="Aliases"
      rows={listAliases(id)}
      id={(alias) => alias.AliasName ?? ''}
      columns={{ Name: (a) => a.AliasName, ARN: (a) => a.AliasArn, 'Last modified': (a) => time(a.LastUpdatedDate) }}
      actions={(selected) =>
        managed ? [] : [deleteAliases(selected.map((a) => a.AliasName ?? '')), moveAlias(id), createAlias(id)]
      }
    />
  );
}
