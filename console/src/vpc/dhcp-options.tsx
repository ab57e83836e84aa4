import {
  AssociateDhcpOptionsCommand,
  CreateDhcpOptionsCommand,
  DeleteDhcpOptionsCommand,
  type DhcpOptions,
  type Vpc,
} from '@aws-sdk/client-ec2';
import { useParams } from 'wouter';
import { ec2 } from '../aws/ec2';
import { listed } from '../ec2/kind';
import { EC2Tags, named } from '../ec2/tags';
import { action } from '../parts/action';
import { SelectField, TextField } from '../parts/fields';
import { withUnit } from '../parts/format';
import { DetailPage } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { dhcpOption, dhcpSets, vpcs } from './kinds';

const servers = 'Addresses, separated by commas.';

const options = [
  { key: 'domain-name', label: 'Domain name' },
  { key: 'domain-name-servers', label: 'DNS servers', hint: `${servers} AmazonProvidedDNS is the VPC's resolver.` },
  { key: 'ntp-servers', label: 'NTP servers', hint: servers },
  { key: 'netbios-name-servers', label: 'NetBIOS name servers', hint: servers },
  { key: 'netbios-node-type', label: 'NetBIOS node type', hint: '1, 2, 4 or 8.' },
  { key: 'ipv6-address-preferred-lease-time', label: 'IPv6 preferred lease time (seconds)', hint: '140 or more.' },
];

const createSet = action({
  label: 'Create DHCP option set',
  needs: 'ec2:CreateDhcpOptions',
  primary: true,
  initial: { 'domain-name-servers': 'AmazonProvidedDNS' } as Record<string, string>,
  fields: (form) =>
    [{ key: 'name', label: 'Name', hint: undefined }, ...options].map(({ key, label, hint }) => (
      <TextField key={key} label={label} description={hint} {...form.bind(key)} value={form.values[key] ?? ''} />
    )),
  calls: ({ name = '', ...values }) => {
    const DhcpConfigurations = Object.entries(values)
      .filter(([, text]) => text.trim())
      .map(([Key, text]) => ({ Key, Values: Key === 'domain-name' ? [text.trim()] : listed(text) }));
    if (DhcpConfigurations.length === 0) throw new Error('Enter at least one option.');
    return ec2(CreateDhcpOptionsCommand, { DhcpConfigurations, TagSpecifications: named('dhcp-options', name) });
  },
  done: 'The DHCP option set is created. Choose the set on the page of a VPC next.',
  next: (out) => dhcpSets.url(out.DhcpOptions?.DhcpOptionsId),
});

export const changeDhcpSet = ({ VpcId, DhcpOptionsId = 'default' }: Vpc) =>
  action({
    label: 'Change DHCP options',
    needs: 'ec2:AssociateDhcpOptions',
    initial: { DhcpOptionsId },
    fields: (form) => (
      <SelectField
        label="DHCP option set"
        description="A guest gets the options when it renews its lease."
        choices={dhcpSets.all().map((all) => [{ value: 'default', label: 'No options' }, ...all.map(dhcpSets.choice)])}
        {...form.bind('DhcpOptionsId')}
      />
    ),
    calls: (values) => ec2(AssociateDhcpOptionsCommand, { VpcId, ...values }),
    done: 'The DHCP options are changed.',
  });

const deleteSets = (rows: DhcpOptions[]) =>
  dhcpSets.deletion(
    'ec2:DeleteDhcpOptions',
    rows,
    (DhcpOptionsId) => ec2(DeleteDhcpOptionsCommand, { DhcpOptionsId }),
    'A set can be deleted when no VPC uses it.',
  );

export function DhcpSets() {
  return (
    <ResourceTable
      page
      title="DHCP option sets"
      description="A set tells the guests of a VPC their domain and servers. To change options, create another set."
      rows={dhcpSets.all()}
      id={dhcpSets.id}
      href={dhcpSets.href}
      name={dhcpSets.name}
      columns={{
        'Domain name': (set) => dhcpOption(set, 'domain-name'),
        'DNS servers': (set) => dhcpOption(set, 'domain-name-servers'),
      }}
      actions={(rows) => [deleteSets(rows), createSet]}
    />
  );
}

export function DhcpSetPage() {
  const { id } = useParams<{ id: string }>();
  return (
    <DetailPage
      title={id}
      call={dhcpSets.one(id)}
      properties={(set) => ({
        Name: dhcpSets.name(set),
        ...Object.fromEntries(options.map(({ key, label }) => withUnit(label, dhcpOption(set, key)))),
      })}
      actions={(set) => [deleteSets([set])]}
      tabs={(set) => ({
        'Used by': (
          <ResourceTable
            title="VPCs"
            rows={vpcs.all({ 'dhcp-options-id': id })}
            id={vpcs.id}
            href={vpcs.href}
            name={vpcs.name}
            columns={{}}
          />
        ),
        Tags: <EC2Tags id={id} tags={set.Tags} />,
      })}
    />
  );
}
