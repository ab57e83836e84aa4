import {
  AssociateVPCWithHostedZoneCommand,
  ChangeTagsForResourceCommand,
  CreateHostedZoneCommand,
  DeleteHostedZoneCommand,
  DisassociateVPCFromHostedZoneCommand,
  GetHostedZoneCommand,
  type HostedZone,
  ListTagsForResourceCommand,
  type VPCRegion,
} from '@aws-sdk/client-route-53';
import { admin } from '../aws/admin';
import { route53 } from '../aws/route53';
import { action } from '../parts/action';
import { MultiselectField, SelectField, TextField } from '../parts/fields';
import { Load } from '../parts/load';
import { changes, deletion, useName } from '../parts/named';
import { DetailPage } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { TagsPanel } from '../parts/tags';
import { settings } from '../settings';
import { vpcs } from '../vpc/kinds';
import { Records } from './records';
import { idOf, listZones, zoneURL } from './search';

const typeOf = (zone?: HostedZone) => (zone?.Config?.PrivateZone ? 'Private' : 'Public');
const inRegion = (VPCId: string) => ({ VPCId, VPCRegion: settings.region as VPCRegion });
const needsDomain = 'A public zone is served only if the operator has given its domain to this account.';

const create = () =>
  action({
    label: 'Create hosted zone',
    needs: 'route53:CreateHostedZone',
    primary: true,
    initial: { Name: '', type: 'Public', vpc: '' },
    fields: (form) => (
      <>
        <TextField label="Domain name" placeholder="example.com" {...form.bind('Name')} />
        <SelectField label="Type" description={needsDomain} choices={['Public', 'Private']} {...form.bind('type')} />
        {form.values.type === 'Private' && (
          <SelectField label="VPC" preselect choices={vpcs.choices()} {...form.bind('vpc')} />
        )}
      </>
    ),
    calls: ({ Name, type, vpc }) => [
      route53(CreateHostedZoneCommand, {
        Name,
        CallerReference: `console-${Date.now()}`,
        VPC: type === 'Private' ? inRegion(vpc) : undefined,
      }),
    ],
    done: 'The hosted zone is created.',
  });

const remove = (rows: HostedZone[]) =>
  deletion(rows, {
    noun: 'hosted zone',
    needs: 'route53:DeleteHostedZone',
    name: (z) => z.Name,
    call: ({ Id }) => route53(DeleteHostedZoneCommand, { Id }),
    next: '/route53/zones',
  });

const editVPCs = (HostedZoneId: string, old: string[]) =>
  action({
    label: 'Edit VPCs',
    needs: ['route53:AssociateVPCWithHostedZone', 'route53:DisassociateVPCFromHostedZone'],
    initial: { ids: old },
    fields: (form) => <MultiselectField label="VPCs" choices={vpcs.choices()} {...form.bind('ids')} />,
    calls: ({ ids }) =>
      changes(
        ids
          .filter((id) => !old.includes(id))
          .map((id) => route53(AssociateVPCWithHostedZoneCommand, { HostedZoneId, VPC: inRegion(id) })),
        old
          .filter((id) => !ids.includes(id))
          .map((id) => route53(DisassociateVPCFromHostedZoneCommand, { HostedZoneId, VPC: inRegion(id) })),
      ),
    done: 'The VPCs are saved.',
  });

export function Zones() {
  return (
    <ResourceTable
      page
      title="Hosted zones"
      filter={false}
      rows={(_, marker) => listZones(marker)}
      id={idOf}
      href={zoneURL}
      columns={{ Name: (z) => z.Name, Type: typeOf, Records: (z) => z.ResourceRecordSetCount, ID: idOf }}
      empty="There are no hosted zones yet. A zone holds the DNS records of a domain."
      actions={(selected) => [remove(selected), create()]}
    />
  );
}

function Tags({ id }: { id: string }) {
  const of = { ResourceType: 'hostedzone' as const, ResourceId: id };
  return (
    <TagsPanel
      needs="route53:ChangeTagsForResource"
      tags={route53(ListTagsForResourceCommand, of).map((out) =>
        (out.ResourceTagSet?.Tags ?? []).map(({ Key = '', Value = '' }) => ({ Key, Value })),
      )}
      save={({ changed, removed }) => [
        route53(ChangeTagsForResourceCommand, {
          ...of,
          AddTags: changed.length > 0 ? changed : undefined,
          RemoveTagKeys: removed.length > 0 ? removed : undefined,
        }),
      ]}
    />
  );
}

const Served = ({ id }: { id: string }) => (
  <Load call={admin<{ served: boolean }>('GET', `/domains/own/zones/${encodeURIComponent(id)}`)}>
    {({ served }) =>
      served
        ? 'Yes, if the operator runs the name server.'
        : `No. ${needsDomain} Of several zones with one name, the oldest is served.`
    }
  </Load>
);

export function Zone() {
  const Id = useName();
  return (
    <DetailPage
      title={Id}
      call={route53(GetHostedZoneCommand, { Id })}
      properties={({ HostedZone: z, VPCs, DelegationSet }) => ({
        Name: z?.Name,
        Type: typeOf(z),
        Comment: z?.Config?.Comment,
        'Name servers': DelegationSet?.NameServers?.join(', '),
        Served: VPCs ? <>In {vpcs.link(...VPCs.map((v) => v.VPCId))}</> : <Served id={Id} />,
      })}
      actions={({ HostedZone: z, VPCs }) => [
        ...(VPCs
          ? [
              editVPCs(
                Id,
                VPCs.map((v) => v.VPCId ?? ''),
              ),
            ]
          : []),
        remove(z ? [z] : []),
      ]}
      tabs={() => ({ Records: <Records zone={Id} />, Tags: <Tags id={Id} /> })}
    />
  );
}
