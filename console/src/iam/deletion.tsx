import { Call } from '../aws/call';
import { action } from '../parts/action';
import type { Needs } from '../parts/permissions';
import { preparedAction } from '../parts/prepared';
import { type Holder, policiesOf, removalOf } from './holders';

/** A call of a deletion, with the name of what it destroys. */
export type Step = [destroys: string, call: Call<unknown>];

/** Returns the steps that remove the policies of a holder. */
export const policySteps = (holder: Holder) =>
  policiesOf(holder).map((all) =>
    all.map((p): Step => [p.arn ? `attachment of the policy ${p.name}` : `inline policy ${p.name}`, removalOf(p)]),
  );

interface Plan {
  name: string | undefined;
  /** The calls that find what IAM wants to be deleted first. */
  first: Call<Step[]>[];
  last: Call<unknown>;
}

/** Returns the action that deletes entities of a kind together with all that depends on them, and names each part. */
export function deletion(needs: Needs, kind: string, next: string, plans: Plan[]) {
  const read = async (signal: AbortSignal) => {
    const [destroys, calls]: [string[], Call<unknown>[]] = [[], []];
    // One entity at a time, to stay below the account's limit of concurrent calls.
    for (const { name, first, last } of plans) {
      const steps = (await Promise.all(first.map((call) => call.run(signal)))).flat();
      destroys.push(`${kind} ${name}`, ...steps.map(([what]) => `  ${what}`));
      calls.push(...steps.map(([, call]) => call), last);
    }
    return { destroys, calls };
  };
  const done = `Deleted: ${plans.map((plan) => plan.name).join(', ')}.`;
  return preparedAction({
    label: 'Delete',
    needs,
    disabled: plans.length === 0,
    call: Call.of('', read),
    define: ({ destroys, calls }) => action({ label: 'Delete', destroys, calls: () => calls, done, next }),
  });
}
