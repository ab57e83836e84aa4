import { stringify } from 'yaml';
import { useAccess } from '../access';
import { command } from '../operator/api';
import { action } from '../parts/action';
import { TextField } from '../parts/fields';
import { Load, useCall } from '../parts/load';
import { deletion } from '../parts/named';
import { Page, Panel } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { today } from './parts';
import { inForce, type PriceList, priceLists } from './prices';

const example = {
  AmazonEC2: { 'BoxUsage:t3.nano': '0.005', 'BoxUsage:*': '0.05', 'EBS:VolumeUsage*': '0.08' },
  AmazonS3: { 'TimedStorage-ByteHrs': '0.02' },
};

/** Returns the document that a new list starts from: the latest list, or an example. */
function draft(latest: PriceList | undefined) {
  const prices: Record<string, Record<string, string>> = latest ? {} : example;
  for (const p of latest?.prices ?? []) prices[p.service] = { ...prices[p.service], [p.usageType]: p.price };
  return stringify({ currency: latest?.currency ?? 'EUR', from: today(), prices }, { schema: 'failsafe' });
}

const addList = (latest: PriceList | undefined) =>
  action({
    label: 'Add price list',
    needs: 'aureole:PutPrices',
    primary: true,
    wide: true,
    initial: { document: draft(latest) },
    fields: (form) => (
      <TextField
        label="Price list"
        description={
          'It replaces the previous list from its start date. "aureole admin prices template" prints all usage types.'
        }
        rows={16}
        {...form.bind('document')}
      />
    ),
    calls: (input) => command(['admin', 'prices', 'set', 'prices.yaml'], 'PUT', '/prices', input),
    done: 'The price list is saved.',
  });

const deleteList = (list: PriceList) =>
  deletion([list], {
    noun: 'price list',
    needs: 'aureole:DeletePrices',
    name: ({ from }) => from,
    call: ({ from }) => command(['admin', 'prices', 'delete', from], 'DELETE', `/prices/${from}`),
    note: 'The previous list then applies instead, even to past days. The list of a closed month cannot be deleted.',
  });

export function PriceLists() {
  const { data } = useCall(priceLists);
  const operator = useAccess()?.('aureole:GetMonthlyUsage');
  const state = (list: PriceList) =>
    list === inForce(data) ? 'In effect' : list.from > today() ? 'Planned' : 'Replaced';
  return (
    <Page
      title="Prices"
      description="A usage type that ends in * matches by prefix. Usage without a price is free."
      actions={data && operator ? [addList(data.at(-1))] : []}
    >
      <Load call={priceLists}>
        {(lists) =>
          lists.length === 0 ? (
            <Panel title="No price list">Until the operator adds one, usage is shown as quantities only.</Panel>
          ) : (
            lists.toReversed().map((list) => (
              <ResourceTable
                key={list.from}
                title={`From ${list.from}`}
                description={state(list)}
                rows={list.prices}
                actions={() => (operator ? [deleteList(list)] : [])}
                id={(p) => `${p.service} ${p.usageType}`}
                columns={{
                  'Usage type': (p) => p.usageType,
                  Service: (p) => p.service,
                  Price: (p) => `${p.price} ${list.currency}`,
                  Unit: (p) => p.unit,
                }}
              />
            ))
          )
        }
      </Load>
    </Page>
  );
}
