import { DescribeStackEventsCommand, type Stack, type StackEvent } from '@aws-sdk/client-cloudformation';
import Alert from '@cloudscape-design/components/alert';
import { Call } from '../aws/call';
import { cloudformation } from '../aws/cloudformation';
import { State, time, Wrapped } from '../parts/format';
import { useCall } from '../parts/load';
import { Stack as Column } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { busy } from './search';

/** Makes a call that is repeated when the status of the stack changes. */
export const following = <T,>(stack: Stack, call: Call<T>) =>
  call.chain(`${stack.StackStatus} ${stack.LastUpdatedTime}`, async (result) => result);

export const refreshOf = (stack?: Stack) => (busy(stack?.StackStatus) ? 1000 : 10_000);

const events = (StackName?: string, NextToken?: string) =>
  cloudformation(DescribeStackEventsCommand, { StackName, NextToken }).map((out) => ({
    items: out.StackEvents ?? [],
    next: out.NextToken,
  }));

/** Finds the oldest failure of the last operation that had one, also within nested stacks. */
async function rootCause(id: string | undefined, signal: AbortSignal, nested = false): Promise<StackEvent | undefined> {
  let cause: StackEvent | undefined;
  let token: string | undefined;
  do {
    const { items, next } = await events(id, token).run(signal);
    token = next;
    for (const e of items) {
      if (e.ResourceStatusReason !== 'User Initiated') {
        if (/FAILED|ROLLBACK_IN/.test(e.ResourceStatus ?? '') && !e.ResourceStatusReason?.endsWith('cancelled'))
          cause = e;
      } else if (cause || !nested) {
        token = undefined;
        break;
      }
    }
  } while (token);
  const child = cause?.ResourceStatusReason?.startsWith('Embedded stack') && cause.ResourceType?.endsWith('::Stack');
  return (child && (await rootCause(cause?.PhysicalResourceId, signal, true).catch(() => undefined))) || cause;
}

export function Events({ stack }: { stack: Stack }) {
  const search = Call.of('', (signal) => rootCause(stack.StackId, signal), `cause ${stack.StackId}`);
  const failed = /FAILED|ROLLBACK/.test(stack.StackStatus ?? '');
  const { data: cause } = useCall(failed ? following(stack, search) : undefined);
  return (
    <Column>
      {failed && cause && (
        <Alert type="error" header={`Root cause: ${cause.LogicalResourceId} of ${cause.StackName}`}>
          <Wrapped>{cause.ResourceStatusReason}</Wrapped>
        </Alert>
      )}
      <ResourceTable
        title="Events"
        filter={false}
        rows={(_, token) => following(stack, events(stack.StackId, token))}
        refresh={refreshOf(stack)}
        id={(e) => e.EventId ?? ''}
        columns={{
          Time: (e) => time(e.Timestamp),
          'Logical ID': (e) => e.LogicalResourceId,
          Status: (e) => <State value={e.ResourceStatus} />,
          Reason: (e) => <Wrapped>{e.ResourceStatusReason}</Wrapped>,
        }}
      />
    </Column>
  );
}
