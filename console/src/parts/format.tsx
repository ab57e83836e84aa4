import Box from '@cloudscape-design/components/box';
import Button from '@cloudscape-design/components/button';
import CopyToClipboard from '@cloudscape-design/components/copy-to-clipboard';
import StatusIndicator, { type StatusIndicatorProps } from '@cloudscape-design/components/status-indicator';
import type { ReactNode } from 'react';

/** Formats a size in binary units: 1536 is "1.5 KiB". */
export function bytes(size: number | undefined) {
  if (size === undefined) return undefined;
  const power = Math.min(5, Math.floor(Math.log2(Math.max(1, size)) / 10));
  return `${Number((size / 1024 ** power).toFixed(1))} ${['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'][power]}`;
}

const timeFormat = new Intl.DateTimeFormat(undefined, { dateStyle: 'medium', timeStyle: 'medium' });

/** Formats a time in the zone of the browser. */
export const time = (at: Date | string | undefined) => (at ? timeFormat.format(new Date(at)) : undefined);

export const yesNo = (value: boolean | undefined) => (value ? 'Yes' : 'No');

const states: [RegExp, StatusIndicatorProps.Type][] = [
  [/^(running|available|in-use|attached|completed|active|enabled|ok|passed|associated|healthy|ready)$/i, 'success'],
  [/^(success|succeeded|fulfilled|reachable)$/i, 'success'],
  [/_IN_PROGRESS$/, 'in-progress'],
  [/_FAILED$/, 'error'],
  [/ROLLBACK_COMPLETE$|^MODIFIED$/, 'warning'],
  [/^(CREATE|UPDATE|IMPORT|EXECUTE)_COMPLETE$|^IN_SYNC$/, 'success'],
  [/^(pending[-_]\w+|open|submitted)$/, 'pending'],
  [/^(deleted|cancelled)_running$/, 'stopped'],
  [/^(failed|error|impaired|blackhole|unreachable|broken)$/i, 'error'],
  [/^(InService|Successful|ISSUED)$/, 'success'],
  [/^([Uu]nhealthy|OutOfService|RollbackFailed|EXPIRED)$/, 'error'],
  [/^(active_impaired|RollbackSuccessful)$/, 'warning'],
  [
    /^(initial|PreInService|EnteringStandby|WaitingFor\w+)$|(InProgress|LifecycleAction|:Wait|:Proceed)$/,
    'in-progress',
  ],
  [/^pending ?deletion$/i, 'warning'],
  [/ing$|ing-down$/i, 'in-progress'],
];

/** Shows the state of a resource with the icon that fits its name. */
export function State({ value }: { value: string | undefined }) {
  if (!value) return '–';
  const type = states.find(([names]) => names.test(value))?.[1] ?? 'stopped';
  return (
    <StatusIndicator type={type} wrapText={false}>
      {value}
    </StatusIndicator>
  );
}

/** Lets the sentences in a cell of a table take several lines. */
export const Wrapped = ({ children }: { children: string | undefined }) => (
  <div style={{ whiteSpace: 'pre-line', overflowWrap: 'anywhere', minWidth: 240 }}>{children}</div>
);

/** Shows a name, with a detail such as the ID below. */
export const Named = ({ children, detail }: { children: ReactNode; detail: string }) => (
  <>
    {children}
    <Box variant="small" display="block">
      {detail}
    </Box>
  </>
);

/** A button that copies text. `name` says what the text is. */
export function Copy({ name, text }: { name: string; text: string }) {
  if (!isSecureContext) {
    // Browsers offer navigator.clipboard only on HTTPS and localhost.
    const copy = () => {
      const write = (event: ClipboardEvent) => {
        event.clipboardData?.setData('text/plain', text);
        event.preventDefault();
      };
      document.addEventListener('copy', write, { once: true });
      document.execCommand('copy');
    };
    return <Button variant="icon" iconName="copy" formAction="none" ariaLabel={`Copy ${name}`} onClick={copy} />;
  }
  return (
    <CopyToClipboard
      variant="icon"
      textToCopy={text}
      copyButtonAriaLabel={`Copy ${name}`}
      copySuccessText="Copied"
      copyErrorText="The browser has refused to copy"
    />
  );
}

/** Shows text as it is, with a button that copies it. */
export function Code({ name, text }: { name: string; text: string }) {
  return (
    <figure aria-label={name} style={{ margin: 0, display: 'flex', alignItems: 'baseline', gap: 8 }}>
      <pre className="text" style={{ flex: 1 }}>
        {text}
      </pre>
      <Copy name={name} text={text} />
    </figure>
  );
}

/** Offers text as a file. */
export function saveFile(name: string, text: string) {
  const href = URL.createObjectURL(new Blob([text], { type: 'application/octet-stream' }));
  Object.assign(document.createElement('a'), { href, download: name }).click();
  URL.revokeObjectURL(href);
}
