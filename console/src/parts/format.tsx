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

const timeUnits = [
  ['day', 86_400],
  ['hour', 3600],
  ['minute', 60],
  ['second', 1],
] as const;

/** Formats seconds: 345600 is "4 days", and 90 is "1 minute 30 seconds". Units beyond `maxUnits` are left out. */
export function duration(seconds: number | string | undefined, maxUnits: number = timeUnits.length) {
  if (seconds === undefined || seconds === '') return undefined;
  let rest = Math.max(0, Number(seconds));
  const parts: string[] = [];
  for (const [unit, length] of timeUnits) {
    const count = Math.floor(rest / length);
    rest %= length;
    if (count > 0) parts.push(`${count} ${unit}${count === 1 ? '' : 's'}`);
  }
  return parts.slice(0, maxUnits).join(' ') || '0 seconds';
}

/** Formats the time that has passed since `at`. */
export const age = (at: number | string) => duration((Date.now() - new Date(at).getTime()) / 1000, 2);

/** Moves the unit of a form's label to the value: "Timeout (seconds)" and 300 become "Timeout" and "5 minutes". */
export function withUnit(label: string, value?: number | string): [label: string, value: number | string | undefined] {
  const [, name = label, unit] = label.match(/^(.*) \((seconds|bytes)\)$/) ?? [];
  if (!unit || value === undefined) return [name, value];
  return [name, unit === 'bytes' ? bytes(Number(value)) : duration(value)];
}

const timeFormat = new Intl.DateTimeFormat(undefined, { dateStyle: 'medium', timeStyle: 'medium' });

/** Formats a time in the zone of the browser. */
export const time = (at: Date | string | undefined) => (at ? timeFormat.format(new Date(at)) : undefined);

export const yesNo = (value: boolean | undefined) => (value ? 'Yes' : 'No');

const states: [RegExp, StatusIndicatorProps.Type][] = [
  [/^(running|available|in-use|attached|completed|active|enabled|ok|passed|associated|healthy|ready)$/i, 'success'],
  [/^(success|confirmed|succeeded|fulfilled|reachable)$/i, 'success'],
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

/** Shows the state of a resource with the icon that fits its name, and the reason for that state below. */
export function State({ value, reason }: { value: string | undefined; reason?: string | undefined }) {
  if (!value) return '–';
  const type = states.find(([names]) => names.test(value))?.[1] ?? 'stopped';
  return (
    <>
      <StatusIndicator type={type} wrapText={false}>
        {value}
      </StatusIndicator>
      {reason && <Wrapped>{reason}</Wrapped>}
    </>
  );
}

/** Lets the sentences in a cell of a table take several lines. */
export const Wrapped = ({ children }: { children: ReactNode }) => (
  <div style={{ whiteSpace: 'pre-line', overflowWrap: 'anywhere', minWidth: 200 }}>{children}</div>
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
