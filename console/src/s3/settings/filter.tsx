import type { LifecycleRuleAndOperator, LifecycleRuleFilter } from '@aws-sdk/client-s3';
import { TextField } from '../../parts/fields';
import { bytes } from '../../parts/format';
import { TagsField, toTags } from '../../parts/tags';
import { Draft, Pair } from './draft';

/** A rule of lifecycle or replication. The older form of a rule has a prefix instead of a filter. */
interface Filtered {
  Prefix?: string | undefined;
  Filter?: LifecycleRuleFilter | undefined;
}

/** Returns the conditions of a rule, whichever way the rule spells them. */
function conditionsOf({ Prefix, Filter }: Filtered): LifecycleRuleAndOperator {
  const { And, Tag, ...single } = Filter ?? { Prefix };
  return And ?? { ...single, Tags: Tag && [Tag] };
}

/** Returns the filter for conditions. S3 wants And exactly if there are several. */
export function filterOf({ Tags = [], Prefix, ...sizes }: LifecycleRuleAndOperator): LifecycleRuleFilter {
  const others = Object.fromEntries(
    Object.entries({ Prefix: Prefix || undefined, ...sizes }).filter(([, v]) => v !== undefined),
  );
  if (Object.keys(others).length + Tags.length > 1) return { And: Tags.length > 0 ? { ...others, Tags } : others };
  return Tags[0] ? { Tag: Tags[0] } : others;
}

/** Describes the objects that a rule applies to. */
export function scopeOf(rule: Filtered) {
  const { Prefix, Tags = [], ObjectSizeGreaterThan: above, ObjectSizeLessThan: below } = conditionsOf(rule);
  const parts = [
    Prefix && `${Prefix}*`,
    ...Tags.map((tag) => `tag ${tag.Key}=${tag.Value}`),
    above !== undefined && `larger than ${bytes(above)}`,
    below !== undefined && `smaller than ${bytes(below)}`,
  ];
  return parts.filter(Boolean).join(', ') || 'All objects';
}

export function FilterFields<R extends Filtered>({ rule, sizes }: { rule: Draft<R>; sizes?: boolean }) {
  const { Prefix, Filter } = rule.value ?? {};
  const change = (changes: Filtered) => rule.merge(changes as Partial<R>);
  if (!Filter) {
    // A filter would need further members in a replication rule, and would change its meaning.
    return <TextField label="Prefix" value={Prefix ?? ''} onChange={(text) => change({ Prefix: text })} />;
  }
  const conditions = new Draft(conditionsOf({ Filter }), (changed = {}) => change({ Filter: filterOf(changed) }));
  return (
    <>
      <TextField
        label="Prefix"
        description="Without a condition, the rule applies to all objects."
        {...conditions.at('Prefix').text()}
      />
      <TagsField value={toTags(conditions.value?.Tags)} onChange={(Tags) => conditions.merge({ Tags })} />
      {sizes && (
        <Pair>
          <TextField label="Larger than (bytes)" {...conditions.at('ObjectSizeGreaterThan').number()} />
          <TextField label="Smaller than (bytes)" {...conditions.at('ObjectSizeLessThan').number()} />
        </Pair>
      )}
    </>
  );
}
