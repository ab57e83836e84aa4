import { type ReactNode, useState } from 'react';
import { type Binding, type FieldProps, TextField } from '../../parts/fields';

/**
 * A place in a document that is being edited. A form changes only the places that it has fields for, so the members
 * that the form does not know stay as they are.
 */
export class Draft<T> implements Binding<T | undefined> {
  constructor(
    readonly value: T | undefined,
    readonly onChange: (value: T | undefined) => void,
  ) {}

  /** Changes several members. Undefined removes a member, and an object goes with its last member. */
  merge(changes: Partial<T>) {
    const members = Object.entries({ ...this.value, ...changes }).filter(([, value]) => value !== undefined);
    this.onChange(members.length > 0 ? (Object.fromEntries(members) as T) : undefined);
  }

  at<K extends keyof T>(name: K): Draft<NonNullable<T[K]>> {
    const member = this.value?.[name] as NonNullable<T[K]> | undefined;
    return new Draft(member, (value) => this.merge({ [name]: value } as Partial<T>));
  }

  item<I extends object>(this: Draft<I[]>, index: number): Draft<I> {
    return new Draft(this.value?.[index], (item = {} as I) =>
      this.onChange((this.value ?? []).toSpliced(index, 1, item)),
    );
  }

  /** The bindings for fields. An empty field stands for a missing member. */
  text<S extends string>(this: Draft<S>): Binding<string> {
    return { value: this.value ?? '', onChange: (text) => this.onChange((text as S) || undefined) };
  }

  number(this: Draft<number>): Binding<string> & { type: 'number' } {
    const onChange = (text: string) => this.onChange(text ? Number(text) : undefined);
    return { type: 'number', value: `${this.value ?? ''}`, onChange };
  }

  list<I>(this: Draft<I[]>): Binding<I[]> {
    return { value: this.value ?? [], onChange: (items) => this.onChange(items.length > 0 ? items : undefined) };
  }

  flag(this: Draft<boolean>): Binding<boolean> {
    return { value: !!this.value, onChange: this.onChange };
  }

  status(this: Draft<'Enabled' | 'Disabled'>): Binding<boolean> {
    return { value: this.value === 'Enabled', onChange: (on) => this.onChange(on ? 'Enabled' : 'Disabled') };
  }
}

/** Edits a list of strings, one per line. */
export function LinesField({ value, onChange, ...field }: FieldProps<string[]> & { placeholder?: string }) {
  const [text, setText] = useState(value.join('\n'));
  const change = (typed: string) => {
    setText(typed);
    onChange(typed.split('\n').flatMap((line) => line.trim() || []));
  };
  return <TextField {...field} rows={2} value={text} onChange={change} />;
}

/** Puts two short fields beside each other. */
export const Pair = ({ children }: { children: ReactNode }) => (
  <div style={{ display: 'grid', gap: 16, gridTemplateColumns: 'repeat(2, minmax(0, 1fr))', alignItems: 'end' }}>
    {children}
  </div>
);
