import StatusIndicator from '@cloudscape-design/components/status-indicator';
import { bytes, time } from '../parts/format';
import { Load } from '../parts/load';
import { Page, Panel, Properties } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { AccountLink } from './account-link';
import { command, live } from './api';
import { capitalize } from './gauges';

interface Pair {
  peer: { name: string; addresses: string[]; endpoint: string } | null;
  problem?: string;
  limit: number;
  accounts: { id: string; home: string; state: string; liftedUntil?: string }[];
  recoveryPoints: {
    bucket: string;
    peerBucket: string;
    incoming: boolean;
    recoveryPoint?: string;
    filtered?: boolean;
    equal?: string;
    missing?: number;
    conflicts?: number;
  }[];
}

const Details = ({ peer, problem, limit, accounts, recoveryPoints }: Pair) => (
  <>
    <Panel title="Peer">
      {peer ? (
        <Properties
          of={{
            Region: peer.name,
            Link: <StatusIndicator type={problem ? 'error' : 'success'}>{problem ? 'Down' : 'Up'}</StatusIndicator>,
            ...(problem ? { Cause: capitalize(problem) } : {}),
            Addresses: peer.addresses.join(', '),
            Endpoint: peer.endpoint,
            Bandwidth: limit ? `${bytes(limit)} a second for each node` : 'No limit',
          }}
        />
      ) : (
        'This region is not paired.'
      )}
    </Panel>
    <ResourceTable
      title="Shared accounts"
      rows={accounts}
      id={(account) => account.id}
      columns={{
        Account: (account) => <AccountLink value={account.id} />,
        'Home region': (account) => account.home,
        Guard: (account) => (account.liftedUntil ? `Lifted until ${time(account.liftedUntil)}` : 'On'),
        Identities: (account) => capitalize(account.state),
      }}
    />
    <ResourceTable
      title="Recovery points"
      rows={recoveryPoints}
      id={(row) => [row.bucket, row.incoming ? 'from' : 'to', row.peerBucket].join(' ')}
      columns={{
        Bucket: (row) => row.bucket,
        Replication: (row) => `${row.incoming ? 'From' : 'To'} ${row.peerBucket}${row.filtered ? ' (filtered)' : ''}`,
        'Recovery point': (row) => (row.recoveryPoint ? time(row.recoveryPoint) : 'Unknown'),
        'Last found equal': (row) => (row.equal ? time(row.equal) : 'Never'),
        'Missing versions': (row) => String(row.missing ?? 0),
        Conflicts: (row) => String(row.conflicts ?? 0),
      }}
    />
  </>
);

interface Losses {
  accounts: { id: string; losses?: { region: string; resource: string; reason: string }[] }[];
}

const LossTable = ({ accounts }: Losses) => (
  <ResourceTable
    title="What a failover would lose"
    rows={accounts.flatMap(({ id, losses }) => (losses ?? []).map((loss, n) => ({ ...loss, account: id, n })))}
    id={(loss) => `${loss.account}/${loss.n}`}
    columns={{
      Resource: (loss) => capitalize(loss.resource),
      Account: (loss) => <AccountLink value={loss.account} />,
      'Only in': (loss) => loss.region,
      Reason: (loss) => capitalize(loss.reason),
    }}
  />
);

export const PairedRegion = () => (
  <Page title="Paired region" description="Pair regions with aureole region, on a server.">
    <Load call={command<Pair>(['region', 'status'], 'GET', '/region')} refresh={live}>
      {(pair) => <Details {...pair} />}
    </Load>
    <Load call={command<Losses>(['region', 'status'], 'GET', '/region?losses=true')}>
      {(all) => <LossTable {...all} />}
    </Load>
  </Page>
);
