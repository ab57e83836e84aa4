// Usage: node check-search.mjs SITE
//
// Checks that common search terms find the right page. It runs the built site's own search worker and index,
// so it sees the same ranking as a browser.
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { runInThisContext } from 'node:vm';

const expected = {
  'audit log': 'reference/audit',
  'bit rot': 'explanation/guarantees',
  chargeback: 'how-to/costs',
  'disaster recovery': 'how-to/second-site',
  'encryption at rest': 'reference/encryption',
  'high availability': 'how-to/cluster',
  'live migration': 'explanation/ec2-mirrors',
  ransomware: 'how-to/backup-target',
  'replace a failed disk': 'how-to/disks',
  'rolling upgrade': 'reference/compatibility',
  'single sign-on': 'how-to/sign-in',
  'storage tiering': 'how-to/cold-classes',
};

// The worker's messages are internal to Zensical, whose version is pinned in requirements.txt.
const [setup, query, failure] = [0, 2, 4];
const noFilter = {
  input: { type: 'operator', data: { operator: 'and', operands: [] } },
  aggregation: { input: [{ type: 'term', data: { field: 'tags' } }] },
};

function send(type, data) {
  return new Promise((resolve, reject) => {
    self.postMessage = (reply) =>
      reply.type === failure ? reject(new Error('the search worker failed')) : resolve(reply.data);
    // A browser copies each message, and the worker relies on that: it modifies the filter.
    self.onmessage({ data: structuredClone({ type, data }) });
  });
}

const site = process.argv[2];
const index = JSON.parse(readFileSync(join(site, 'search.json'), 'utf8'));
const workers = join(site, 'assets/javascripts/workers');
const worker = readdirSync(workers).find((name) => /^search\..*\.js$/.test(name));
globalThis.self = {};
runInThisContext(readFileSync(join(workers, worker), 'utf8'));
await send(setup, index);

for (const [term, page] of Object.entries(expected)) {
  const { items } = await send(query, { input: term, filter: noFilter });
  const first = items.slice(0, 3).map((item) => index.items[item.id].location);
  const rank = first.findIndex((location) => location.split('#')[0] === `docs/${page}.html`) + 1;
  if (rank > 0) {
    console.log(`search "${term}": ${page} is result ${rank}`);
  } else {
    console.error(`search "${term}": ${page} is not among [${first.join(', ')}]; use the term in a heading there`);
    process.exitCode = 1;
  }
}
