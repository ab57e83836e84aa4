import BarChart from '@cloudscape-design/components/bar-chart';
import Box from '@cloudscape-design/components/box';
import { decimal, exact, rounded, sum } from './decimal';
import { grouped, type Line } from './explorer';
import { addMonths } from './parts';

const maxSeries = 6;
const tick = new Intl.NumberFormat('en', { maximumSignificantDigits: 4 });

interface Props {
  month: string;
  lines: Line[];
  measure: 'cost' | 'quantity';
  unit: string;
  label: (key: string) => string;
}

/** Draws a bar for each day of a month, divided by the keys of the lines. */
export function DailyChart({ month, lines, measure, unit, label }: Props) {
  const length = (Date.parse(addMonths(month, 1)) - Date.parse(month)) / 86_400_000;
  const days = Array.from({ length }, (_, i) => `${month}-${`${i + 1}`.padStart(2, '0')}`);
  const groups = grouped(lines.filter((line) => line[measure] > 0n)).map((g) => ({ title: label(g.key), of: g.lines }));
  const others = groups.splice(maxSeries).flatMap((group) => group.of);
  if (others.length > 0) groups.push({ title: 'Others', of: others });
  const series = groups.map(({ title, of }) => ({
    type: 'bar' as const,
    title,
    data: days.map((x) => ({ x, y: Number(exact(sum(of.filter((l) => l.start === x).map((l) => l[measure])))) })),
    valueFormatter: (y: number) => `${rounded(decimal(y.toFixed(10)))} ${unit}`,
  }));
  return (
    <BarChart
      ariaLabel="Days of the month"
      series={series}
      stackedBars
      hideFilter
      height={180}
      xScaleType="categorical"
      xDomain={days}
      xTickFormatter={(day) => `${Number(day.slice(8))}`}
      yTitle={`${unit} per day`}
      yTickFormatter={tick.format}
      i18nStrings={{
        legendAriaLabel: 'Legend',
        detailPopoverDismissAriaLabel: 'Close',
        chartAriaRoleDescription: 'bar chart',
      }}
      empty={<Box color="text-body-secondary">There is nothing to show for this month.</Box>}
    />
  );
}
