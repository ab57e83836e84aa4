import {
  CreateManagedPrefixListCommand,
  DeleteManagedPrefixListCommand,
  GetManagedPrefixListAssociationsCommand,
  GetManagedPrefixListEntriesCommand,
  type ManagedPrefixList,
  ModifyManagedPrefixListCommand,
  type PrefixListEntry,
  RestoreManagedPrefixListVersionCommand,
} from '@aws-sdk/client-ec2';
import { useParams } from 'wouter';
import { allPages } from '../aws/call';
import { ec2 } from '../aws/ec2';
import { integer, required, unlessEmpty } from '../ec2/kind';
import { EC2Tags } from '../ec2/tags';
import { action } from '../parts/action';
import { type Binding, SelectField, TextField } from '../parts/fields';
import { Load } from '../parts/load';
import { DetailPage } from '../parts/page';
import { pageSize, ResourceTable } from '../parts/table';
import { getSession } from '../session';
import { kindOf, linkTo, page, prefixLists } from './kinds';

/** The list of S3 belongs to the service, and cannot be changed. */
const isOwn = (list: ManagedPrefixList) => list.OwnerId === getSession()?.account;

const EntriesField = (binding: Binding<string>) => (
  <TextField
    label="Entries"
    description="On each line a CIDR block, and optionally a description."
    placeholder="192.0.2.0/24 Office"
    rows={5}
    {...binding}
  />
);

const readEntries = (text: string) =>
  [...text.matchAll(/(\S+)(.*)/g)].map(([, Cidr, rest]) => ({ Cidr, Description: rest?.trim() || undefined }));

const SizeField = (binding: Binding<string>) => (
  <TextField
    label="Maximum entries"
    description="A rule or route with the list counts this many times for its quota."
    {...binding}
  />
);

const readSize = (text: string) => integer(required(text, 'Enter the maximum number of entries.'), 'The maximum');

const createList = action({
  label: 'Create prefix list',
  needs: 'ec2:CreateManagedPrefixList',
  primary: true,
  initial: { name: '', family: 'IPv4', size: '10', entries: '' },
  fields: (form) => (
    <>
      <TextField label="Name" {...form.bind('name')} />
      <SelectField label="Address family" choices={['IPv4', 'IPv6']} {...form.bind('family')} />
      <SizeField {...form.bind('size')} />
      <EntriesField {...form.bind('entries')} />
    </>
  ),
  calls: ({ name, family, size, entries }) =>
    ec2(CreateManagedPrefixListCommand, {
      PrefixListName: required(name, 'Enter a name.'),
      AddressFamily: family,
      MaxEntries: readSize(size),
      Entries: unlessEmpty(readEntries(entries)),
    }),
  done: 'The prefix list is created.',
  next: (out) => prefixLists.url(out.PrefixList?.PrefixListId),
});

const editList = ({ PrefixListId, PrefixListName = '', MaxEntries }: ManagedPrefixList) =>
  action({
    label: 'Edit settings',
    needs: 'ec2:ModifyManagedPrefixList',
    initial: { name: PrefixListName, size: `${MaxEntries}` },
    fields: (form) => (
      <>
        <TextField label="Name" {...form.bind('name')} />
        <SizeField {...form.bind('size')} />
      </>
    ),
    calls: ({ name, size }) =>
      ec2(ModifyManagedPrefixListCommand, {
        PrefixListId,
        PrefixListName: required(name, 'Enter a name.'),
        MaxEntries: readSize(size),
      }),
    done: 'The settings are saved.',
  });

const entriesOf = (PrefixListId: string | undefined, TargetVersion: number | undefined) =>
  allPages((NextToken) =>
    ec2(GetManagedPrefixListEntriesCommand, { PrefixListId, TargetVersion, NextToken }).map((out) =>
      page(out.Entries, out.NextToken),
    ),
  );

