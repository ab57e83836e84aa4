import { useCollection } from '@cloudscape-design/collection-hooks';
import Box from '@cloudscape-design/components/box';
import Header from '@cloudscape-design/components/header';
import Link from '@cloudscape-design/components/link';
import Pagination from '@cloudscape-design/components/pagination';
import Table, { type TableProps } from '@cloudscape-design/components/table';
import TextFilter from '@cloudscape-design/components/text-filter';
import { isValidElement, type ReactNode, useState } from 'react';
import { Call, type Page } from '../aws/call';
import { type Action, Actions } from './action';
import { Failure, isDenied } from './failure';
import { Named } from './format';
import { type Refresh, useCall } from './load';
import { Reload, useTitle } from './page';
import { useParameter } from './url';

/** The number of rows on a page. Ask the server for this many. */
export const pageSize = 25;

/**
 * In pixels. The filter reserves this height for the pagination beside it, which arrives with the rows: Table renders
 * every cell again when the height of its header changes.
 */
const paginationHeight = 34;

interface Props<T> {
  /** The plural name of the resource: "Key pairs". */
  title: string;
  description?: ReactNode;
  /** Makes the table the whole page. */
  page?: boolean;
  /**
   * All rows, which the table filters and divides into pages. For a list that may be long, a function that reads one
   * page, with the text of the filter applied by the server.
   */
  rows: readonly T[] | Call<T[]> | ((filter: string, token?: string) => Call<Page<T>>);
  refresh?: Refresh<T[]>;
  /** Identifies a row, and names its check box. */
  id: (row: T) => string;
  /** Adds a first column with the name above the ID, or with only the ID of a row that has no name. */
  name?: (row: T) => string | undefined;
  /** The cells by their headings. */
  columns: Record<string, (row: T) => ReactNode>;
  /** The URL that the first cell leads to. */
  href?: (row: T) => string | undefined;
  /** The actions for the selected rows, which may be none. */
  actions?: (selected: T[]) => Action[];
  /** The placeholder of the filter: "Find by prefix". With false, there is no filter. */
  filter?: string | false;
  empty?: ReactNode;
  /** The URL of the whole list, if the table shows only its beginning. */
  excerptOf?: string;
}

/** Returns the text that a cell shows or that its element is given. */
function textOf(cell: ReactNode): string {
  if (Array.isArray(cell)) return cell.map(textOf).join(' ');
  if (isValidElement<{ children?: ReactNode; value?: string }>(cell)) {
    return textOf(cell.props.children ?? cell.props.value);
  }
  return String(cell ?? '');
}

/** Loads the rows. If the server makes the pages, it also returns the properties of the pagination. */
function useRows<T>({ rows, refresh }: Props<T>, filter: string) {
  const listing = typeof rows === 'function' ? rows(filter).key : '';
  const [position, setPosition] = useState({ listing, index: 0, tokens: [] as string[] });
  const { index, tokens } = position.listing === listing ? position : { index: 0, tokens: [] };
  const call = typeof rows === 'function' ? rows(filter, tokens[index - 1]) : rows instanceof Call ? rows : undefined;
  const itemsOf = (result?: Page<T> | T[]) => (Array.isArray(result) ? result : result?.items);
  const loaded = useCall<Page<T> | T[]>(call, typeof refresh === 'function' ? (r) => refresh(itemsOf(r)) : refresh);
  const next = Array.isArray(loaded.data) ? undefined : loaded.data?.next;
  const known = next ? [...tokens.slice(0, index), next] : tokens.slice(0, index);
  const pagination = {
    currentPageIndex: index + 1,
    pagesCount: known.length + 1,
    onChange: (e: { detail: { currentPageIndex: number } }) =>
      setPosition({ listing, index: e.detail.currentPageIndex - 1, tokens: known }),
  };
  const items = call ? (itemsOf(loaded.data) ?? []) : (rows as readonly T[]);
  return { ...loaded, items, serverPages: listing ? pagination : undefined };
}

