import Container from '@cloudscape-design/components/container';
import { CommandLine } from '../parts/action';
import { SelectField } from '../parts/fields';
import { Load, useCall } from '../parts/load';
import { Page, Stack } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { useParameter } from '../parts/url';
import { DailyChart } from './chart';
import {
  costOf,
  currencyOf,
  dimension,
  type Grouping,
  grouped,
  type Line,
  linesOf,
  namesIn,
  tagKeys,
} from './explorer';
import { Idle } from './idle';
import { Money, Toolbar, Total, usageColumns, useMonth } from './parts';
import { Resource } from './resource';

const [byService, byResource] = [dimension('SERVICE'), dimension('RESOURCE_ID')];

/** Returns the grouping that the URL names, its name, and the field that changes it. */
function useGrouping(month: string) {
  const [value, onChange] = useParameter('by');
  const tag = value.match(/^tag:(.+)/s)?.[1];
  const by: Grouping = tag ? { Type: 'TAG', Key: tag } : value === 'resource' ? byResource : byService;
  const choices = [
    { value: 'service', label: 'Service' },
    { value: 'resource', label: 'Resource' },
    ...(useCall(tagKeys(month)).data ?? []).map((key) => ({ value: `tag:${key}`, label: `Tag ${key}` })),
  ];
  return {
    by,
    name: tag ? `Tag ${tag}` : by === byResource ? 'Resource' : 'Service',
    field: <SelectField label="Group by" choices={choices} value={value || 'service'} onChange={onChange} />,
  };
}

const label = (key: string) => key || 'Without the tag';

/** Charts the costs, or without prices the quantity of one usage type. */
function Days({ month, lines }: { month: string; lines: Line[] }) {
  const [wanted, onChange] = useParameter('type');
  const currency = currencyOf(lines);
  const first = lines.find((line) => line.usageType === wanted) ?? lines[0];
  if (!first) return 'Nothing was used in this month. New usage appears within a few minutes.';
  if (currency) return <DailyChart month={month} lines={lines} measure="cost" unit={currency} label={label} />;
  const types = [...new Set(lines.map((line) => line.usageType))].sort();
  const ofType = lines.filter((line) => line.usageType === first.usageType);
  return (
    <>
      <div style={{ maxWidth: 320 }}>
        <SelectField label="Usage type" choices={types} value={first.usageType} onChange={onChange} />
      </div>
      <DailyChart month={month} lines={ofType} measure="quantity" unit={first.unit} label={label} />
    </>
  );
}

export function Costs() {
  const { month, current, field } = useMonth();
  const { by, name, field: groupingField } = useGrouping(month);
  const call = linesOf(month, by);
  const { data: lines, loading, error } = useCall(call);
  const currency = currencyOf(lines);
  const names = useCall(by === byResource ? namesIn(month) : undefined).data;
  const total = currency ? (
    <Total label={current ? 'Total so far' : 'Total'}>
      <Money amount={costOf(lines ?? [])} currency={currency} />
    </Total>
  ) : (
    !!lines?.length && 'The operator has set no prices for this month, so there are only quantities.'
  );
  return (
    <Page title="Costs" description="What this account has used. Dates are in UTC.">
      <Container>
        <Stack>
          <Toolbar total={total}>
            {field}
            {groupingField}
          </Toolbar>
          {!error && (
            // The days of every resource would be too much to read.
            <Load call={linesOf(month, by === byResource ? byService : by, 'DAILY')}>
              {(daily) => <Days month={month} lines={daily} />}
            </Load>
          )}
        </Stack>
      </Container>
      <ResourceTable
        key={name}
        title="Breakdown"
        rows={call.map(grouped)}
        id={(group) => group.key}
        columns={{
          [name]: (g) =>
            by === byResource ? <Resource id={g.key} value={names?.get(g.key)} lines={g.lines} /> : label(g.key),
          ...usageColumns(currency),
        }}
        empty="Nothing was used."
      />
      {current && !loading && !error && <Idle month={month} currency={currency} />}
      <CommandLine calls={[call]} />
    </Page>
  );
}
