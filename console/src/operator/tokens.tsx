import Alert from '@cloudscape-design/components/alert';
import { quote } from '../aws/cli';
import { action } from '../parts/action';
import { SelectField, TextField } from '../parts/fields';
import { Code, time } from '../parts/format';
import { Stack } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { command, live } from './api';

const lifetimes = [
  { value: '10', label: '10 minutes' },
  { value: '60', label: '1 hour' },
  { value: '1440', label: '1 day' },
];

/** Makes a join token. A standalone server must be told where to listen for nodes. */
export const addNode = (alone: boolean) =>
  action({
    label: 'Add node',
    needs: 'aureole:CreateJoinToken',
    primary: true,
    initial: { minutes: '60', address: '' },
    fields: (form) => (
      <>
        <div>A token lets one more server join. Whoever uses the token first gets all data and secrets.</div>
        <div>Unless the server runs with --remote-join-tokens, run the command on the server.</div>
        <SelectField label="Valid for" choices={lifetimes} {...form.bind('minutes')} />
        {alone && (
          <TextField
            label="Address for other nodes"
            description="Optional: the host and port by which other nodes reach this server."
            placeholder="192.0.2.1:9002"
            {...form.bind('address')}
          />
        )}
      </>
    ),
    calls: ({ minutes, address }) =>
      command<{ token: string; address: string }>(
        ['cluster', 'token', '--valid', `${minutes}m`, ...(address ? ['--cluster-address', address] : [])],
        'POST',
        '/cluster/tokens',
        { valid: Number(minutes) * 60e9, address },
      ),
    done: 'The token is created. The node appears here when it has joined.',
    result: ({ token, address }) => (
      <Stack>
        <div>Run this with an empty data directory, on a machine that reaches {address}:</div>
        <Code name="command to join" text={`AUREOLE_JOIN=${quote(token)} aureole serve`} />
        <Alert type="warning">The token is a secret, and is not shown again.</Alert>
      </Stack>
    ),
  });

interface Token {
  id: string;
  expires: string;
  usedBy?: string;
}

const revoke = (tokens: Token[]) =>
  action({
    label: 'Revoke',
    needs: 'aureole:RevokeJoinToken',
    disabled: tokens.length === 0,
    destroys: tokens.map(({ id }) => `token ${id}`),
    fields: () => 'A node that has joined stays in the cluster.',
    calls: () => tokens.map(({ id }) => command(['cluster', 'token', 'revoke', id], 'DELETE', `/cluster/tokens/${id}`)),
    done: `Revoked: ${tokens.map(({ id }) => id).join(', ')}.`,
  });

export const Tokens = () => (
  <ResourceTable
    title="Join tokens"
    rows={command<Token[]>(['cluster', 'token', 'list'], 'GET', '/cluster/tokens')}
    refresh={live}
    id={(token) => token.id}
    columns={{ ID: (token) => token.id, Expires: (token) => time(token.expires), 'Used by': (token) => token.usedBy }}
    actions={(tokens) => [revoke(tokens)]}
  />
);
