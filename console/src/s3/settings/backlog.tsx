import { admin } from '../../aws/admin';
import { Call } from '../../aws/call';
import { endpointOption, quote } from '../../aws/cli';
import { type Action, action, type Report } from '../../parts/action';
import { CheckField } from '../../parts/fields';
import { bytes, duration, Wrapped } from '../../parts/format';
import { ResourceTable } from '../../parts/table';

/** What the destination of a rule lacks; see docs/reference/replication.md. */
export interface Backlog {
  bucket: string;
  destination: string;
  rule: string;
  pending: number;
  pendingBytes: number;
  ageSeconds: number;
  failed: number;
  partial?: boolean;
  delay?: string;
  refusal?: string;
}

interface SyncPage {
  states: Record<string, number>;
  queued: number;
  next: object | null;
}

export function BacklogTable({ rows, actions }: { rows: Call<Backlog[]>; actions?: Action[] }) {
  return (
    <ResourceTable
      title="Replication backlog"
      description="Pending versions are replicated automatically. Failed versions, and those older than their rule, need a sync."
      rows={rows}
      refresh={10_000}
      filter={false}
      id={(row) => `${row.bucket} ${row.destination} ${row.rule}`}
      columns={{
        Buckets: (row) => `${row.bucket} to ${row.destination}`,
        Rule: (row) => row.rule,
        Waiting: (row) => `${row.partial ? 'at least ' : ''}${row.pending} (${bytes(row.pendingBytes)})`,
        Oldest: (row) => (row.pending ? duration(row.ageSeconds, 2) : undefined),
        Failed: (row) => row.failed,
        Reason: (row) => <Wrapped>{[row.delay, row.refusal].join(' ').trim()}</Wrapped>,
      }}
      {...(actions && { actions: () => actions })}
      empty="No pending or failed replications."
    />
  );
}

/** Goes through all pages of a bucket, and returns a summary. */
function sync(bucket: string, send: boolean, report: Report) {
  const cli = `aureole admin replication sync --own ${send ? '--no-wait' : '--compare'} ${quote(bucket)} ${endpointOption}`;
  return Call.of(cli, async (signal) => {
    const totals: Record<string, number> = { equal: 0 };
    let summary = '';
    for (let from: object | null = {}; from; ) {
      const page: SyncPage = await admin<SyncPage>('POST', '/replication/own/sync', { bucket, from, send }).run(signal);
      for (const [state, n] of Object.entries({ ...page.states, queued: page.queued })) {
        totals[state] = (totals[state] ?? 0) + n;
      }
      const counts = Object.entries(totals).map(([state, n]) => `${n} ${state}`);
      summary = `Versions: ${counts.join(', ')}.`;
      report(summary);
      from = page.next;
    }
    return summary;
  });
}

export function BucketBacklog({ Bucket }: { Bucket: string }) {
  const rows = admin<Backlog[]>('GET', `/replication/own/backlogs?bucket=${encodeURIComponent(Bucket)}`).shownAs(
    `aureole admin replication status --own ${quote(Bucket)} ${endpointOption}`,
  );
  const run = action({
    label: 'Sync replicas',
    needs: 'aureole:SyncOwnReplicas',
    initial: { send: true },
    fields: (form) => (
      <CheckField
        label="Replicate missing versions"
        description="Otherwise the versions are only compared. Nothing is deleted."
        {...form.bind('send')}
      />
    ),
    long: true,
    calls: ({ send }, report) => sync(Bucket, send, report),
    done: (summary) => summary,
  });
  return <BacklogTable rows={rows} actions={[run]} />;
}
