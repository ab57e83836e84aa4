import Container from '@cloudscape-design/components/container';
import Link from '@cloudscape-design/components/link';
import { command } from '../operator/api';
import { useCall } from '../parts/load';
import { Page } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { url, useParameter } from '../parts/url';
import { decimal } from './decimal';
import { Money, quantityText, Toolbar, Total, useMonth } from './parts';

/** See GetMonthlyUsage in docs/reference/admin-api.md. */
interface MonthlyUsage {
  closed: boolean;
  currency: string;
  cost: string;
  accounts: { account: string; name: string; cost: string; lines: Line[] }[];
}

interface Line {
  service: string;
  usageType: string;
  unit: string;
  quantity: string;
  cost: string;
}

const byCost = <T extends { cost: string }>(rows: T[]) =>
  rows.toSorted((a, b) => Number(decimal(b.cost) - decimal(a.cost)));

/** The operator's view of a month. The URL may name the `account` whose lines are shown. */
export function AccountCosts() {
  const { month, field } = useMonth();
  const [wanted] = useParameter('account');
  const call = command<MonthlyUsage>(['usage', '--month', month], 'GET', `/usage/${month}`);
  const { data } = useCall(call);
  const currency = data?.currency;
  const chosen = data?.accounts.find(({ account }) => account === wanted);
  const money = (of: { cost: string }) => <Money amount={decimal(of.cost)} currency={currency ?? ''} />;
  const total = currency ? (
    <Total label={data.closed ? 'Total of the closed month' : 'Total so far'}>{money(data)}</Total>
  ) : (
    <>
      This month has no{' '}
      <Link variant="primary" href="/billing/prices">
        prices
      </Link>
      . Choose an account to see its quantities.
    </>
  );
  return (
    <Page title="Costs by account" description={<code>{call.cli}</code>}>
      <Container>
        <Toolbar total={data && total}>{field}</Toolbar>
      </Container>
      {chosen && (
        <ResourceTable
          title={`Usage of ${chosen.name || chosen.account}`}
          rows={byCost(chosen.lines)}
          id={(line) => `${line.service} ${line.usageType}`}
          columns={{
            'Usage type': (line) => line.usageType,
            Service: (line) => line.service,
            Quantity: (line) => quantityText(decimal(line.quantity), line.unit),
            ...(currency && { Cost: money }),
          }}
        />
      )}
      <ResourceTable
        title="Accounts"
        rows={call.map((usage) => byCost(usage.accounts))}
        id={(row) => row.account}
        name={(row) => row.name}
        href={({ account }) => url('/billing/accounts', { month, account })}
        columns={{
          ...(currency && { Cost: money }),
          Services: (row) => [...new Set(byCost(row.lines).map((line) => line.service))].join(', '),
        }}
        empty="No account has used anything in this month."
      />
    </Page>
  );
}