const restoreList = ({ PrefixListId, Version = 1 }: ManagedPrefixList) =>
  action({
    label: 'Restore version',
    needs: 'ec2:RestoreManagedPrefixListVersion',
    disabled: Version < 2,
    initial: { version: `${Version - 1}` },
    fields: ({ values, bind }) => (
      <>
        <SelectField
          label="Version"
          description="The entries of this version become a new version."
          choices={Array.from({ length: Math.min(Version - 1, 100) }, (_, i) => `${Version - 1 - i}`)}
          {...bind('version')}
        />
        <Load call={entriesOf(PrefixListId, Number(values.version))}>
          {(entries) => entries.map((entry) => entry.Cidr).join(', ') || 'This version has no entries.'}
        </Load>
      </>
    ),
    calls: ({ version }) =>
      ec2(RestoreManagedPrefixListVersionCommand, {
        PrefixListId,
        CurrentVersion: Version,
        PreviousVersion: Number(version),
      }),
    done: (_, { version }) => `Version ${version} is restored.`,
  });

const deleteLists = (rows: ManagedPrefixList[]) =>
  prefixLists.deletion(
    'ec2:DeleteManagedPrefixList',
    rows.filter(isOwn),
    (PrefixListId) => ec2(DeleteManagedPrefixListCommand, { PrefixListId }),
    'A prefix list can be deleted when no rule or route uses it.',
  );

function Entries({ list }: { list: ManagedPrefixList }) {
  const current = { PrefixListId: list.PrefixListId, CurrentVersion: list.Version };
  const actions = (rows: PrefixListEntry[]) => [
    action({
      label: 'Remove entries',
      needs: 'ec2:ModifyManagedPrefixList',
      disabled: rows.length === 0,
      fields: () => `Rules and routes with the list no longer match ${rows.map((entry) => entry.Cidr).join(', ')}.`,
      calls: () =>
        ec2(ModifyManagedPrefixListCommand, { ...current, RemoveEntries: rows.map(({ Cidr }) => ({ Cidr })) }),
      done: 'The entries are removed.',
    }),
    action({
      label: 'Add entries',
      needs: 'ec2:ModifyManagedPrefixList',
      initial: { text: '' },
      fields: (form) => <EntriesField {...form.bind('text')} />,
      calls: ({ text }) =>
        ec2(ModifyManagedPrefixListCommand, {
          ...current,
          AddEntries: readEntries(required(text, 'Enter a CIDR block.')),
        }),
      done: 'The entries are added.',
    }),
  ];
  return (
    <ResourceTable
      title="Entries"
      rows={entriesOf(list.PrefixListId, list.Version)}
      id={(entry) => entry.Cidr ?? ''}
      columns={{ Block: (entry) => entry.Cidr, Description: (entry) => entry.Description }}
      actions={isOwn(list) ? actions : undefined}
    />
  );
}

export function PrefixLists() {
  return (
    <ResourceTable
      page
      title="Prefix lists"
      description="A prefix list names CIDR blocks for use in security groups and routes."
      rows={prefixLists.all()}
      id={prefixLists.id}
      href={prefixLists.href}
      columns={{
        Name: prefixLists.name,
        ID: prefixLists.id,
        'Address family': (list) => list.AddressFamily,
        'Maximum entries': (list) => list.MaxEntries,
        Version: (list) => list.Version,
        Owner: (list) => list.OwnerId,
      }}
      actions={(rows) => [deleteLists(rows), createList]}
    />
  );
}

export function PrefixListPage() {
  const { id } = useParams<{ id: string }>();
  const users = (_: string, NextToken?: string) =>
    ec2(GetManagedPrefixListAssociationsCommand, { PrefixListId: id, MaxResults: pageSize, NextToken }).map((out) =>
      page(
        out.PrefixListAssociations?.map((a) => a.ResourceId ?? ''),
        out.NextToken,
      ),
    );
  return (
    <DetailPage
      title={id}
      call={prefixLists.one(id)}
      properties={(list) => ({
        Name: list.PrefixListName,
        'Address family': list.AddressFamily,
        'Maximum entries': list.MaxEntries,
        Version: list.Version,
        Owner: list.OwnerId,
      })}
      actions={(list) => (isOwn(list) ? [editList(list), restoreList(list), deleteLists([list])] : [])}
      tabs={(list) => ({
        Entries: <Entries list={list} />,
        'Used by': (
          <ResourceTable<string>
            title="Used by"
            rows={users}
            filter={false}
            id={String}
            columns={{ ID: linkTo, Type: (user) => kindOf(user)?.title }}
          />
        ),
        ...(isOwn(list) && { Tags: <EC2Tags id={id} tags={list.Tags} /> }),
      })}
    />
  );
}
