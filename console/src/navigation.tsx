import SideNavigation, { type SideNavigationProps } from '@cloudscape-design/components/side-navigation';
import { memo, useState } from 'react';
import { useAccess } from './access';
import { homeViews } from './home';
import { useCall } from './parts/load';
import { s3 } from './s3';
import { ownBuckets } from './s3/own-buckets';
import type { View } from './section';
import { sections } from './sections';
import { settings } from './settings';

/** A navigation with no more links than this is not folded. */
const fewLinks = 10;

const links = (views: View[]) =>
  views.flatMap(({ path, label }) => (label ? { type: 'link' as const, text: label, href: path } : []));

/** Returns the sections with the links that the user can use. */
function useGroups() {
  const may = useAccess();
  const buckets = useCall(may && !may('s3:ListAllMyBuckets') ? ownBuckets() : undefined);
  return sections.flatMap((section) => {
    const hasBuckets = section === s3 && buckets.data?.items.length;
    const views = section.views.filter(({ needs }) => !needs || hasBuckets || may?.(needs));
    return views.some((view) => view.needs) ? { text: section.title, items: links(views) } : [];
  });
}

/** Only the section of the open page is unfolded, and those that the user unfolds. */
export const Navigation = memo(function Navigation({ active }: { active: string | undefined }) {
  const groups = useGroups();
  const [toggled, setToggled] = useState<Record<string, boolean>>({});
  const few = groups.flatMap((group) => group.items).length <= fewLinks;
  const items = groups.map(
    (group): SideNavigationProps.Item => ({
      ...group,
      type: 'section',
      defaultExpanded: toggled[group.text] ?? (few || group.items.some((link) => link.href === active)),
    }),
  );
  return (
    <SideNavigation
      header={{ text: settings.region, href: '/' }}
      activeHref={active}
      items={[...links(homeViews), ...items]}
      onChange={({ detail }) => setToggled({ ...toggled, [detail.item.text]: detail.expanded })}
    />
  );
});
