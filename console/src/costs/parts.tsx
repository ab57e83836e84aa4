import Box from '@cloudscape-design/components/box';
import type { ReactNode } from 'react';
import { SelectField } from '../parts/fields';
import { Wrapped } from '../parts/format';
import { useParameter } from '../parts/url';
import { exact, rounded } from './decimal';

/** Shows a rounded amount. Its tooltip has all digits. */
export const Money = ({ amount, currency }: { amount: bigint; currency: string }) => (
  <span title={`${exact(amount)} ${currency}`}>
    {rounded(amount)} {currency}
  </span>
);

export const quantityText = (amount: bigint, unit: string) => `${rounded(amount).replace(/\.00$/, '')} ${unit}`;

export const Total = ({ label, children }: { label: string; children: ReactNode }) => (
  <section aria-label={label}>
    <Box variant="awsui-key-label">{label}</Box>
    <Box fontSize="display-l" fontWeight="light">
      {children}
    </Box>
  </section>
);

/** Puts a total on the left, and fields on the right. */
export const Toolbar = ({ total, children }: { total: ReactNode; children: ReactNode }) => (
  <div className="toolbar">
    <div style={{ flexGrow: 1 }}>{total}</div>
    {children}
  </div>
);

/** Months and days are those of UTC, and are spelled 2026-12 and 2026-12-31. */
export const today = () => new Date().toISOString().slice(0, 10);

export function addMonths(month: string, n: number) {
  const date = new Date(month);
  date.setUTCMonth(date.getUTCMonth() + n);
  return date.toISOString().slice(0, 7);
}

const monthFormat = new Intl.DateTimeFormat('en', { month: 'long', year: 'numeric', timeZone: 'UTC' });

/** Returns the month that the URL names, and the field that changes it. */
export function useMonth() {
  const [named, setMonth] = useParameter('month');
  const now = today().slice(0, 7);
  const month = /^2\d{3}-(0[1-9]|1[0-2])$/.test(named) ? named : now;
  const choices = Array.from({ length: 12 }, (_, i) => addMonths(now, -i)).map((value) => ({
    value,
    label: monthFormat.format(new Date(value)),
  }));
  const field = <SelectField label="Month" choices={choices} value={month} onChange={setMonth} />;
  return { month, current: month === now, field };
}

interface Used {
  cost: bigint;
  lines: { usageType: string; quantity: bigint; unit: string }[];
}

/** The columns of the cost, if there are prices, and of the quantities. */
export const usageColumns = (currency: string | undefined) => ({
  ...(currency && { Cost: (row: Used) => <Money amount={row.cost} currency={currency} /> }),
  Usage: (row: Used) => (
    <Wrapped>{row.lines.map((l) => `${l.usageType}: ${quantityText(l.quantity, l.unit)}`).join('\n') || '–'}</Wrapped>
  ),
});
