import type { Call } from '../aws/call';
import { action } from '../parts/action';
import { CheckField, SelectField, TextField } from '../parts/fields';
import { withUnit, yesNo } from '../parts/format';
import { Load } from '../parts/load';
import { changes } from '../parts/named';
import { Panel, Properties } from '../parts/page';
import type { Needs } from '../parts/permissions';
import { preparedAction } from '../parts/prepared';

type Values = Record<string, string>;

/** The labels of attributes by their keys, with the choices if there are any. A key that ends in "enabled" is a switch. */
export type Labels = Record<string, [label: string, ...choices: string[]]>;

export const valuesOf = (out: {
  Attributes?: { Key?: string | undefined; Value?: string | undefined }[] | undefined;
}): Values => Object.fromEntries((out.Attributes ?? []).map(({ Key, Value = '' }) => [Key, Value]));

interface Props {
  needs: Needs;
  labels: Labels;
  call: Call<Values>;
  save: (changed: { Key: string; Value: string }[], all: Values) => Call<unknown>;
}

/** Shows and edits the attributes that have labels. */
export function AttributesPanel({ needs, labels, call, save }: Props) {
  const all = Object.entries(labels).map(([key, [label, ...choices]]) => ({
    key,
    label,
    choices,
    isSwitch: key.endsWith('enabled'),
  }));
  const define = (old: Values) =>
    action({
      label: 'Edit attributes',
      initial: old,
      fields: (form) =>
        all.map(({ key, label, choices, isSwitch }) => {
          const field = { label, ...form.bind(key) };
          if (isSwitch)
            return (
              <CheckField
                key={key}
                label={label}
                value={field.value === 'true'}
                onChange={(on) => field.onChange(`${on}`)}
              />
            );
          return choices.length > 0 ? (
            <SelectField key={key} choices={choices} {...field} />
          ) : (
            <TextField key={key} {...field} />
          );
        }),
      calls: (values) =>
        save(
          changes(Object.entries(values).flatMap(([Key, Value]) => (Value === old[Key] ? [] : { Key, Value }))),
          values,
        ),
      done: 'The attributes are saved.',
    });
  const shown = (values: Values) =>
    Object.fromEntries(
      all.map(({ key, label, isSwitch }) => withUnit(label, isSwitch ? yesNo(values[key] === 'true') : values[key])),
    );
  return (
    <Panel title="Attributes" actions={[preparedAction({ label: 'Edit attributes', needs, call, define })]}>
      <Load call={call}>{(values) => <Properties of={shown(values)} />}</Load>
    </Panel>
  );
}
