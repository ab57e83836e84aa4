import {
  CancelUpdateStackCommand,
  ContinueUpdateRollbackCommand,
  DeleteStackCommand,
  DescribeStackResourceDriftsCommand,
  DescribeStacksCommand,
  DetectStackDriftCommand,
  GetTemplateCommand,
  ListExportsCommand,
  ListStackResourcesCommand,
  RollbackStackCommand,
  type Stack,
  UpdateTerminationProtectionCommand,
} from '@aws-sdk/client-cloudformation';
import { allPages, type Call } from '../aws/call';
import { cloudformation } from '../aws/cloudformation';
import { action } from '../parts/action';
import { arnLinks } from '../parts/arn';
import { Code, State, time, Wrapped, yesNo } from '../parts/format';
import { Load } from '../parts/load';
import { links, useName } from '../parts/named';
import { DetailPage, Panel } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { ChangeSets, Differences } from './change-sets';
import { deploy, update } from './deploy';
import { Events, following, refreshOf } from './events';
import { Graph } from './graph';
import { physicalID } from './physical-id';
import { busy, listStacks, nameIn, stackURL } from './search';

const remove = (rows: Pick<Stack, 'StackName' | 'StackId'>[]) =>
  action({
    label: 'Delete',
    needs: 'cloudformation:DeleteStack',
    disabled: rows.length === 0,
    destroys: rows.map((s) => `stack ${s.StackName}`),
    fields: () => 'All resources are deleted too, unless their DeletionPolicy retains them.',
    calls: () => rows.map((s) => cloudformation(DeleteStackCommand, { StackName: s.StackId })),
    done: 'The deletion has been requested.',
  });

export const Stacks = () => (
  <ResourceTable
    page
    title="Stacks"
    rows={listStacks()}
    refresh={(all) => (all?.some((s) => busy(s.StackStatus)) ? 2000 : 0)}
    id={(s) => s.StackName ?? ''}
    href={(s) => stackURL(s.StackId)}
    columns={{
      Name: (s) => s.StackName,
      Status: (s) => <State value={s.StackStatus} reason={s.StackStatusReason} />,
      'Last modified': (s) => time(s.LastUpdatedTime ?? s.CreationTime),
      Description: (s) => <Wrapped>{s.TemplateDescription}</Wrapped>,
    }}
    empty="There are no stacks yet. A stack creates, updates and deletes the resources of a template together."
    actions={(rows) => [remove(rows), deploy()]}
  />
);

function actions(stack: Stack) {
  if (stack.StackStatus === 'DELETE_COMPLETE') return [];
  const of = { StackName: stack.StackId };
  const when = (
    statuses: RegExp,
    label: string,
    operation: string,
    call: Call<unknown>,
    done = 'The rollback has begun.',
  ) =>
    statuses.test(stack.StackStatus ?? '')
      ? [action({ label, needs: `cloudformation:${operation}`, calls: () => call, done })]
      : [];
  const protect = !stack.EnableTerminationProtection;
  return [
    ...when(/^UPDATE_IN_PROGRESS/, 'Cancel update', 'CancelUpdateStack', cloudformation(CancelUpdateStackCommand, of)),
    ...when(
      /^UPDATE_ROLLBACK_FAILED/,
      'Continue rollback',
      'ContinueUpdateRollback',
      cloudformation(ContinueUpdateRollbackCommand, of),
    ),
    ...when(/^(CREATE|UPDATE)_FAILED/, 'Roll back', 'RollbackStack', cloudformation(RollbackStackCommand, of)),
    ...when(
      /^(CREATE|UPDATE|IMPORT)\w+COMPLETE$/,
      'Detect drift',
      'DetectStackDrift',
      cloudformation(DetectStackDriftCommand, of),
      'The Drift tab shows the result.',
    ),
    ...when(
      /^(?!DELETE)/,
      protect ? 'Activate termination protection' : 'Deactivate termination protection',
      'UpdateTerminationProtection',
      cloudformation(UpdateTerminationProtectionCommand, { ...of, EnableTerminationProtection: protect }),
      'Termination protection is changed.',
    ),
    remove([stack]),
    update(stack),
  ];
}

