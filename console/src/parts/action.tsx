import Alert from '@cloudscape-design/components/alert';
import Box from '@cloudscape-design/components/box';
import Button from '@cloudscape-design/components/button';
import ButtonDropdown from '@cloudscape-design/components/button-dropdown';
import Modal from '@cloudscape-design/components/modal';
import SpaceBetween from '@cloudscape-design/components/space-between';
import StatusIndicator from '@cloudscape-design/components/status-indicator';
import { createContext, type ReactNode, useContext, useEffect, useId, useState } from 'react';
import type { Call } from '../aws/call';
import { getSession } from '../session';
import { Failure } from './failure';
import { type Form, useForm } from './fields';
import { Code } from './format';
import { useReloadAll } from './load';
import { useNotify } from './notices';
import { type Needs, usePermitted } from './permissions';
import { navigate } from './url';

/** Shows how far a long action has come. */
export type Report = (progress: string) => void;

interface Definition<V, R> {
  /** The text of the button, and the title of the dialog: "Create key pair". */
  label: string;
  needs?: Needs | undefined;
  /** The initial values of the form. */
  initial?: V;
  /** The fields of the form, or a sentence about the effect. */
  fields?: (form: Form<V>) => ReactNode;
  /** The calls, which are made in order. If it throws, the dialog shows the message and cannot be submitted. */
  calls: (values: V, report: Report) => Call<R> | Call<R>[];
  /** The calls may take any time, so they limit each of their requests. Closing the dialog stops them. */
  long?: boolean;
  /** The names of what the action destroys. */
  destroys?: string[];
  /** The sentence that reports the success. It is empty if the next page or the result says enough. */
  done: string | ((result: R, values: V) => string);
  /** What the dialog shows afterwards, such as a secret that cannot be read again. */
  result?: (result: R, values: V) => ReactNode;
  /** The URL to open afterwards. */
  next?: string | ((result: R, values: V) => string);
  disabled?: boolean;
  /** Shows the action as the main button. */
  primary?: boolean;
  wide?: boolean | 'very';
}

/** A button or menu item. It opens a dialog or a URL. */
export interface Action {
  label: string;
  needs?: Needs | undefined;
  disabled?: boolean | undefined;
  primary?: boolean | undefined;
  href?: string;
  dialog?: (close: () => void) => ReactNode;
}

/** Defines an action whose dialog shows a form and the command line, and makes the calls. */
export function action<V = object, R = unknown>(definition: Definition<V, R>): Action {
  const { label, needs, disabled, primary } = definition;
  return { label, needs, disabled, primary, dialog: (close) => <Dialog {...definition} close={close} /> };
}

/** Shows the command lines of calls. */
export function CommandLine({ calls }: { calls: Call<unknown>[] }) {
  return (
    <div>
      <Box variant="awsui-key-label">Command line</Box>
      <Code name="command line" text={calls.map((call) => call.cli).join('\n')} />
    </div>
  );
}

function plan<R>(calls: () => Call<R> | Call<R>[]): { calls: Call<R>[]; problem?: string } {
  try {
    return { calls: [calls()].flat() };
  } catch (error) {
    return { calls: [], problem: (error as Error).message };
  }
}

/** Scrolls to an element when it appears. The end of a long form is out of sight. */
const reveal = (element: HTMLElement | null) => element?.scrollIntoView({ block: 'center' });

/** Lets the user type at once if a form starts with a text field. Modal itself focuses its button "Close". */
function FocusFirstField({ formId }: { formId: string }) {
  useEffect(() => {
    // The effect of Modal runs after this effect, and must first note where the focus returns to.
    queueMicrotask(() => {
      const first = document.getElementById(formId)?.querySelector<HTMLElement>('input, textarea, button, a');
      if (first?.matches('input:is([type=text], [type=password], [type=number]):not([role=combobox])')) first.focus();
    });
  }, [formId]);
  return null;
}

