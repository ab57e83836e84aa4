import Alert from '@cloudscape-design/components/alert';
import { useParams } from 'wouter';
import { action } from '../parts/action';
import { TextField } from '../parts/fields';
import { Code, State, time } from '../parts/format';
import { DetailPage, Stack } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { settings } from '../settings';
import { type Account, accounts, command } from './api';
import { AccountQuotas } from './quotas';

const createAccount = action({
  label: 'Create account',
  needs: 'aureole:CreateAccount',
  primary: true,
  initial: { name: '', email: '' },
  fields: (form) => (
    <>
      <TextField label="Name" {...form.bind('name')} />
      <TextField label="Email address" description="Optional." {...form.bind('email')} />
    </>
  ),
  calls: ({ name, email }) => {
    if (!name) throw new Error('The account needs a name.');
    const words = ['admin', 'account', 'create', name, ...(email ? ['--email', email] : [])];
    return command<{ account: string; accessKey: string; secretKey: string }>(words, 'POST', '/accounts', {
      name,
      email,
    });
  },
  done: (_, { name }) => `The account ${name} is created.`,
  next: ({ account }) => `/operator/accounts/${account}`,
  result: ({ accessKey, secretKey }) => (
    <Stack>
      Give this root user access key to the account owner. The secret is not shown again.
      <Code
        name="access key"
        text={`AWS_ENDPOINT_URL=${settings.endpoint}\nAWS_ACCESS_KEY_ID=${accessKey}\nAWS_SECRET_ACCESS_KEY=${secretKey}`}
      />
      <Alert>Until it has the quotas bytes, volume-bytes, objects and uploads, an account can use all the space.</Alert>
    </Stack>
  ),
});

const setClosed = (selected: Account[], closed: boolean) =>
  action({
    label: closed ? 'Close account' : 'Reopen account',
    needs: 'aureole:SetAccountClosed',
    disabled: selected.length === 0 || selected.some((account) => account.closed === closed),
    fields: () =>
      `The keys and sessions of ${selected.map(({ id, name }) => `${name} (${id})`).join(', ')} ` +
      (closed
        ? 'are refused at once. Instances, load balancers and public objects stop. Nothing is deleted.'
        : 'work again, and the suspended resources are restarted.'),
    calls: () =>
      selected.map(({ id }) =>
        command(['admin', 'account', closed ? 'close' : 'reopen', id], 'PUT', `/accounts/${id}/closed`, closed),
      ),
    done: `${closed ? 'Closed' : 'Reopened'}: ${selected.map(({ id, name }) => name || id).join(', ')}.`,
  });

const state = (account: Account) => <State value={account.closed ? 'closed' : 'active'} />;

export function Accounts() {
  return (
    <ResourceTable
      page
      title="Accounts"
      rows={accounts}
      id={(account) => account.id}
      href={(account) => `/operator/accounts/${account.id}`}
      name={(account) => account.name}
      columns={{
        State: state,
        'Email address': (account) => account.email,
        Created: (account) => time(account.root?.created),
      }}
      actions={(selected) => [setClosed(selected, true), setClosed(selected, false), createAccount]}
    />
  );
}

export function AccountPage() {
  const { id } = useParams<{ id: string }>();
  return (
    <DetailPage
      title={id}
      call={accounts.map((all) => all.find((account) => account.id === id))}
      properties={(account) => ({
        Name: account.name,
        State: state(account),
        'Email address': account.email,
        Created: time(account.root?.created),
        'Root user access keys': account.root?.accessKeys?.join(', '),
      })}
      actions={(account) => [setClosed([account], !account.closed)]}
      tabs={(account) => ({ Quotas: <AccountQuotas account={account.id} /> })}
    />
  );
}