const Drift = ({ StackName }: { StackName?: string }) => (
  <ResourceTable
    title="Drift"
    description="A minus marks the expected value, and a plus marks the actual value."
    rows={allPages((NextToken) =>
      cloudformation(DescribeStackResourceDriftsCommand, { StackName, NextToken }).map((out) => ({
        items: out.StackResourceDrifts ?? [],
        next: out.NextToken,
      })),
    )}
    id={(d) => d.LogicalResourceId ?? ''}
    columns={{
      'Logical ID': (d) => d.LogicalResourceId,
      Status: (d) => <State value={d.StackResourceDriftStatus} />,
      Difference: ({ DriftStatusReason, PropertyDifferences = [] }) =>
        DriftStatusReason ?? (
          <Differences
            of={PropertyDifferences.map((p) => ({
              name: p.PropertyPath,
              before: p.ExpectedValue,
              after: p.ActualValue,
            }))}
          />
        ),
    }}
    empty="Drift has not been detected yet."
  />
);

function pairs(title: string, rows: (string | undefined)[][] = []) {
  return (
    <ResourceTable
      title={title}
      rows={rows}
      id={([key = '']) => key}
      columns={{ Key: ([key]) => key, Value: ([, value]) => <Wrapped>{value}</Wrapped> }}
    />
  );
}

function tabs(stack: Stack) {
  const of = { StackName: stack.StackId };
  const resources = following(stack, cloudformation(ListStackResourcesCommand, of)).map(
    (out) => out.StackResourceSummaries ?? [],
  );
  const template = following(stack, cloudformation(GetTemplateCommand, of)).map((out) => out.TemplateBody ?? '');
  return {
    Events: <Events stack={stack} />,
    Resources: (
      <ResourceTable
        title="Resources"
        rows={resources}
        refresh={refreshOf(stack)}
        id={(r) => r.LogicalResourceId ?? ''}
        href={(r) => (r.ResourceType === 'AWS::CloudFormation::Stack' ? stackURL(r.PhysicalResourceId) : undefined)}
        columns={{
          'Logical ID': (r) => r.LogicalResourceId,
          Type: (r) => r.ResourceType,
          Status: (r) => <State value={r.ResourceStatus} reason={r.ResourceStatusReason} />,
          'Physical ID': (r) => <Wrapped>{physicalID(r)}</Wrapped>,
        }}
      />
    ),
    Graph: (
      <Panel title="Graph" description="An arrow leads to what a resource depends on.">
        <Load call={template}>
          {(body) => (
            <Load call={resources} refresh={refreshOf(stack)}>
              {(all) => <Graph resources={all} body={body} />}
            </Load>
          )}
        </Load>
      </Panel>
    ),
    Outputs: pairs(
      'Outputs',
      stack.Outputs?.map((o) => [o.OutputKey, o.OutputValue]),
    ),
    Parameters: pairs(
      'Parameters',
      stack.Parameters?.map((p) => [p.ParameterKey, p.ResolvedValue ?? p.ParameterValue]),
    ),
    Template: (
      <Panel title="Template">
        <Load call={template}>{(body) => <Code name="template" text={body} />}</Load>
      </Panel>
    ),
    'Change sets': <ChangeSets {...of} />,
    Drift: <Drift {...of} />,
    Tags: pairs(
      'Tags',
      stack.Tags?.map((t) => [t.Key, t.Value]),
    ),
  };
}

export function StackPage() {
  const StackName = useName();
  return (
    <DetailPage
      title={nameIn(StackName)}
      call={cloudformation(DescribeStacksCommand, { StackName }).map((out) => out.Stacks?.[0])}
      refresh={refreshOf}
      properties={(s) => ({
        Status: <State value={s.StackStatus} reason={s.StackStatusReason} />,
        'Last modified': time(s.LastUpdatedTime ?? s.CreationTime),
        Description: s.Description,
        Role: arnLinks(s.RoleARN),
        'Termination protection': yesNo(s.EnableTerminationProtection),
        Parent: links([s.ParentId], stackURL, nameIn),
      })}
      actions={actions}
      tabs={tabs}
    />
  );
}

export const Exports = () => (
  <ResourceTable
    page
    title="Exports"
    filter={false}
    rows={(_, NextToken) =>
      cloudformation(ListExportsCommand, { NextToken }).map((out) => ({
        items: out.Exports ?? [],
        next: out.NextToken,
      }))
    }
    id={(x) => x.Name ?? ''}
    columns={{
      Name: (x) => x.Name,
      Value: (x) => <Wrapped>{x.Value}</Wrapped>,
      Stack: (x) => links([x.ExportingStackId], stackURL, nameIn),
    }}
    empty="No stack exports an output yet. Other stacks read an export by Fn::ImportValue."
  />
);
