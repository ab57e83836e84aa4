import Alert from '@cloudscape-design/components/alert';
import Link from '@cloudscape-design/components/link';
import ProgressBar from '@cloudscape-design/components/progress-bar';
import StatusIndicator from '@cloudscape-design/components/status-indicator';
import * as tokens from '@cloudscape-design/design-tokens';
import { useState } from 'react';
import { Stack } from '../parts/page';
import type { Problem } from './api';

export const count = (n: number) => n.toLocaleString('en-US');

/** Returns a number with its noun: "1 node", "2 nodes". */
export const some = (n: number, noun: string) => `${count(n)} ${noun}${n === 1 ? '' : 's'}`;

export const capitalize = (text: string) => text.replace(/^./, (first) => first.toUpperCase());

interface MeterProps {
  label: string;
  used: number;
  total: number;
  /** What the meter says in words. */
  children: string;
}

/** Shows how much of a capacity is in use. */
export function Meter({ label, used, total, children }: MeterProps) {
  const part = total > 0 ? Math.min(1, used / total) : 1;
  const fill = part < 0.9 ? tokens.colorChartsPaletteCategorical1 : tokens.colorChartsStatusHigh;
  return (
    <div style={{ minWidth: 120, maxWidth: 320 }}>
      {children}
      <svg
        role="img"
        aria-label={`${label}: ${Math.round(part * 100)} % in use`}
        width="100%"
        height={6}
        display="block"
      >
        <rect width="100%" height={6} rx={3} fill={tokens.colorTextBodyDefault} opacity={0.15} />
        <rect width={`${part * 100}%`} height={6} rx={3} fill={fill} />
      </svg>
    </div>
  );
}

/** Shows work that is left. The server does not say how much there was, so the bar begins at the most that it showed. */
export function Remaining({ label, left }: { label: string; left: number }) {
  const [most, setMost] = useState(left);
  if (left > most || (left === 0 && most > 0)) setMost(left);
  if (left === 0) return <StatusIndicator type="success">{label}: none left</StatusIndicator>;
  return (
    <ProgressBar label={label} value={100 * (1 - left / Math.max(most, left))} description={`${count(left)} left`} />
  );
}

/** Lists what is wrong, each with its remedy. */
export function Problems({ problems }: { problems: Problem[] }) {
  if (problems.length === 0) return <StatusIndicator type="success">Nothing needs attention.</StatusIndicator>;
  return (
    <Stack>
      {problems.map(({ what, fix, page, unready }) => (
        <Alert key={what} type={unready ? 'error' : 'warning'} header={capitalize(what)}>
          <div>{fix}</div>
          {/^https?:/.test(page) ? (
            <Link external href={page}>
              What this means
            </Link>
          ) : (
            `See ${page}`
          )}
        </Alert>
      ))}
    </Stack>
  );
}
