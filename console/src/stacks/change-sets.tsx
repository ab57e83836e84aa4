import {
  DeleteChangeSetCommand,
  DescribeChangeSetCommand,
  type DescribeChangeSetOutput,
  ExecuteChangeSetCommand,
  ListChangeSetsCommand,
  type ResourceChange,
} from '@aws-sdk/client-cloudformation';
import Badge from '@cloudscape-design/components/badge';
import { colorTextStatusError, colorTextStatusSuccess } from '@cloudscape-design/design-tokens';
import { cloudformation } from '../aws/cloudformation';
import { action } from '../parts/action';
import { State, time } from '../parts/format';
import { deletion, links, useName } from '../parts/named';
import { DetailPage } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { changeSetURL, nameIn, stackURL } from './search';

interface Difference {
  name?: string;
  before?: string;
  after?: string;
}

/** Shows old and new values as the lines of a diff. */
export function Differences({ of }: { of: Difference[] }) {
  const line = (sign: string, color: string, name?: string, value?: string) =>
    value !== undefined && (
      <div style={{ color }}>
        {sign} {name}: {value.replaceAll('{{changeSet:KNOWN_AFTER_APPLY}}', '(known after the execution)')}
      </div>
    );
  return (
    <div style={{ fontFamily: 'monospace', whiteSpace: 'pre-wrap', overflowWrap: 'anywhere', minWidth: 280 }}>
      {[...new Map(of.map((d) => [d.name, d])).values()].map(({ name, before, after }) => (
        <div key={name}>
          {(before ?? after) === undefined && `~ ${name}`}
          {line('-', colorTextStatusError, name, before)}
          {line('+', colorTextStatusSuccess, name, after)}
        </div>
      ))}
    </div>
  );
}

function differences({ Action, Details = [], BeforeContext, AfterContext }: ResourceChange): Difference[] {
  if (Action === 'Modify') {
    return Details.map(({ Target: t = {} }) => ({
      name: t.Name ?? t.Attribute,
      before: t.BeforeValue,
      after: t.AfterValue,
    }));
  }
  return Object.entries(JSON.parse(AfterContext ?? BeforeContext ?? '{}').Properties ?? {}).map(([name, value]) => ({
    name,
    [AfterContext ? 'after' : 'before']: typeof value === 'string' ? value : JSON.stringify(value),
  }));
}

const replaces = (c: ResourceChange) => c.Action === 'Modify' && c.Replacement !== 'False';
const destroys = (c: ResourceChange) => (c.Action === 'Remove' || replaces(c)) && !c.PolicyAction?.endsWith('Retain');
const changesOf = (set: DescribeChangeSetOutput) => set.Changes?.flatMap((c) => c.ResourceChange ?? []) ?? [];

function effect(c: ResourceChange) {
  const text = replaces(c) ? (c.Replacement === 'True' ? 'Replace' : 'May replace') : c.Action;
  return <Badge color={destroys(c) ? 'red' : c.Action === 'Add' ? 'green' : 'blue'}>{text}</Badge>;
}

function execute(set: DescribeChangeSetOutput) {
  const lost = changesOf(set).filter(destroys);
  return action({
    label: 'Execute',
    needs: 'cloudformation:ExecuteChangeSet',
    primary: true,
    disabled: set.ExecutionStatus !== 'AVAILABLE',
    destroys: lost.length > 0 ? lost.map((c) => `${c.LogicalResourceId} (${c.PhysicalResourceId})`) : undefined,
    fields: () => 'If a change fails, the stack rolls back.',
    calls: () => cloudformation(ExecuteChangeSetCommand, { ChangeSetName: set.ChangeSetId }),
    done: '',
    next: stackURL(set.StackId),
  });
}

export function ChangeSet() {
  const ChangeSetName = useName();
  return (
    <DetailPage
      title={nameIn(ChangeSetName)}
      call={cloudformation(DescribeChangeSetCommand, { ChangeSetName, IncludePropertyValues: true })}
      properties={(set) => ({
        Stack: links([set.StackId], stackURL, nameIn),
        Execution: <State value={set.ExecutionStatus} reason={set.StatusReason} />,
        Created: time(set.CreationTime),
      })}
      actions={(set) => [
        deletion([set], {
          noun: 'change set',
          needs: 'cloudformation:DeleteChangeSet',
          name: () => set.ChangeSetName,
          call: () => cloudformation(DeleteChangeSetCommand, { ChangeSetName }),
          next: stackURL(set.StackId),
        }),
        execute(set),
      ]}
      tabs={(set) => ({
        Changes: (
          <ResourceTable
            title="Changes"
            rows={changesOf(set)}
            id={(c) => c.LogicalResourceId ?? ''}
            columns={{
              'Logical ID': (c) => c.LogicalResourceId,
              Action: effect,
              Type: (c) => c.ResourceType,
              Difference: (c) => <Differences of={differences(c)} />,
            }}
            empty={set.StatusReason ?? 'No resource changes.'}
          />
        ),
      })}
    />
  );
}

export const ChangeSets = ({ StackName }: { StackName?: string }) => (
  <ResourceTable
    title="Change sets"
    rows={cloudformation(ListChangeSetsCommand, { StackName }).map((out) => out.Summaries ?? [])}
    id={(set) => set.ChangeSetName ?? ''}
    href={(set) => changeSetURL(set.ChangeSetId)}
    columns={{
      Name: (set) => set.ChangeSetName,
      Execution: (set) => <State value={set.ExecutionStatus} reason={set.StatusReason} />,
      Created: (set) => time(set.CreationTime),
      Description: (set) => set.Description,
    }}
  />
);
