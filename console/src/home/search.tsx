import Box from '@cloudscape-design/components/box';
import { useEffect, useState } from 'react';
import { Failure, isDenied } from '../parts/failure';
import { Loading, readTimeout } from '../parts/load';
import { Page } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { useParameter } from '../parts/url';
import type { Hit } from '../section';
import { sections } from '../sections';

/** Leaves some of the browser's six connections to the server free. */
const concurrency = 4;

/** The result for one resource type. */
interface Outcome {
  kind: string;
  hits?: Hit[];
  error?: Error;
}

/** Reports each resource type as soon as it is searched. Each has its own timeout, so a slow one fails no other. */
async function searchAll(text: string, signal: AbortSignal, report: (outcome: Outcome) => void) {
  const limited = () => AbortSignal.any([signal, AbortSignal.timeout(readTimeout)]);
  async function* searches() {
    for (const { title, search } of sections) {
      try {
        yield* Object.entries((await search?.())?.search(text) ?? {});
      } catch (error) {
        report({ kind: title, error: error as Error });
      }
    }
  }
  const queue = searches();
  const work = async () => {
    for await (const [kind, call] of queue) {
      if (signal.aborted) return;
      await call.run(limited()).then(
        (hits) => report({ kind, hits }),
        (error) => report({ kind, error }),
      );
    }
  };
  await Promise.all(Array.from({ length: concurrency }, work));
}

function useSearch(text: string) {
  const [outcomes, setOutcomes] = useState<Outcome[]>([]);
  const [done, setDone] = useState(false);
  useEffect(() => {
    const left = new AbortController();
    void searchAll(text, left.signal, (outcome) => setOutcomes((old) => [...old, outcome])).then(() => setDone(true));
    return () => left.abort();
  }, [text]);
  const exact = (hit: Hit) => Number(hit.id === text || hit.name === text);
  const hits = outcomes.flatMap(({ kind, hits = [] }) => hits.map((hit) => ({ ...hit, kind })));
  return {
    done,
    hits: hits.sort((a, b) => exact(b) - exact(a) || a.kind.localeCompare(b.kind)),
    failures: outcomes.flatMap(({ kind, error }) => (error ? { kind, error } : [])),
  };
}

function Incomplete({ failures }: { failures: { kind: string; error: Error }[] }) {
  const [denied, failed] = [true, false].map((is) => failures.filter(({ error }) => isDenied(error) === is));
  const kinds = (some: typeof failures) => some.map(({ kind }) => kind).join(', ');
  return (
    <>
      {denied?.[0] && <Box>You are not allowed to list these, so they were not searched: {kinds(denied)}.</Box>}
      {failed?.[0] && (
        <>
          <Box>These could not be searched: {kinds(failed)}.</Box>
          <Failure error={failed[0].error} />
        </>
      )}
    </>
  );
}

function Results({ text }: { text: string }) {
  const { hits, failures, done } = useSearch(text);
  return (
    <>
      <ResourceTable
        title="Results"
        description={done ? 'Search complete.' : <Loading />}
        rows={hits}
        id={(hit) => hit.href + hit.id}
        href={(hit) => hit.href}
        columns={{ Name: (hit) => hit.name || hit.id, ID: (hit) => hit.id, 'Resource type': (hit) => hit.kind }}
        empty={done ? 'Nothing was found. To find objects, search for BUCKET/PREFIX.' : 'No results yet.'}
      />
      <Incomplete failures={failures} />
    </>
  );
}

export function SearchResults() {
  const [text] = useParameter('for');
  const [attempt, setAttempt] = useState(0);
  if (!text) return <Page title="Search">Type an ID, a name or a tag into the search box.</Page>;
  return (
    <Page title={`Search for ${text}`} onReload={() => setAttempt(attempt + 1)}>
      <Results key={`${attempt} ${text}`} text={text} />
    </Page>
  );
}
