import Alert from '@cloudscape-design/components/alert';
import Box from '@cloudscape-design/components/box';
import Link from '@cloudscape-design/components/link';
import { admin } from '../aws/admin';
import { endpointOption, quote } from '../aws/cli';
import { CommandLine } from '../parts/action';
import { Failure, isDenied } from '../parts/failure';
import { Code, time } from '../parts/format';
import { Loading, useCall } from '../parts/load';
import { Page, Panel, Properties, Stack } from '../parts/page';
import { PolicyDocument } from '../parts/policy';
import { url } from '../parts/url';
import { EntityLink, entityOf, entityURL, inlineURL, lastName, policyURL, useName } from './names';

/** A statement in the response of GetDenial; see docs/reference/admin-api.md. */
interface Statement {
  policyType: string;
  policy?: string;
  effect: 'Allow' | 'Deny';
  statement: object;
  failedOn?: string;
}

interface Denial {
  time: string;
  operation: string;
  code: string;
  message: string;
  decision?: 'explicitDeny' | 'implicitDeny';
  policyType?: string;
  principal?: string;
  action?: string;
  resource?: string;
  matchedStatements?: Statement[];
  unmatchedStatements?: Statement[];
  context?: Record<string, string[] | null>;
  otherAccount?: boolean;
}

