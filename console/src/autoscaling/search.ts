import type { Search } from '../section';
import { configurationNames, matchingGroups } from './lists';
import { configurationURL, groupURL } from './urls';

export const search: Search = (text) => ({
  'Auto Scaling groups': matchingGroups(text).map((names) =>
    names.slice(0, 25).map((id) => ({ id, href: groupURL(id) })),
  ),
  'Launch configurations': configurationNames.map((names) =>
    names
      .filter((name) => name.toLowerCase().includes(text.toLowerCase()))
      .slice(0, 25)
      .map((id) => ({ id, href: configurationURL(id) })),
  ),
});
