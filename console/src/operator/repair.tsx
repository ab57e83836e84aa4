import ProgressBar from '@cloudscape-design/components/progress-bar';
import StatusIndicator from '@cloudscape-design/components/status-indicator';
import { action } from '../parts/action';
import { bytes, duration, time } from '../parts/format';
import { Load } from '../parts/load';
import { Page, Panel, Properties, Stack } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { type Backlog, BacklogTable } from '../s3/settings/backlog';
import { command, live, ring } from './api';
import { capitalize, count, Remaining } from './gauges';
import { RedundancyPanel } from './redundancy';

interface Task {
  task: string;
  running: boolean;
  progress?: number;
  ended?: string;
  error?: string;
  result?: {
    seconds: number;
    counts?: Record<string, number>;
    missing?: { bucket: string; key: string; versionId?: string; uploadId?: string; unreachable?: boolean }[];
    skippedNodes?: Record<string, string>;
  };
}

const descriptions: Record<string, [title: string, effect: string]> = {
  scrub: ['Scrub', 'Verifies every replica, repairs corruption (bit rot), and lists objects with missing data.'],
  compact: ['Compaction', 'Releases the space of deleted objects to the file system.'],
  gc: ['Garbage collection', 'Removes unreferenced data left by deletions and failed uploads.'],
  lifecycle: ['Lifecycle', 'Applies the lifecycle rules of all buckets, which may delete objects.'],
};

/** The scrub counters that indicate unrepaired corruption. */
const harmful = ['storeDamaged', 'unrepairable', 'unreadable', 'shardsDiffering', 'bodiesLost', 'bodiesUnreachable'];

const labels: Record<string, string> = {
  blobsChecked: 'Blobs checked',
  bodiesLost: 'Objects or parts lost',
  bodiesRepaired: 'Objects or parts repaired',
  bodiesUnreachable: 'Objects or parts unreachable',
  bytes: 'Replica size',
  copies: 'Replicas verified',
  corrupt: 'Corrupt replicas',
  repaired: 'Repaired replicas',
  storeTables: 'Metadata files verified',
  storeDamaged: 'Corrupt metadata files',
  unreadable: 'Unreadable replicas',
  unrepairable: 'Unrepairable replicas',
};

/** Names a count. Without a label, storeReclaimedBytes is "Store reclaimed bytes". */
const labelOf = (name: string) => labels[name] ?? capitalize(name.replace(/[A-Z]/g, (c) => ` ${c.toLowerCase()}`));

function Outcome({ task: { running, progress, ended, error, result } }: { task: Task }) {
  if (progress !== undefined) return <ProgressBar label="Partitions verified" value={100 * progress} />;
  if (running) return <StatusIndicator type="in-progress">Running</StatusIndicator>;
  if (error) return <StatusIndicator type="error">{`Failed on ${time(ended)}: ${error}`}</StatusIndicator>;
  if (!result) return 'Not run manually since this node started.';
  const counts = Object.entries(result.counts ?? {}).filter(([name, n]) => n > 0 || !harmful.includes(name));
  // What the disks cannot repair may have come from a backup or the paired region. bodiesLost counts the rest.
  const harm = counts.some(([name]) => harmful.includes(name) && name !== 'unrepairable');
  return (
    <Stack>
      <StatusIndicator type={harm ? 'error' : 'success'}>
        Ended on {time(ended)}, after {duration(Math.ceil(result.seconds))}
        {harm && ', and found unrepaired corruption'}
      </StatusIndicator>
      {result.skippedNodes && (
        <StatusIndicator type="warning">
          {`These nodes were not scrubbed: ${Object.keys(result.skippedNodes).join(', ')}`}
        </StatusIndicator>
      )}
      <Properties
        of={Object.fromEntries(counts.map(([name, n]) => [labelOf(name), /bytes$/i.test(name) ? bytes(n) : count(n)]))}
      />
      {result.missing && (
        <ResourceTable
          title="Objects with missing data"
          description="The first 100. The server log lists all of them."
          rows={result.missing}
          id={(body) => JSON.stringify(body)}
          columns={{
            Bucket: (body) => body.bucket,
            Key: (body) => body.key,
            'Version or upload': (body) => body.versionId ?? body.uploadId,
            Data: (body) => (body.unreachable ? 'may be on a device or tier that does not respond' : 'lost'),
          }}
        />
      )}
    </Stack>
  );
}

function TaskPanel({ task }: { task: Task }) {
  const [title, effect] = descriptions[task.task] ?? [task.task, ''];
  const run = action({
    label: 'Run now',
    needs: 'aureole:RunTask',
    disabled: task.running,
    fields: () => effect,
    calls: () => command(['admin', task.task], 'POST', `/tasks/${task.task}?wait=false`),
    done: `${title} has begun.`,
  });
  return (
    <Panel title={title} description={effect} actions={[run]}>
      <Outcome task={task} />
    </Panel>
  );
}

/** Shows how far the replicas are from where the ring wants them. */
function Replicas() {
  return (
    <Load call={ring} refresh={live}>
      {({ pendingMoves, pendingCopies, redundancy }) => (
        <>
          <RedundancyPanel of={redundancy} />
          <Panel
            title="Replicas"
            description="After a failure or a ring change, blobs are rebalanced. The counts include fragments."
          >
            <Stack>
              <Remaining label="Partition replicas to assign" left={pendingMoves} />
              {pendingCopies < 0 ? (
                <StatusIndicator type="in-progress">Copying and counting blobs for the new ring</StatusIndicator>
              ) : (
                <Remaining label="Blob replicas to create or remove" left={pendingCopies} />
              )}
            </Stack>
          </Panel>
        </>
      )}
    </Load>
  );
}

interface Losses {
  objects: { bucket: string; key: string; versionId?: string; uploadId?: string; reason: string; dismissed?: true }[];
}

function KnownLosses() {
  return (
    <Load call={command<Losses>(['admin', 'losses'], 'GET', '/losses')}>
      {({ objects }) =>
        objects.length > 0 && (
          <ResourceTable
            title="Known losses"
            description="The server keeps trying to repair these objects from backups and the paired region."
            rows={objects}
            id={(loss) => JSON.stringify(loss)}
            columns={{
              Bucket: (loss) => loss.bucket,
              Key: (loss) => loss.key,
              'Version or upload': (loss) => loss.versionId ?? loss.uploadId,
              Status: (loss) => (loss.dismissed ? 'Dismissed' : 'Lost'),
              Reason: (loss) => loss.reason,
            }}
          />
        )
      }
    </Load>
  );
}

export function Repair() {
  const tasks = command<Task[]>(['admin', 'tasks'], 'GET', '/tasks');
  return (
    <Page
      title="Repair"
      description="These tasks run automatically. In a cluster, a task runs on the node that gets the request."
    >
      <Replicas />
      <KnownLosses />
      <Load call={tasks} refresh={(all) => (all?.some((task) => task.running) ? 1000 : live)}>
        {(all) => all.map((task) => <TaskPanel key={task.task} task={task} />)}
      </Load>
      <BacklogTable rows={command<Backlog[]>(['admin', 'replication', 'status'], 'GET', '/replication/backlogs')} />
    </Page>
  );
}
