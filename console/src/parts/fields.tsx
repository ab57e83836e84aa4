import Checkbox from '@cloudscape-design/components/checkbox';
import FormField from '@cloudscape-design/components/form-field';
import Input from '@cloudscape-design/components/input';
import Multiselect from '@cloudscape-design/components/multiselect';
import Select from '@cloudscape-design/components/select';
import SpaceBetween from '@cloudscape-design/components/space-between';
import Textarea from '@cloudscape-design/components/textarea';
import { type ReactNode, useEffect, useState } from 'react';
import { Call } from '../aws/call';
import { Failure } from './failure';
import { useCall } from './load';

/** A value and its setter. */
export interface Binding<T> {
  value: T;
  onChange: (value: T) => void;
}

/** The values of a form. `<TextField label="Name" {...form.bind('name')} />` edits one of them. */
export interface Form<V> {
  values: V;
  set: (changes: Partial<V>) => void;
  bind: <K extends keyof V>(name: K) => Binding<V[K]>;
}

export function useForm<V>(initial: V): Form<V> {
  const [values, setValues] = useState(initial);
  const set = (changes: Partial<V>) => setValues((old) => ({ ...old, ...changes }));
  const bind = <K extends keyof V>(name: K) => ({
    value: values[name],
    onChange: (value: V[K]) => setValues((old) => ({ ...old, [name]: value })),
  });
  return { values, set, bind };
}

export interface FieldProps<T> extends Binding<T> {
  label: string;
  description?: ReactNode;
  errorText?: ReactNode;
}

interface TextProps extends FieldProps<string> {
  placeholder?: string;
  type?: 'text' | 'password' | 'number';
  /** Lets a password manager fill the field: "username", "current-password". */
  autoComplete?: string;
  /** Makes the field a text area with this many rows. */
  rows?: number;
}

export function TextField({ value, onChange, placeholder, type, rows, autoComplete, ...field }: TextProps) {
  const common = { value, placeholder, spellcheck: false, autoComplete: autoComplete ?? false };
  return (
    <FormField {...field} stretch>
      {rows ? (
        <Textarea {...common} rows={rows} onChange={({ detail }) => onChange(detail.value)} />
      ) : (
        <Input {...common} type={type} onChange={({ detail }) => onChange(detail.value)} />
      )}
    </FormField>
  );
}

export function CheckField({ label, description, value, onChange }: FieldProps<boolean>) {
  return (
    <Checkbox checked={value} description={description} onChange={({ detail }) => onChange(detail.checked)}>
      {label}
    </Checkbox>
  );
}

export interface Choice {
  value: string;
  label?: string;
  description?: string;
}

type FoundChoices = Call<(string | Choice)[]>;

/** Fixed choices, or a call that finds them. If there may be many, a function that lets the server filter them. */
export type Choices = readonly (string | Choice)[] | FoundChoices | ((filter: string) => FoundChoices);

function useChoices(source: Choices) {
  const [filter, setFilter] = useState('');
  const byServer = typeof source === 'function';
  const choices = byServer ? source(filter) : source;
  const { data, error, loading, reload } = useCall(choices instanceof Call ? choices : undefined);
  const all = choices instanceof Call ? (data ?? []) : choices;
  const options = all.map((choice) => (typeof choice === 'string' ? { value: choice } : choice));
  return {
    find: (value: string) => options.find((option) => option.value === value) ?? (value ? { value } : null),
    only: !filter && options.length === 1 ? options[0]?.value : undefined,
    failure: error && <Failure error={error} retry={reload} />,
    props: {
      options,
      placeholder: 'Choose',
      empty: 'There is nothing to choose',
      loadingText: 'Loading',
      filteringAriaLabel: 'Filter',
      statusType: loading ? ('loading' as const) : ('finished' as const),
      filteringType: byServer ? ('manual' as const) : options.length > 12 ? ('auto' as const) : ('none' as const),
      onLoadItems: (event: { detail: { filteringText: string } }) => setFilter(event.detail.filteringText),
      virtualScroll: options.length > 200,
      expandToViewport: true,
    },
  };
}

/** With preselect, an empty field takes the only choice that there is. */
export function SelectField<T extends string>(props: FieldProps<T> & { choices: Choices; preselect?: boolean }) {
  const { value, onChange, choices, preselect, ...field } = props;
  const { find, only, failure, props: select } = useChoices(choices);
  useEffect(() => {
    if (preselect && only && !value) onChange(only as T);
  }, [preselect, only, value, onChange]);
  // A user who may not list the choices may still know the right one.
  if (failure) {
    return (
      <SpaceBetween size="xs">
        <TextField {...field} value={value} onChange={(text) => onChange(text as T)} />
        {failure}
      </SpaceBetween>
    );
  }
  return (
    <FormField {...field} stretch>
      <Select {...select} selectedOption={find(value)} onChange={(e) => onChange(e.detail.selectedOption.value as T)} />
    </FormField>
  );
}

export function MultiselectField({ value, onChange, choices, ...field }: FieldProps<string[]> & { choices: Choices }) {
  const { find, failure, props: select } = useChoices(choices);
  return (
    <FormField {...field} stretch>
      {failure || (
        <Multiselect
          {...select}
          selectedOptions={value.flatMap((v) => find(v) ?? []).map((o) => ({ ...o, label: o.label ?? o.value }))}
          deselectAriaLabel={(option) => `Remove ${option.label ?? option.value}`}
          onChange={({ detail }) => onChange(detail.selectedOptions.flatMap((option) => option.value ?? []))}
        />
      )}
    </FormField>
  );
}