/** A list of resources, with a filter, pages, selection and actions. */
export function ResourceTable<T>(props: Props<T>) {
  const { title, page, id, name, href, actions, excerptOf } = props;
  useTitle(page ? title : undefined);
  // The filter is in the URL if the table is the page. Tables that share a page keep their own.
  const [inURL, local] = [useParameter('q'), useState('')];
  const [filter, setFilter] = page ? inURL : local;
  const [typed, setTyped] = useState<string>();
  const { items, error, loading, reload, serverPages } = useRows(props, filter);
  const [selectedIds, setSelectedIds] = useState<string[]>([]);

  const cells = Object.entries(props.columns);
  if (name) cells.unshift(['Name', (row) => name(row) || id(row)]);
  const columns = cells.map(
    ([header, cell], i): TableProps.ColumnDefinition<T> => ({
      id: header,
      header,
      isRowHeader: i === 0,
      cell: (row) => {
        const [value, target] = [cell(row), i === 0 && href?.(row)];
        const shown = value === 0 ? 0 : value || '–';
        const linked = target ? <Link href={target}>{shown}</Link> : shown;
        return i === 0 && name?.(row) ? <Named detail={id(row)}>{linked}</Named> : linked;
      },
    }),
  );
  const text = (typed ?? filter).toLowerCase();
  const matches = (row: T) => [id(row), ...cells.map(([, cell]) => textOf(cell(row)))].join('\n').toLowerCase();
  const matching = serverPages || !text ? items : items.filter((row) => matches(row).includes(text));
  const collection = useCollection(matching, serverPages ? {} : { pagination: { pageSize } });
  const pagination = serverPages ?? collection.paginationProps;
  // An action never applies to a row that the user does not see.
  const selected = collection.items.filter((row) => selectedIds.includes(id(row)));
  const allActions = actions?.(selected) ?? (excerptOf ? [{ label: 'Show all', href: excerptOf }] : []);
  const selectable = actions?.([]).some((a) => a.disabled);

  // The user has not asked for an excerpt, so its refusal is left to the whole list.
  if (excerptOf && error && isDenied(error)) return null;

  const header = (
    <Header
      variant={page ? 'h1' : 'h2'}
      description={props.description}
      counter={
        loading || error || excerptOf || (serverPages && pagination.pagesCount > 1) ? undefined : `(${matching.length})`
      }
      actions={<Actions actions={allActions} before={page && <Reload />} />}
    >
      {title}
    </Header>
  );
  const nothing = filter ? 'Nothing matches the filter.' : (props.empty ?? 'There are none.');
  return (
    <section aria-label={title}>
      <Table
        variant={page ? 'borderless' : 'container'}
        header={
          <>
            {header}
            {error && (
              <Box padding={{ vertical: 's' }}>
                <Failure error={error} retry={reload} />
              </Box>
            )}
          </>
        }
        items={collection.items}
        columnDefinitions={columns}
        trackBy={id}
        loading={loading}
        loadingText="Loading"
        empty={!error && <Box color="text-body-secondary">{nothing}</Box>}
        selectionType={selectable ? 'multi' : undefined}
        selectedItems={selected}
        onSelectionChange={({ detail }) => setSelectedIds(detail.selectedItems.map(id))}
        ariaLabels={{
          tableLabel: title,
          selectionGroupLabel: 'Selection',
          allItemsSelectionLabel: () => 'Select all',
          itemSelectionLabel: (_, row) => `Select ${id(row)}`,
        }}
        filter={
          props.filter !== false &&
          (page || props.filter || filter || items.length > 10) && (
            <div style={{ minHeight: paginationHeight }}>
              <TextFilter
                filteringText={typed ?? filter}
                filteringPlaceholder={props.filter ?? 'Filter'}
                filteringAriaLabel={`Filter ${title}`}
                filteringClearAriaLabel="Clear the filter"
                onChange={({ detail }) => setTyped(detail.filteringText)}
                onDelayedChange={({ detail }) => {
                  setFilter(detail.filteringText);
                  setTyped(undefined);
                }}
              />
            </div>
          )
        }
        pagination={
          pagination.pagesCount > 1 && (
            <Pagination
              {...pagination}
              ariaLabels={{
                previousPageLabel: 'Previous page',
                nextPageLabel: 'Next page',
                pageLabel: (n) => `Page ${n}`,
              }}
            />
          )
        }
      />
    </section>
  );
}