/** Names the policy of a resource. */
function resourcePolicy(resource = ''): [name: string, href?: string] {
  const bucket = resource.match(/^arn:aws:s3:::([^/]+)/)?.[1];
  const role = entityOf(resource)?.name;
  if (bucket) return [`policy of the bucket ${bucket}`, `/s3/buckets/${encodeURIComponent(bucket)}?tab=permissions`];
  if (role) return [`trust policy of the role ${role}`, url(entityURL('role', role), { tab: 'trust-relationships' })];
  if (/^arn:aws:kms:.*:key\//.test(resource))
    return ['key policy', `/kms/keys/${encodeURIComponent(lastName(resource))}`];
  return ['policy of the resource'];
}

/** Names the policy of a statement. The server names an inline policy KIND_HOLDER_NAME. */
function policyOf({ policyType, policy = '' }: Statement, denial: Denial): [name: string, href?: string] {
  if (policyType === 'resource-based policy') return resourcePolicy(denial.resource);
  const type = policyType === 'identity-based policy' ? 'policy' : policyType;
  if (policy.startsWith('arn:')) return [`${type} ${lastName(policy)}`, policyURL(policy)];
  if (policyType === 'session policy') return [policyType];
  // Names may contain underscores, so the name of a group is certain only if the rest has none.
  const group = policy.match(/^group_([^_]+)_[^_]+$/)?.[1];
  const holder = group ? { kind: 'group' as const, name: group } : entityOf(denial.principal);
  const prefix = `${holder?.kind}_${holder?.name}_`;
  if (!holder || !policy.startsWith(prefix)) return [`inline policy ${policy}`];
  const name = policy.slice(prefix.length);
  return [`inline policy ${name} of the ${holder.kind} ${holder.name}`, inlineURL(holder.kind, holder.name, name)];
}

function mismatch(failedOn: string, { context = {} }: Denial) {
  const key = failedOn.match(/^Condition (.+)/)?.[1];
  if (!key) return `The statement is about another ${failedOn.toLowerCase()}.`;
  const values = context[key.toLowerCase()];
  const value = values === null ? ' The request had no such key.' : values && ` The request had: ${values.join(', ')}.`;
  return `The condition on ${key} is not met.${value ?? ''}`;
}

function Statements({ title, of, denial }: { title: string; of: Statement[]; denial: Denial }) {
  if (of.length === 0) return null;
  // A policy that applies twice, as through two groups, is shown once.
  const distinct = new Map(of.map((s) => [JSON.stringify(s), s]));
  return (
    <Panel title={title}>
      <Stack>
        {[...distinct].map(([key, s]) => {
          const [name, href] = policyOf(s, denial);
          return (
            <div key={key}>
              <Box variant="p">
                In the{' '}
                {href ? (
                  <Link variant="primary" href={href}>
                    {name}
                  </Link>
                ) : (
                  name
                )}
                . {s.failedOn && <b>{mismatch(s.failedOn, denial)}</b>}
              </Box>
              <PolicyDocument document={JSON.stringify(inUsualOrder(s.statement), null, 2)} />
            </div>
          );
        })}
      </Stack>
    </Panel>
  );
}

/** The server sorts the elements of a statement by name. */
function inUsualOrder(statement: object) {
  const order = ['Sid', 'Effect', 'Principal', 'Action', 'Resource', 'Condition'];
  const rank = ([name]: [string, unknown]) => order.indexOf(name.replace(/^Not/, ''));
  return Object.fromEntries(Object.entries(statement).sort((a, b) => rank(a) - rank(b)));
}

function verdict({ decision, policyType, action, message, otherAccount }: Denial): [header: string, text: string] {
  if (decision === 'explicitDeny') {
    return [`A statement denies ${action}`, 'An explicit Deny overrides every Allow. Edit it to permit this.'];
  }
  if (decision === 'implicitDeny') {
    return [`No ${policyType} allows ${action}`, 'A request is denied unless a statement allows it.'];
  }
  return [otherAccount ? 'Another account has refused the request' : 'No policy has decided', message];
}

function Explanation({ denial }: { denial: Denial }) {
  const { matchedStatements: matched = [], unmatchedStatements: unmatched = [], action, resource } = denial;
  const [header, text] = verdict(denial);
  const denying = matched.filter((s) => s.effect === 'Deny');
  const context = Object.entries(denial.context ?? {}).map(([key, values]) => [key, values?.join(', ')]);
  return (
    <>
      <Alert type="warning" header={header}>
        {text} {denial.otherAccount && 'The policies of the other account are not shown.'}
      </Alert>
      <Panel title="Request">
        <Properties
          of={{
            Principal: <EntityLink arn={denial.principal} />,
            Action: action,
            Resource: resource,
            Operation: denial.operation,
            Time: time(denial.time),
            'Error code': denial.code,
            ...Object.fromEntries(context),
          }}
        />
      </Panel>
      <Statements title="Deciding statement" of={denying.slice(0, 1)} denial={denial} />
      {denial.decision === 'implicitDeny' && denial.policyType !== 'resource-based policy' && (
        <Panel title="Missing statement" description={`To allow the request, add this to the ${denial.policyType}.`}>
          <PolicyDocument document={JSON.stringify({ Effect: 'Allow', Action: action, Resource: resource }, null, 2)} />
        </Panel>
      )}
      <Statements title="Other Deny statements" of={denying.slice(1)} denial={denial} />
      <Statements
        title="Insufficient Allow statements"
        of={matched.filter((s) => s.effect === 'Allow')}
        denial={denial}
      />
      <Statements title="Unmatched statements" of={unmatched} denial={denial} />
    </>
  );
}

/** Is shown instead of Failure, whose link "why?" would lead to the same refusal again. */
function AskAdministrator() {
  return (
    <div role="alert">
      <Alert header="An administrator can tell you why">
        <Stack>
          Only those with the permission aureole:GetDenial see the policies that decided. Give this link to an
          administrator of your account soon: the server remembers only recent denials.
          <Code name="link" text={location.href} />
        </Stack>
      </Alert>
    </div>
  );
}

export function Why() {
  const id = useName();
  const call = admin<Denial>('GET', `/denials/${encodeURIComponent(id)}`).shownAs(
    `aureole admin why ${quote(id)} ${endpointOption}`,
  );
  const { data, error, reload } = useCall(call);
  return (
    <Page title="Why was this denied?" description={`Request ID ${id}`}>
      {error && (isDenied(error) ? <AskAdministrator /> : <Failure error={error} retry={reload} />)}
      {!error && (data ? <Explanation denial={data} /> : <Loading />)}
      <CommandLine calls={[call]} />
    </Page>
  );
}
