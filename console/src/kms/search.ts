import type { Search } from '../section';
import { allKeys, keyURL, type ListedKey, listTags, matches, maxLookups, unreadable } from './listing';

/** Finds all keys by ID, ARN or alias, and the first few also by tag. */
export const search: Search = (text) => ({
  Keys: allKeys.chain(`search ${text}`, async (keys, signal) => {
    const hasTag = async (key: ListedKey) => {
      const tags = await listTags(key.id)
        .optional(...unreadable)
        .run(signal);
      return tags?.some((tag) => `${tag.TagKey}=${tag.TagValue}`.toLowerCase().includes(text.toLowerCase()));
    };
    const found = await Promise.all(keys.map((key, i) => matches(key, text) || (i < maxLookups && hasTag(key))));
    return keys
      .filter((_, i) => found[i])
      .slice(0, 25)
      .map((key) => ({ id: key.id, name: key.aliases[0], href: keyURL(key.id) }));
  }),
});
