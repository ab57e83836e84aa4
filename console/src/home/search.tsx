import Box from '@cloudscape-design/components/box';
import { Call } from '../aws/call';
import { Failure, isDenied } from '../parts/failure';
import { Load } from '../parts/load';
import { Page } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { useParameter } from '../parts/url';
import type { Hit } from '../section';
import { sections } from '../sections';

/** Asks every section, a few calls at a time. A kind of resource that cannot be listed does not fail the search. */
async function searchAll(text: string, signal: AbortSignal) {
  const modules = await Promise.all(sections.map((section) => section.search?.()));
  const queue = modules.flatMap((module) => Object.entries(module?.search(text) ?? {})).values();
  const hits: (Hit & { kind: string })[] = [];
  const failures: { kind: string; error: Error }[] = [];
  const work = async () => {
    for (const [kind, call] of queue) {
      await call.run(signal).then(
        (found) => hits.push(...found.map((hit) => ({ ...hit, kind }))),
        (error) => failures.push({ kind, error }),
      );
    }
  };
  await Promise.all([work(), work(), work(), work()]);
  const exact = (hit: Hit) => Number(hit.id === text || hit.name === text);
  return { hits: hits.sort((a, b) => exact(b) - exact(a) || a.kind.localeCompare(b.kind)), failures };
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

export function SearchResults() {
  const [text] = useParameter('for');
  if (!text) return <Page title="Search">Type an ID, a name or a tag into the search box.</Page>;
  return (
    <Page title={`Search for ${text}`}>
      <Load call={Call.of('', (signal) => searchAll(text, signal), `search ${text}`)}>
        {({ hits, failures }) => (
          <>
            <ResourceTable
              title="Results"
              rows={hits}
              id={(hit) => hit.href + hit.id}
              href={(hit) => hit.href}
              columns={{ Name: (hit) => hit.name || hit.id, ID: (hit) => hit.id, 'Found in': (hit) => hit.kind }}
              empty="Nothing was found. To find objects, search for BUCKET/PREFIX."
            />
            <Incomplete failures={failures} />
          </>
        )}
      </Load>
    </Page>
  );
}