function Dialog<V, R>({ label, destroys, done, next, close, ...props }: Definition<V, R> & { close: () => void }) {
  const form = useForm(props.initial as V);
  const [state, setState] = useState<{ busy?: boolean; error?: Error; result?: ReactNode }>({});
  // Calls that have succeeded are not repeated when a later call fails and the user submits again.
  const [succeeded] = useState(() => new Map<string, R>());
  const [formId, reloadAll, notify] = [useId(), useReloadAll(), useNotify()];
  const [progress, setProgress] = useState('');
  const { calls, problem } = plan(() => props.calls(form.values, setProgress));
  const [closed] = useState(() => new AbortController());
  useEffect(() => () => closed.abort(), [closed]);

  async function submit() {
    if (state.busy || calls.length === 0) return;
    setState({ busy: true });
    setProgress('');
    try {
      let last = undefined as R;
      const key = getSession()?.accessKeyId;
      for (const call of calls) {
        // Another tab may have switched to an account in which the same names mean other resources.
        if (key !== getSession()?.accessKeyId) return;
        if (!succeeded.has(call.key)) succeeded.set(call.key, await call.run(props.long ? closed.signal : undefined));
        last = succeeded.get(call.key) as R;
      }
      if (next) navigate(typeof next === 'string' ? next : next(last, form.values));
      if (done) notify(typeof done === 'string' ? done : done(last, form.values));
      const result = props.result?.(last, form.values);
      if (result) setState({ result });
      else close();
    } catch (error) {
      setState({ error: error as Error });
    }
    reloadAll();
  }

  const buttons = state.result ? (
    <Button variant="primary" onClick={close}>
      Done
    </Button>
  ) : (
    <SpaceBetween direction="horizontal" size="xs">
      <Button variant="link" onClick={close}>
        Cancel
      </Button>
      <Button variant="primary" form={formId} loading={state.busy} disabled={calls.length === 0}>
        {label.startsWith('Edit') ? 'Save' : label}
      </Button>
    </SpaceBetween>
  );
  return (
    <Modal
      visible
      header={label}
      size={props.wide === 'very' ? 'x-large' : props.wide ? 'large' : 'medium'}
      closeAriaLabel="Close"
      // A click beside the dialog must not discard what was typed, or a secret.
      onDismiss={({ detail }) => detail.reason !== 'overlay' && close()}
      footer={<Box float="right">{buttons}</Box>}
    >
      {state.result ?? (
        <form
          id={formId}
          style={{ display: 'grid', gap: 16, gridTemplateColumns: 'minmax(0, 1fr)' }}
          onSubmit={(event) => {
            event.preventDefault();
            // Every button of a field submits the form unless it says otherwise.
            if (!event.currentTarget.contains((event.nativeEvent as SubmitEvent).submitter)) void submit();
          }}
        >
          <FocusFirstField formId={formId} />
          {destroys && (
            <Alert type="warning" header="This cannot be undone. It destroys:">
              <pre className="text">{destroys.join('\n')}</pre>
            </Alert>
          )}
          {props.fields?.(form)}
          {problem ? <Box color="text-body-secondary">{problem}</Box> : <CommandLine calls={calls} />}
          {state.busy && progress && <StatusIndicator type="in-progress">{progress}</StatusIndicator>}
          {state.error && (
            <div ref={reveal}>
              <Failure error={state.error} />
              {succeeded.size > 0 && (
                <Box variant="p">The commands before the one that failed have taken effect, and are not repeated.</Box>
              )}
            </div>
          )}
        </form>
      )}
    </Modal>
  );
}

/** Opens the dialog of an action. The frame shows it, so it stays when the row or page behind it goes. */
export const OpenContext = createContext((_action: Action) => {});

export const useOpen = () => useContext(OpenContext);

/** Shows the permitted actions as buttons. More than three go into a menu "Actions", except the primary ones. */
export function Actions({ actions: all, before }: { actions: Action[]; before?: ReactNode }) {
  const open = useOpen();
  const actions = usePermitted(all);
  const inMenu = actions.length > 3 ? actions.filter((a) => !a.primary) : [];
  const buttons = actions.filter((a) => !inMenu.includes(a)).sort((a, b) => +!!a.primary - +!!b.primary);
  return (
    <SpaceBetween direction="horizontal" size="xs">
      {before}
      {inMenu.length > 0 && (
        <ButtonDropdown
          expandToViewport
          items={inMenu.map((a, i) => ({ id: `${i}`, text: a.label, disabled: a.disabled, href: a.href }))}
          onItemClick={({ detail }) => {
            const chosen = inMenu[Number(detail.id)];
            if (chosen?.dialog) open(chosen);
          }}
        >
          Actions
        </ButtonDropdown>
      )}
      {buttons.map((a) => (
        <Button
          key={a.label}
          variant={a.primary ? 'primary' : 'normal'}
          href={a.href}
          disabled={a.disabled}
          onClick={() => a.dialog && open(a)}
        >
          {a.label}
        </Button>
      ))}
    </SpaceBetween>
  );
}
