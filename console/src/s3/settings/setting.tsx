import Box from '@cloudscape-design/components/box';
import type { ReactNode } from 'react';
import { Call } from '../../aws/call';
import { action } from '../../parts/action';
import { Code } from '../../parts/format';
import { Load, useCall } from '../../parts/load';
import { Panel } from '../../parts/page';
import type { Needs } from '../../parts/permissions';
import { ResourceTable } from '../../parts/table';
import { Draft } from './draft';

/** A document of a bucket, which S3 reads and writes only as a whole. */
export interface Setting<D> {
  needs: Needs;
  title: string;
  description: ReactNode;
  /** The result is undefined if the bucket has no such document. */
  read: Call<D | undefined>;
  write: (document: D) => Call<unknown>;
}

/** Returns a call that does not overwrite what somebody else has stored since `seen` was read. */
export function unlessChanged<D>(read: Call<D>, seen: D, write: Call<unknown>) {
  return Call.of(write.cli, async (signal) => {
    if (JSON.stringify(await read.run(signal)) !== JSON.stringify(seen)) {
      throw new Error('Somebody has changed this setting in the meantime. Nothing is saved. Cancel, and start again.');
    }
    return write.run(signal);
  });
}

const column = { display: 'grid', gap: 16, gridTemplateColumns: 'minmax(0, 1fr)', alignContent: 'start' };

/** Returns an action whose dialog has the form beside the document that it writes. */
function edit<D>(label: string, setting: Setting<D>, seen: D | undefined, initial: D, fields: Fields<D>) {
  return action({
    label,
    needs: setting.needs,
    wide: true,
    initial: { document: initial },
    fields: ({ values: { document }, set }) => (
      <div style={{ display: 'flex', flexWrap: 'wrap', gap: 24 }}>
        <div style={{ ...column, flex: '5 1 300px' }}>
          {fields(new Draft(document, (changed = {} as D) => set({ document: changed })))}
        </div>
        <div style={{ flex: '4 1 260px', minWidth: 0 }}>
          <Box variant="awsui-key-label">Document</Box>
          <Code name="document" text={JSON.stringify(document, null, 2)} />
        </div>
      </div>
    ),
    calls: ({ document }) => unlessChanged(setting.read, seen, setting.write(document)),
    done: `Saved: ${setting.title}.`,
  });
}

type Fields<D> = (document: Draft<D>) => ReactNode;

interface PanelProps<D> extends Setting<D> {
  /** The name of the setting in the buttons: "versioning". */
  name: string;
  /** The document that the form starts with if the bucket has none. */
  initial: D;
  fields: Fields<D>;
  show: (document: D) => ReactNode;
  /** What it means that the bucket has no such document. */
  absent: string;
  remove?: Call<unknown>;
}

/** Shows a setting, with the actions that edit and remove it. */
export function SettingPanel<D>({ name, initial, fields, show, absent, remove, ...setting }: PanelProps<D>) {
  const { data, loading, error } = useCall(setting.read);
  const actions = [edit(`Edit ${name}`, setting, data, data ?? initial, fields)];
  if (data && remove) {
    actions.unshift(
      action({
        label: `Remove ${name}`,
        needs: setting.needs,
        destroys: [`this configuration of ${name}: ${JSON.stringify(data)}`],
        calls: () => unlessChanged(setting.read, data, remove),
        done: `Removed: ${setting.title}.`,
      }),
    );
  }
  return (
    <Panel title={setting.title} description={setting.description} actions={loading || error ? [] : actions}>
      <Load call={setting.read}>{(document) => (document ? show(document) : absent)}</Load>
    </Panel>
  );
}

interface RulesProps<D, R> extends Setting<D> {
  /** The name of a rule in the buttons: "lifecycle rule". */
  name: string;
  /** The members of the document that are lists of rules. New rules go into the first. */
  lists: [keyof D, ...(keyof D)[]];
  newRule: (others: R[]) => R;
  idOf?: (rule: R) => string | undefined;
  columns: Record<string, (rule: R) => ReactNode>;
  fields: (rule: Draft<R>, document: Draft<D>, list: keyof D) => ReactNode;
  empty: string;
  readOnly?: boolean;
}

/** Shows the rules of a document, with the actions that create, edit and delete single rules. */
export function RulesTable<D, R extends object>(props: RulesProps<D, R>) {
  const { name, lists, read } = props;
  const { data, loading, error } = useCall(read);
  const rulesIn = (document: D | undefined, list: keyof D) => (document?.[list] ?? []) as R[];
  const rowsOf = (document: D | undefined) => {
    const all = lists.flatMap((list) => rulesIn(document, list).map((rule, index) => ({ list, index, rule })));
    const ids = all.map(({ rule }) => props.idOf?.(rule));
    const unique = (id?: string) => ids.indexOf(id) === ids.lastIndexOf(id) && id;
    return all.map((row, i) => ({ ...row, id: unique(ids[i]) || `number ${i + 1}` }));
  };
  type Row = ReturnType<typeof rowsOf>[number];

  const form = (list: keyof D, index: number) => (document: Draft<D>) =>
    props.fields((document.at(list) as unknown as Draft<R[]>).item(index), document, list);

  function create() {
    const rules = rulesIn(data, lists[0]);
    const initial = { ...data, [lists[0]]: [...rules, props.newRule(rules)] } as D;
    return edit(`Create ${name}`, props, data, initial, form(lists[0], rules.length));
  }

  const change = ([row, ...more]: Row[]) => ({
    ...edit(`Edit ${name}`, props, data, data as D, form(row?.list ?? lists[0], row?.index ?? 0)),
    disabled: !row || more.length > 0,
  });

  const remove = (rows: Row[]) =>
    action({
      label: `Delete ${name}`,
      needs: props.needs,
      disabled: rows.length === 0,
      destroys: rows.map((row) => `${name} ${row.id}: ${JSON.stringify(row.rule)}`),
      calls: () => {
        const kept = lists.map((list) => {
          const rules = rulesIn(data, list).filter((_, i) => !rows.some((row) => row.list === list && row.index === i));
          return [list, rules.length > 0 ? rules : undefined];
        });
        return unlessChanged(read, data, props.write({ ...data, ...Object.fromEntries(kept) }));
      },
      done: `Deleted: ${rows.map((row) => `${name} ${row.id}`).join(', ')}.`,
    });

  const columns = Object.entries(props.columns).map(([heading, cell]) => [heading, (row: Row) => cell(row.rule)]);
  return (
    <ResourceTable<Row>
      title={props.title}
      description={props.description}
      rows={read.map(rowsOf)}
      id={(row) => row.id}
      columns={Object.fromEntries(columns)}
      empty={props.empty}
      actions={(rows) => (loading || error || props.readOnly ? [] : [remove(rows), change(rows), create()])}
    />
  );
}
