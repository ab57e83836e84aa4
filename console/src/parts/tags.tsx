import AttributeEditor from '@cloudscape-design/components/attribute-editor';
import Input from '@cloudscape-design/components/input';
import { Call } from '../aws/call';
import { action } from './action';
import type { Binding } from './fields';
import { useCall } from './load';
import type { Needs } from './permissions';
import { ResourceTable } from './table';

export interface Tag {
  Key: string;
  Value: string;
}

/** Converts the tags of a response, whose fields are optional in the SDK. */
export const toTags = (tags: Partial<Record<keyof Tag, string | undefined>>[] = []): Tag[] =>
  tags.map(({ Key = '', Value = '' }) => ({ Key, Value }));

export function TagsField({ value, onChange }: Binding<Tag[]>) {
  const input = (part: keyof Tag) => (tag: Tag, index: number) => (
    <Input value={tag[part]} onChange={(e) => onChange(value.with(index, { ...tag, [part]: e.detail.value }))} />
  );
  return (
    <AttributeEditor
      items={value}
      definition={[
        { label: 'Tag key', control: input('Key') },
        { label: 'Tag value', control: input('Value') },
      ]}
      addButtonText="Add tag"
      removeButtonText="Remove"
      onAddButtonClick={() => onChange([...value, { Key: '', Value: '' }])}
      onRemoveButtonClick={({ detail }) => onChange(value.toSpliced(detail.itemIndex, 1))}
    />
  );
}

interface Props {
  needs: Needs;
  tags: Tag[] | Call<Tag[]>;
  /** Returns the calls that store a change. */
  save: (change: { all: Tag[]; changed: Tag[]; removed: string[] }) => Call<unknown>[];
}

/** Returns `save` for an API that adds and removes tags by two calls. Removal comes first: some keys ignore case. */
export const tagCalls =
  (tag: (tags: Tag[]) => Call<unknown>, untag: (keys: string[]) => Call<unknown>): Props['save'] =>
  ({ changed, removed }) => [...(removed.length ? [untag(removed)] : []), ...(changed.length ? [tag(changed)] : [])];

/** Shows and edits the tags of a resource. */
export function TagsPanel({ needs, tags, save }: Props) {
  const { data } = useCall(tags instanceof Call ? tags : undefined);
  const old = tags instanceof Call ? data : tags;
  const edit = action({
    label: 'Edit tags',
    needs,
    initial: { all: old ?? [] },
    fields: (form) => <TagsField {...form.bind('all')} />,
    calls: ({ all }) => {
      const changed = all.filter((tag) => !old?.some((o) => o.Key === tag.Key && o.Value === tag.Value));
      const removed = (old ?? []).map((o) => o.Key).filter((key) => !all.some((tag) => tag.Key === key));
      if (changed.length + removed.length === 0) throw new Error('Nothing has changed yet.');
      return save({ all, changed, removed });
    },
    done: 'The tags are saved.',
  });
  return (
    <ResourceTable
      title="Tags"
      rows={tags}
      id={(tag) => tag.Key}
      columns={{ Key: (tag) => tag.Key, Value: (tag) => tag.Value }}
      actions={() => (old ? [edit] : [])}
    />
  );
}
