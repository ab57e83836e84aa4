import Button from '@cloudscape-design/components/button';
import Container from '@cloudscape-design/components/container';
import Header from '@cloudscape-design/components/header';
import KeyValuePairs from '@cloudscape-design/components/key-value-pairs';
import SpaceBetween from '@cloudscape-design/components/space-between';
import Tabs from '@cloudscape-design/components/tabs';
import { type ReactNode, useEffect } from 'react';
import type { Call } from '../aws/call';
import { type Action, Actions } from './action';
import { Failure, notFound } from './failure';
import { Loading, type Refresh, useCall, useReloadAll } from './load';
import { navigate, url, useParameter } from './url';

/** Sets the title of the browser's tab. */
export function useTitle(title: string | undefined) {
  useEffect(() => {
    if (title) document.title = `${title} – Aureole`;
  }, [title]);
}

export function Reload({ onClick }: { onClick?: (() => void) | undefined }) {
  const reloadAll = useReloadAll();
  return <Button iconName="refresh" ariaLabel="Reload" onClick={onClick ?? reloadAll} />;
}

interface HeadedProps {
  title: string;
  description?: ReactNode;
  actions?: Action[] | undefined;
  children?: ReactNode;
}

/** Puts its children below each other. */
export const Stack = ({ children }: { children: ReactNode }) => (
  <div style={{ display: 'grid', gap: 20, gridTemplateColumns: 'minmax(0, 1fr)' }}>{children}</div>
);

/** A page with a heading. `onReload` is for a page that does not load its data with useCall. */
export function Page({
  title,
  description,
  actions = [],
  children,
  onReload,
}: HeadedProps & { onReload?: () => void }) {
  useTitle(title);
  return (
    <Stack>
      <Header
        variant="h1"
        description={description}
        actions={<Actions actions={actions} before={<Reload onClick={onReload} />} />}
      >
        <span style={{ overflowWrap: 'anywhere' }}>{title}</span>
      </Header>
      {children}
    </Stack>
  );
}

/** A part of a page, with a heading. With fitHeight, it is as high as its neighbor in a grid. */
export function Panel({ title, description, actions, children, fitHeight }: HeadedProps & { fitHeight?: boolean }) {
  const header = (
    <Header description={description} actions={actions && <Actions actions={actions} />}>
      {title}
    </Header>
  );
  return (
    <section aria-label={title}>
      <Container header={header} fitHeight={fitHeight}>
        {children}
      </Container>
    </section>
  );
}

/** Shows values by their labels. */
export function Properties({ of }: { of: Record<string, ReactNode> }) {
  const items = Object.entries(of).map(([label, value]) => ({ label, value: value === 0 ? 0 : value || '–' }));
  return <KeyValuePairs columns={3} minColumnWidth={200} items={items} />;
}

/** Shows one of several views by their labels. The URL names the view; the other views make no calls. */
export function PageTabs({ tabs }: { tabs: Record<string, ReactNode> }) {
  const [active] = useParameter('tab');
  const all = Object.entries(tabs).map(([label, content]) => ({
    id: label.toLowerCase().replaceAll(' ', '-'),
    label,
    content,
  }));
  return (
    <Tabs
      tabs={all}
      activeTabId={(all.find((tab) => tab.id === active) ?? all[0])?.id}
      i18nStrings={{ scrollLeftAriaLabel: 'Scroll left', scrollRightAriaLabel: 'Scroll right' }}
      onChange={({ detail }) => {
        const others = Object.fromEntries(new URLSearchParams(location.search));
        navigate(url(location.pathname, { ...others, q: undefined, tab: detail.activeTabId }), { replace: true });
      }}
    />
  );
}

interface DetailProps<T> {
  title: string;
  /** Reads the resource. Undefined means that it does not exist. */
  call: Call<T | undefined>;
  refresh?: Refresh<T | undefined>;
  properties: (item: T) => Record<string, ReactNode>;
  actions?: (item: T) => Action[];
  tabs?: (item: T) => Record<string, ReactNode>;
}

/** The page of one resource. A property Name becomes the heading, and the title is then shown as the ID. */
export function DetailPage<T>({ title, call, refresh, properties, actions, tabs }: DetailProps<T>) {
  const { data, error, loading, reload } = useCall<T | undefined>(call, refresh);
  if (data === undefined) {
    return (
      <Page title={title}>{loading ? <Loading /> : <Failure error={error ?? notFound(title)} retry={reload} />}</Page>
    );
  }
  const all = properties(data);
  const name = typeof all.Name === 'string' && all.Name !== title && all.Name;
  return (
    <Page title={name || title} actions={actions?.(data)}>
      <SpaceBetween size="l">
        <Panel title="Details">
          <Properties of={name ? { Name: name, ID: title, ...all } : all} />
        </Panel>
        {tabs && <PageTabs tabs={tabs(data)} />}
      </SpaceBetween>
    </Page>
  );
}
