import {
  AssignIpv6AddressesCommand,
  AssignPrivateIpAddressesCommand,
  type NetworkInterface,
  UnassignIpv6AddressesCommand,
  UnassignPrivateIpAddressesCommand,
} from '@aws-sdk/client-ec2';
import { ec2 } from '../aws/ec2';
import { listed } from '../ec2/kind';
import { action } from '../parts/action';
import { SelectField, TextField } from '../parts/fields';
import { ResourceTable } from '../parts/table';

/** What an interface can be assigned, with the members of requests that name or count it. */
const members = {
  'IPv4 address': { list: 'PrivateIpAddresses', count: 'SecondaryPrivateIpAddressCount' },
  'IPv4 prefix': { list: 'Ipv4Prefixes', count: 'Ipv4PrefixCount' },
  'IPv6 address': { list: 'Ipv6Addresses', count: 'Ipv6AddressCount' },
  'IPv6 prefix': { list: 'Ipv6Prefixes', count: 'Ipv6PrefixCount' },
};

interface Row {
  type: keyof typeof members;
  value: string | undefined;
  primary?: boolean;
  publicAddress?: string;
}

const rowsOf = ({
  PrivateIpAddresses = [],
  Ipv4Prefixes = [],
  Ipv6Addresses = [],
  Ipv6Prefixes = [],
}: NetworkInterface) => [
  ...PrivateIpAddresses.map(
    (a): Row => ({
      type: 'IPv4 address',
      value: a.PrivateIpAddress,
      primary: a.Primary,
      publicAddress: a.Association?.PublicIp,
    }),
  ),
  ...Ipv4Prefixes.map((p): Row => ({ type: 'IPv4 prefix', value: p.Ipv4Prefix })),
  ...Ipv6Addresses.map((a): Row => ({ type: 'IPv6 address', value: a.Ipv6Address })),
  ...Ipv6Prefixes.map((p): Row => ({ type: 'IPv6 prefix', value: p.Ipv6Prefix })),
];

const assign = ({ NetworkInterfaceId }: NetworkInterface) =>
  action<{ type: Row['type']; text: string }, unknown>({
    label: 'Assign',
    needs: ['ec2:AssignPrivateIpAddresses', 'ec2:AssignIpv6Addresses'],
    initial: { type: 'IPv4 address', text: '' },
    fields: (form) => (
      <>
        <SelectField
          label="Type"
          description="A prefix is a /28 for IPv4 or a /80 for IPv6."
          choices={Object.keys(members)}
          {...form.bind('type')}
        />
        <TextField
          label="Addresses or prefixes"
          description="Separated by commas. If the field is empty, the server chooses one."
          {...form.bind('text')}
        />
      </>
    ),
    calls: ({ type, text }) => {
      const { list, count } = members[type];
      const input = { NetworkInterfaceId, ...(text.trim() ? { [list]: listed(text) } : { [count]: 1 }) };
      return type.startsWith('IPv4')
        ? ec2(AssignPrivateIpAddressesCommand, input)
        : ec2(AssignIpv6AddressesCommand, input);
    },
    done: (_, { type }) => `The ${type} is assigned.`,
  });

const unassign = ({ NetworkInterfaceId }: NetworkInterface, rows: Row[]) =>
  action({
    label: 'Unassign',
    needs: ['ec2:UnassignPrivateIpAddresses', 'ec2:UnassignIpv6Addresses'],
    disabled: rows.length === 0 || rows.some((row) => row.primary),
    fields: () => `The interface no longer gets packets for ${rows.map((row) => row.value).join(', ')}.`,
    calls: () =>
      rows.map(({ type, value }) => {
        const input = { NetworkInterfaceId, [members[type].list]: [value] };
        return type.startsWith('IPv4')
          ? ec2(UnassignPrivateIpAddressesCommand, input)
          : ec2(UnassignIpv6AddressesCommand, input);
      }),
    done: `Unassigned: ${rows.map((row) => row.value).join(', ')}.`,
  });

export function InterfaceAddresses({ nic }: { nic: NetworkInterface }) {
  return (
    <ResourceTable
      title="Addresses and prefixes"
      rows={rowsOf(nic)}
      id={(row) => row.value ?? ''}
      columns={{
        Address: (row) => row.value,
        Type: (row) => (row.primary ? `Primary ${row.type}` : row.type),
        'Public IPv4 address': (row) => row.publicAddress,
      }}
      actions={nic.RequesterManaged ? undefined : (rows) => [unassign(nic, rows), assign(nic)]}
    />
  );
}
