import Modal from '@cloudscape-design/components/modal';
import { useEffect, useState } from 'react';
import type { Call } from '../aws/call';
import type { Action } from './action';
import { Failure } from './failure';
import { Loading } from './load';
import type { Needs } from './permissions';

interface Definition<T> {
  label: string;
  needs: Needs;
  disabled?: boolean;
  /** Reads what the action needs. It is sent when the dialog opens, so its result never comes from the cache. */
  call: Call<T>;
  define: (result: T) => Action;
}

/** Defines an action that has to read first: the document that it edits, or all that it destroys. */
export function preparedAction<T>(definition: Definition<T>): Action {
  const { label, needs, disabled } = definition;
  return { label, needs, disabled, dialog: (close) => <Preparation {...definition} close={close} /> };
}

function Preparation<T>({ label, call, define, close }: Definition<T> & { close: () => void }) {
  const [outcome, setOutcome] = useState<Action | Error>();
  useEffect(() => {
    if (!outcome) call.run().then(define).then(setOutcome, setOutcome);
  }, [call, define, outcome]);
  if (outcome && !(outcome instanceof Error)) return outcome.dialog?.(close);
  return (
    <Modal visible header={label} closeAriaLabel="Close" onDismiss={close}>
      {outcome ? <Failure error={outcome} retry={() => setOutcome(undefined)} /> : <Loading />}
    </Modal>
  );
}
