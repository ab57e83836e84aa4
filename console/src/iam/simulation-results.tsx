import type { EvaluationResult, Position, Statement } from '@aws-sdk/client-iam';
import Box from '@cloudscape-design/components/box';
import ColumnLayout from '@cloudscape-design/components/column-layout';
import Link from '@cloudscape-design/components/link';
import StatusIndicator from '@cloudscape-design/components/status-indicator';
import { Call } from '../aws/call';
import { Failure } from '../parts/failure';
import { Load, useCall } from '../parts/load';
import { Stack } from '../parts/page';
import { PolicyDocument } from '../parts/policy';
import { documentOf, groupPoliciesOf, type HeldPolicy, holderOf, managedPolicy, policiesOf } from './holders';
import { entityOf } from './names';
import { heldURL } from './permissions';

/** Returns all policies that count for a user, group or role. */
function policiesFor(principal: string | undefined) {
  const entity = entityOf(principal);
  if (!entity) return undefined;
  const holder = holderOf(entity.kind, entity.name);
  return Call.of(`policies for ${principal}`, async (signal) => {
    const [own, fromGroups = [], boundary] = await Promise.all([
      policiesOf(holder).run(signal),
      holder.kind === 'user' ? groupPoliciesOf(holder.name).run(signal) : undefined,
      holder.boundary?.arn.run(signal),
    ]);
    return [...own, ...fromGroups, ...(boundary ? [managedPolicy(holder, boundary)] : [])];
  });
}

/** Returns the policy that a result means by an ID, unless several policies have the ID. */
function findPolicy(policies: HeldPolicy[], id: string) {
  const found = policies.filter((p) => id === (p.arn ? p.name : `${p.holder.kind}_${p.holder.name}_${p.name}`));
  return new Set(found.map(heldURL)).size === 1 ? found[0] : undefined;
}

/** Shows the statement between two positions of a document. Columns count bytes. */
function Excerpt({ document, of }: { document: string; of: Statement }) {
  const bytes = new TextEncoder().encode(document);
  const offset = ({ Line = 1, Column = 1 }: Position = {}) => {
    let start = 0;
    for (let line = 1; line < Line; line++) start = bytes.indexOf(10, start) + 1;
    return start + Column - 1;
  };
  const text = new TextDecoder().decode(bytes.subarray(offset(of.StartPosition), offset(of.EndPosition) + 1));
  try {
    return <PolicyDocument document={JSON.stringify(JSON.parse(text), null, 2)} />;
  } catch {
    return 'The policy has changed. Simulate again.';
  }
}

interface Sources {
  policies: HeldPolicy[];
  /** The documents of the form, by the IDs that the results give them. */
  documents: Record<string, string | undefined>;
}

function Matched({ statement, policies, documents }: Sources & { statement: Statement }) {
  const id = statement.SourcePolicyId ?? '';
  const typed = new Map(Object.entries(documents)).get(id);
  const policy = typed ? undefined : findPolicy(policies, id);
  return (
    <div>
      <Box color="text-body-secondary">
        {policy ? 'In' : `Line ${statement.StartPosition?.Line} of`} the{' '}
        {typed && (id === 'ResourcePolicy' ? 'resource ' : 'custom ')}
        policy{' '}
        {policy ? (
          <Link href={heldURL(policy)} variant="primary">
            {policy.name}
          </Link>
        ) : (
          !typed && id
        )}
      </Box>
      {typed && <Excerpt document={typed} of={statement} />}
      {policy && <Load call={documentOf(policy)}>{(document) => <Excerpt document={document} of={statement} />}</Load>}
    </div>
  );
}

function Result({ result, ...sources }: Sources & { result: EvaluationResult }) {
  const { EvalDecision, MatchedStatements = [], MissingContextValues: missing = [] } = result;
  const outside = result.PermissionsBoundaryDecisionDetail?.AllowedByPermissionsBoundary === false;
  const decision = {
    allowed: 'Allowed',
    explicitDeny: 'Denied by a statement',
    implicitDeny: outside ? 'Denied: the permissions boundary does not allow it' : 'Denied: no statement allows it',
  }[EvalDecision ?? 'implicitDeny'];
  return (
    <section aria-label={`${result.EvalActionName} on ${result.EvalResourceName}`}>
      <ColumnLayout columns={2}>
        <div style={{ overflowWrap: 'anywhere' }}>
          <Box variant="h3">{result.EvalActionName}</Box>
          <Box variant="p">{result.EvalResourceName}</Box>
          <StatusIndicator type={EvalDecision === 'allowed' ? 'success' : 'error'}>{decision}</StatusIndicator>
          {missing.length > 0 && <Box variant="p">The context lacks a value for: {missing.join(', ')}.</Box>}
        </div>
        <Stack>
          {MatchedStatements.map((statement, i) => (
            <Matched key={i} statement={statement} {...sources} />
          ))}
        </Stack>
      </ColumnLayout>
    </section>
  );
}

interface Props extends Pick<Sources, 'documents'> {
  results: EvaluationResult[];
  principal: string | undefined;
}

/** Shows each decision of a simulation with the statements that have determined it. */
export function Results({ results, principal, documents }: Props) {
  const { data: policies = [], error, reload } = useCall(policiesFor(principal));
  return (
    <Stack>
      <ColumnLayout borders="horizontal">
        {results.map((result) => (
          <Result
            key={`${result.EvalActionName} ${result.EvalResourceName}`}
            result={result}
            policies={policies}
            documents={documents}
          />
        ))}
      </ColumnLayout>
      {error && (
        <>
          The text of the statements is missing, because the policies cannot be read.
          <Failure error={error} retry={reload} />
        </>
      )}
    </Stack>
  );
}
