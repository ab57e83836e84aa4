import AppLayout from '@cloudscape-design/components/app-layout-toolbar';
import BreadcrumbGroup from '@cloudscape-design/components/breadcrumb-group';
import TopNavigation from '@cloudscape-design/components/top-navigation';
import { type MouseEvent, memo, type ReactNode, type SyntheticEvent, useEffect, useState } from 'react';
import { Route, Switch } from 'wouter';
import { usePathname } from 'wouter/use-browser-location';
import { homeViews } from './home';
import { SearchBox } from './home/search-box';
import { Navigation } from './navigation';
import { type Action, OpenContext, useOpen } from './parts/action';
import { resourceOf } from './parts/arn';
import { useBackgroundWork } from './parts/background';
import { ErrorBoundary } from './parts/lazy';
import { Notice, NotifyContext } from './parts/notices';
import { Page, Stack } from './parts/page';
import { useParameter } from './parts/url';
import type { View } from './section';
import { sections } from './sections';
import type { Session } from './session';
import { accountMenu } from './signin/account-menu';
import { Warnings } from './signin/warnings';
import { useDarkMode } from './theme';

const views: View[] = [...homeViews, ...sections.flatMap((section) => section.views)];

// The bar and the navigation have more components than most pages, so they are rendered only when they change.
const TopBar = memo(function TopBar({ session }: { session: Session }) {
  const [dark, toggleDark] = useDarkMode();
  const open = useOpen();
  const icon = document.querySelector<HTMLLinkElement>('link[rel=icon]')?.href ?? '';
  return (
    <div id="top">
      <TopNavigation
        identity={{ href: '/', title: 'Aureole', logo: { src: icon, alt: '' } }}
        search={<SearchBox />}
        i18nStrings={{
          searchIconAriaLabel: 'Open the search',
          searchDismissIconAriaLabel: 'Close the search',
          overflowMenuTriggerText: 'More',
          overflowMenuDismissIconAriaLabel: 'Close',
        }}
        utilities={[
          { type: 'button', text: dark ? 'Light mode' : 'Dark mode', onClick: toggleDark },
          accountMenu(session, open),
        ]}
      />
    </div>
  );
});

/** Keeps the navigation open in a wide window, unless the user closes it. */
function useNavigationOpen() {
  const [wide] = useState(() => matchMedia('(min-width: 1000px)'));
  const [open, setOpen] = useState(wide.matches);
  useEffect(() => {
    wide.onchange = () => setOpen(wide.matches);
  }, [wide]);
  return { navigationOpen: open, onNavigationChange: (e: { detail: { open: boolean } }) => setOpen(e.detail.open) };
}

/** Returns the view in the navigation that a path belongs to. */
const listOf = (path: string) => views.findLast((view) => view.label && `${path}/`.startsWith(`${view.path}/`));

/** Loads the code of a view while the user is about to follow a link to it. */
function preload(event: SyntheticEvent) {
  const path = (event.target as Element).closest('a')?.getAttribute('href')?.split('?')[0];
  const view = path ? views.find((v) => new RegExp(`^${v.path.replace(/:\w+/g, '[^/]+')}$`).test(path)) : undefined;
  // A failure is reported when the view is opened.
  view?.page.preload().catch(Boolean);
}

/** Reports whether a click opens another view in this tab. A dialog, as with the link "why?", would cover that view. */
const leavesPage = ({ target, ctrlKey, metaKey, shiftKey, altKey }: MouseEvent) =>
  !(ctrlKey || metaKey || shiftKey || altKey) && (target as Element).closest('a[href^="/"]:not([target])');

/** Moves the focus past the navigation, and leaves the URL as it is. */
function skipToContent(event: MouseEvent) {
  event.preventDefault();
  document.getElementById('content')?.focus({ preventScroll: true });
}

function Breadcrumbs({ path }: { path: string }) {
  const list = listOf(path);
  const [name] = useParameter('name'); // of an alarm, a dashboard or a metric
  if (!list?.label || list.path === path) return null;
  const last = path.slice(list.path.length + 1).replace(/(%[0-7][0-9a-f])/gi, decodeURIComponent);
  const items = [
    { text: list.label, href: list.path },
    { text: name || resourceOf(last)?.name || last, href: path },
  ];
  return <BreadcrumbGroup items={items} ariaLabel="Breadcrumbs" />;
}

/** What surrounds every page: the bar at the top, the navigation, the last notice and the open dialog. */
export function Frame({ session }: { session: Session }) {
  const path = usePathname();
  const navigationState = useNavigationOpen();
  const [open, setOpen] = useState<Action>();
  const [notice, setNotice] = useState<{ message: ReactNode; path: string }>();
  const background = useBackgroundWork();
  const notices = (background || notice?.path === path) && (
    <div style={{ display: 'grid', gap: 4, gridTemplateColumns: 'minmax(0, 1fr)' }}>
      {background}
      {notice?.path === path && <Notice {...notice} onDismiss={() => setNotice(undefined)} />}
    </div>
  );
  const notify = (message: ReactNode) => setNotice({ message, path: location.pathname });
  const content = (
    <ErrorBoundary key={path}>
      <Switch>
        {views.map((view) => (
          <Route key={view.path} path={view.path}>
            <view.page />
          </Route>
        ))}
        <Page title="Page not found">The console has no page at this address.</Page>
      </Switch>
    </ErrorBoundary>
  );
  return (
    <NotifyContext value={notify}>
      <OpenContext value={setOpen}>
        {/* biome-ignore lint/a11y/useValidAnchor: it leads to a part of the page, as a skip link does */}
        <a className="skip" href="#content" onClick={skipToContent}>
          Skip the navigation
        </a>
        <TopBar session={session} />
        <div onPointerOverCapture={preload} onFocusCapture={preload}>
          <AppLayout
            headerSelector="#top"
            toolsHide
            navigationWidth={240}
            maxContentWidth={Number.MAX_VALUE}
            ariaLabels={{
              navigation: 'Services',
              navigationToggle: 'Open the navigation',
              navigationClose: 'Close the navigation',
              notifications: 'Notices',
            }}
            navigation={<Navigation active={listOf(path)?.path} />}
            {...navigationState}
            breadcrumbs={<Breadcrumbs path={path} />}
            notifications={notices}
            stickyNotifications
            content={
              <Stack>
                <Warnings />
                <div id="content" tabIndex={-1}>
                  {content}
                </div>
              </Stack>
            }
          />
        </div>
        <div onClickCapture={(event) => leavesPage(event) && setOpen(undefined)}>
          {open && <ErrorBoundary>{open.dialog?.(() => setOpen(undefined))}</ErrorBoundary>}
        </div>
      </OpenContext>
    </NotifyContext>
  );
}
