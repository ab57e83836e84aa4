import Alert from '@cloudscape-design/components/alert';
import ProgressBar from '@cloudscape-design/components/progress-bar';
import StatusIndicator from '@cloudscape-design/components/status-indicator';
import { useParams } from 'wouter';
import { bytes, duration, time } from '../parts/format';
import { Load } from '../parts/load';
import { Page, Panel, Properties } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { command, live } from './api';
import { capitalize, count } from './gauges';

const indicators = {
  running: 'in-progress',
  complete: 'success',
  incomplete: 'warning',
  interrupted: 'error',
} as const;

interface Report {
  id: string;
  kind: string;
  source: string;
  state: keyof typeof indicators;
  error?: string;
  started: string;
  updated: string;
  progress: { step: string; items: number; bytes: number; fraction: number; secondsLeft: number };
  counts: Record<string, number>;
  work: Record<string, number>;
  skipped: number;
  changed: number;
  findings: { skipped: boolean; kind: string; name: string; reason: string }[] | null;
}

const stateOf = ({ state }: Report) => <StatusIndicator type={indicators[state]}>{capitalize(state)}</StatusIndicator>;

function timeLeft(seconds: number) {
  if (seconds < 0) return 'The time left is not known yet';
  return `About ${duration(seconds, 2)} left`;
}

function Numbers({ title, of }: { title: string; of: Record<string, number> }) {
  const all = Object.entries(of).map(([name, n]) => [capitalize(name), name.startsWith('bytes') ? bytes(n) : count(n)]);
  return <Panel title={title}>{all.length > 0 ? <Properties of={Object.fromEntries(all)} /> : 'Nothing.'}</Panel>;
}

function Details({ report }: { report: Report }) {
  const { progress, state } = report;
  const findings = (report.findings ?? []).map((finding, position) => ({ ...finding, position }));
  const more = findings.length < report.skipped + report.changed ? ' The report of the command lists all.' : '';
  return (
    <>
      {state === 'interrupted' && (
        <Alert type="error" header="The same command resumes the migration">
          {report.error}
        </Alert>
      )}
      {state === 'running' && (
        <ProgressBar
          label={`Copying ${progress.step}`}
          value={100 * progress.fraction}
          description={`${count(progress.items)} done, ${bytes(progress.bytes)}`}
          additionalInfo={timeLeft(progress.secondsLeft)}
        />
      )}
      <Panel title="Latest run">
        <Properties
          of={{
            Source: report.source,
            State: stateOf(report),
            Started: time(report.started),
            Updated: time(report.updated),
          }}
        />
      </Panel>
      <Numbers title="In the target" of={report.counts} />
      <Numbers title="Done by this run" of={report.work} />
      <ResourceTable
        title="Findings"
        description={`${count(report.skipped)} skipped, ${count(report.changed)} changed.${more}`}
        rows={findings}
        id={(finding) => `${finding.position}`}
        columns={{
          Name: (finding) => finding.name,
          Kind: (finding) => finding.kind,
          Outcome: (finding) => (finding.skipped ? 'Skipped' : 'Changed'),
          Reason: (finding) => finding.reason,
        }}
      />
    </>
  );
}

export function MigrationPage() {
  const { id } = useParams<{ id: string }>();
  const call = command<Report>(['migrate', 'report', id], 'GET', `/migrations/${encodeURIComponent(id)}`);
  return (
    <Page title={`Migration ${id}`}>
      <Load call={call} refresh={live}>
        {(report) => <Details report={report} />}
      </Load>
    </Page>
  );
}

export const Migrations = () => (
  <Page title="Migrations" description="Start a migration with aureole migrate, on a server.">
    <ResourceTable
      title="Sources"
      rows={command<Report[]>(['migrate', 'report'], 'GET', '/migrations')}
      refresh={live}
      id={(report) => report.id}
      href={(report) => `/operator/migrations/${report.id}`}
      columns={{
        Source: (report) => report.source,
        Kind: (report) => report.kind,
        State: stateOf,
        Progress: (report) => `${Math.floor(100 * report.progress.fraction)} %`,
        Skipped: (report) => count(report.skipped),
        Started: (report) => time(report.started),
      }}
    />
  </Page>
);
