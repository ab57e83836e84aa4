import {
  type ChangeAction,
  ChangeResourceRecordSetsCommand,
  ListResourceRecordSetsCommand,
  type ResourceRecordSet,
  RRType,
} from '@aws-sdk/client-route-53';
import { route53 } from '../aws/route53';
import { action } from '../parts/action';
import { CheckField, SelectField, TextField } from '../parts/fields';
import { duration } from '../parts/format';
import { deletion, forOne } from '../parts/named';
import { ResourceTable } from '../parts/table';

const routings = ['Simple', 'Weighted', 'Multivalue', 'PRIMARY', 'SECONDARY'] as const;
const routingOf = (r?: ResourceRecordSet): (typeof routings)[number] =>
  r?.Failover ?? (r?.MultiValueAnswer ? 'Multivalue' : r?.Weight === undefined ? 'Simple' : 'Weighted');
const valuesOf = (r?: ResourceRecordSet) => r?.ResourceRecords?.map((v) => v.Value) ?? [r?.AliasTarget?.DNSName];
const nameOf = (r: ResourceRecordSet) => r.Name?.replace('\\052', '*');

const change = (HostedZoneId: string, ...steps: [ChangeAction, ResourceRecordSet][]) =>
  route53(ChangeResourceRecordSetsCommand, {
    HostedZoneId,
    ChangeBatch: { Changes: steps.map(([Action, ResourceRecordSet]) => ({ Action, ResourceRecordSet })) },
  });

/** Creates a record set, or replaces `old` unless somebody else has changed it. */
const edit = (zone: string, old?: ResourceRecordSet) =>
  action({
    label: old ? 'Edit record' : 'Create record',
    needs: 'route53:ChangeResourceRecordSets',
    primary: !old,
    initial: {
      Name: old?.Name ?? '',
      Type: old?.Type ?? 'A',
      values: valuesOf(old).join('\n'),
      ttl: `${old?.TTL ?? 300}`,
      alias: !!old?.AliasTarget,
      targetZone: old?.AliasTarget?.HostedZoneId ?? zone,
      evaluate: !!old?.AliasTarget?.EvaluateTargetHealth,
      routing: routingOf(old),
      id: old?.SetIdentifier ?? '',
      weight: `${old?.Weight ?? 1}`,
      check: old?.HealthCheckId ?? '',
    },
    fields: (form) => (
      <>
        <TextField label="Name" description="The whole name, such as www.example.com." {...form.bind('Name')} />
        <SelectField label="Type" choices={Object.values(RRType)} {...form.bind('Type')} />
        <CheckField label="Alias" {...form.bind('alias')} />
        {form.values.alias ? (
          <>
            <TextField
              label="Target"
              description="The DNS name of a record, a load balancer or a website."
              {...form.bind('values')}
            />
            <TextField
              label="Alias hosted zone ID"
              description="This zone for a record, and otherwise Z00000000AUREOLE."
              {...form.bind('targetZone')}
            />
            <CheckField label="Evaluate target health" {...form.bind('evaluate')} />
          </>
        ) : (
          <>
            <TextField label="Values" description="One per line." rows={3} {...form.bind('values')} />
            <TextField label="TTL (seconds)" {...form.bind('ttl')} />
          </>
        )}
        <SelectField
          label="Routing"
          description="PRIMARY and SECONDARY are for failover."
          choices={routings}
          {...form.bind('routing')}
        />
        {form.values.routing === 'Weighted' && <TextField label="Weight" {...form.bind('weight')} />}
        {form.values.routing !== 'Simple' && (
          <>
            <TextField label="Set identifier" {...form.bind('id')} />
            <TextField label="Health check ID" {...form.bind('check')} />
          </>
        )}
      </>
    ),
    calls: ({ Name, Type, routing, ...v }) => {
      const set: ResourceRecordSet = { Name, Type, HealthCheckId: v.check || undefined };
      if (v.alias)
        set.AliasTarget = { HostedZoneId: v.targetZone, DNSName: v.values, EvaluateTargetHealth: v.evaluate };
      else {
        set.TTL = Number(v.ttl);
        set.ResourceRecords = v.values.split('\n').flatMap((Value) => (Value ? [{ Value }] : []));
      }
      if (routing !== 'Simple') set.SetIdentifier = v.id;
      if (routing === 'Weighted') set.Weight = Number(v.weight);
      else if (routing === 'Multivalue') set.MultiValueAnswer = true;
      else if (routing !== 'Simple') set.Failover = routing;
      return [old ? change(zone, ['DELETE', old], ['CREATE', set]) : change(zone, ['CREATE', set])];
    },
    done: 'The record is saved.',
  });

export function Records({ zone }: { zone: string }) {
  const rows = (_: string, start = '{}') =>
    route53(ListResourceRecordSetsCommand, { HostedZoneId: zone, ...JSON.parse(start) }).map((out) => ({
      items: out.ResourceRecordSets ?? [],
      next:
        out.NextRecordName &&
        JSON.stringify({
          StartRecordName: out.NextRecordName,
          StartRecordType: out.NextRecordType,
          StartRecordIdentifier: out.NextRecordIdentifier,
        }),
    }));
  return (
    <ResourceTable
      title="Records"
      filter={false}
      rows={rows}
      id={(r) => `${r.Name} ${r.Type} ${r.SetIdentifier ?? ''}`.trim()}
      columns={{
        Name: nameOf,
        Type: (r) => r.Type,
        Values: (r) => valuesOf(r).join(', '),
        TTL: (r) => duration(r.TTL) ?? 'Alias',
        Routing: (r) => [routingOf(r), r.Weight, r.SetIdentifier].join(' '),
      }}
      actions={(selected) => [
        forOne('Edit record', 'route53:ChangeResourceRecordSets', selected, (r) => edit(zone, r)),
        {
          ...deletion(selected, {
            noun: 'record',
            needs: 'route53:ChangeResourceRecordSets',
            name: nameOf,
            call: (r) => change(zone, ['DELETE', r]),
          }),
          label: 'Delete records',
        },
        edit(zone),
      ]}
    />
  );
}
