import Button from '@cloudscape-design/components/button';
import type { ReactNode } from 'react';
import { type Binding, TextField } from './fields';
import { withUnit } from './format';

/** Puts short fields side by side, as far as the width allows. */
export const Columns = ({ children }: { children: ReactNode }) => (
  <div
    style={{ display: 'grid', gap: 16, alignItems: 'end', gridTemplateColumns: 'repeat(auto-fit, minmax(150px, 1fr))' }}
  >
    {children}
  </div>
);

/** Describes numeric parameters by their labels. A form keeps them as text, and an empty field omits its parameter. */
export function numbers<K extends string>(labels: Record<K, string>) {
  const keys = Object.keys(labels) as K[];
  const each = <T,>(f: (key: K) => T) => Object.fromEntries(keys.map((key) => [key, f(key)])) as Record<K, T>;
  type Source = Partial<Record<K, number | undefined>>;
  return {
    initial: (source: Source = {}) => each((key) => String(source[key] ?? '')),
    fields: (form: { bind: (key: K) => Binding<string> }) =>
      keys.map((key) => <TextField key={key} label={labels[key]} {...form.bind(key)} />),
    /** Throws if a field has something other than a number. */
    read: (values: Record<K, string>) =>
      each((key) => {
        if (!Number.isFinite(+values[key])) throw new Error(`${labels[key]} must be a number.`);
        return values[key].trim() ? +values[key] : undefined;
      }),
    properties: (source: Source = {}) => Object.fromEntries(keys.map((key) => withUnit(labels[key], source[key]))),
    columns: Object.fromEntries(
      keys.map((key) => [withUnit(labels[key])[0], (row: Source) => withUnit(labels[key], row[key])[1]]),
    ),
  };
}

interface RowsProps<T> extends Binding<T[]> {
  /** The singular name of a row: "condition". */
  noun: string;
  /** The values of a new row. */
  blank: T;
  children: (row: { values: T; bind: <K extends keyof T>(key: K) => Binding<T[K]> }) => ReactNode;
}

/** Edits a list, each of whose items has the same fields. */
export function RowsField<T>({ value, onChange, noun, blank, children }: RowsProps<T>) {
  const control = (values: T, index: number) => (
    <Columns>
      {children({
        values,
        bind: (key) => ({ value: values[key], onChange: (v) => onChange(value.with(index, { ...values, [key]: v })) }),
      })}
    </Columns>
  );
  return (
    <div style={{ display: 'grid', gap: 12, gridTemplateColumns: 'minmax(0, 1fr)' }}>
      {value.map((values, index) => (
        <div
          key={index}
          style={{ display: 'grid', gap: 8, alignItems: 'end', gridTemplateColumns: 'minmax(0, 1fr) auto' }}
        >
          {control(values, index)}
          <Button
            variant="icon"
            iconName="remove"
            formAction="none"
            ariaLabel={`Remove ${noun} ${index + 1}`}
            onClick={() => onChange(value.toSpliced(index, 1))}
          />
        </div>
      ))}
      <div>
        <Button formAction="none" onClick={() => onChange([...value, blank])}>{`Add ${noun}`}</Button>
      </div>
    </div>
  );
}
