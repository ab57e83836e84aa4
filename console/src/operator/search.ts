import type { Call } from '../aws/call';
import { usage } from '../home/usage';
import type { Hit, Search } from '../section';
import { accounts, cluster, nodeURL } from './api';

/** Makes a call only in the operator's account, so that tenants' searches leave no denials in the audit log. */
const ifOperator = (call: Call<Hit[]>) =>
  usage
    .optional('AccessDeniedException')
    .chain(`hits of ${call.key}`, async (own, signal) => (own?.operator ? call.run(signal) : []));

export const search: Search = (text) => {
  const matching = (hits: Hit[]) =>
    hits.filter(({ id, name }) => `${id}\n${name ?? ''}`.toLowerCase().includes(text.toLowerCase())).slice(0, 25);
  const allAccounts = accounts.map((all) =>
    all.map(({ id, name }) => ({ id, name, href: `/operator/accounts/${id}` })),
  );
  const allNodes = cluster.map(({ members }) =>
    (members ?? []).map(({ id, name }) => ({ id, name, href: nodeURL(name) })),
  );
  return { Accounts: ifOperator(allAccounts).map(matching), Nodes: ifOperator(allNodes).map(matching) };
};
