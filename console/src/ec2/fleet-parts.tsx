// What the pages of fleets and of Spot Fleets have in common.

import type { _InstanceType, ActiveInstance, FleetType, HistoryRecord, HistoryRecordEntry } from '@aws-sdk/client-ec2';
import Link from '@cloudscape-design/components/link';
import { allPages, type Call, type Page } from '../aws/call';
import { action } from '../parts/action';
import { type Binding, CheckField, type Form, MultiselectField, SelectField, TextField } from '../parts/fields';
import { State, time } from '../parts/format';
import type { Needs } from '../parts/permissions';
import { ResourceTable } from '../parts/table';
import { instances, subnets } from '../vpc/kinds';
import { containing, templates, where } from './calls';
import { spotRequests } from './fleet-kinds';
import { integer, listed, required, unlessEmpty } from './kind';

/** Milliseconds between reloads. Fleets and Spot requests launch instances at any time. */
export const fleetPeriod = 3000;

export const ordinaryCapacity = 'Spot is ordinary capacity here: it is never interrupted.';

export const newFleet = {
  name: '',
  template: '',
  types: '',
  subnets: [] as string[],
  type: 'maintain' as FleetType,
  total: '1',
  onDemand: '0',
};

const fleetTypes = [
  { value: 'maintain', description: 'Replaces terminated instances' },
  { value: 'request', description: 'Launches until the target is reached once' },
  { value: 'instant', description: 'Launches what it can at once, and is not listed afterwards' },
];

const templateChoices = (text: string) =>
  templates({ Filters: [where('launch-template-name', containing(text))], MaxResults: 50 }).map(({ items }) =>
    items.map((t) => ({
      value: t.LaunchTemplateId ?? '',
      label: t.LaunchTemplateName,
      description: t.LaunchTemplateId,
    })),
  );

const CapacityFields = ({ bind }: { bind: (name: 'total' | 'onDemand') => Binding<string> }) => (
  <>
    <TextField label="Target capacity" {...bind('total')} />
    <TextField label="On-Demand capacity" description="The rest of the target is Spot." {...bind('onDemand')} />
  </>
);

export const readCapacity = (values: { total: string; onDemand: string }) => ({
  total: integer(required(values.total, 'Enter a target capacity.'), 'The target capacity'),
  onDemand: integer(values.onDemand, 'The On-Demand capacity') ?? 0,
});

export function FleetFields({ bind, instant }: { bind: Form<typeof newFleet>['bind']; instant?: boolean }) {
  return (
    <>
      <TextField label="Name" {...bind('name')} />
      <SelectField
        label="Launch template"
        description="Each launch reads the default version, and acts with your permissions."
        choices={templateChoices}
        {...bind('template')}
      />
      <TextField
        label="Instance types"
        description="Separated by commas."
        placeholder="As in the template"
        {...bind('types')}
      />
      <MultiselectField
        label="Subnets"
        description="Defaults to the launch template setting."
        choices={subnets.choices()}
        {...bind('subnets')}
      />
      <SelectField
        label="Type"
        choices={fleetTypes.filter((type) => instant || type.value !== 'instant')}
        {...bind('type')}
      />
      <CapacityFields bind={bind} />
    </>
  );
}

/** Returns the template of a new fleet, with an override for each pair of a type and a subnet. */
export function templateConfigs(values: typeof newFleet) {
  const orAny = <T,>(chosen: T[]) => unlessEmpty<T | undefined>(chosen) ?? [undefined];
  const pairs = orAny(listed(values.types) as _InstanceType[]).flatMap((InstanceType) =>
    orAny(values.subnets).map((SubnetId) => ({ InstanceType, SubnetId })),
  );
  const LaunchTemplateId = required(values.template, 'Choose a launch template.');
  return [
    {
      LaunchTemplateSpecification: { LaunchTemplateId, Version: '$Default' },
      Overrides: unlessEmpty(pairs.filter((pair) => pair.InstanceType || pair.SubnetId)),
    },
  ];
}

/** Changes the target of a fleet. Without the old target, the action is disabled. */
export const editCapacity = (
  needs: Needs,
  old: { total?: number; onDemand?: number; terminate: boolean } | false,
  save: (capacity: ReturnType<typeof readCapacity>, terminate: boolean) => Call<unknown>,
) =>
  action({
    label: 'Edit capacity',
    needs,
    disabled: !old,
    initial: old ? { ...old, total: `${old.total}`, onDemand: `${old.onDemand ?? 0}` } : undefined,
    fields: (form) => (
      <>
        <CapacityFields bind={form.bind} />
        <CheckField label="Terminate the newest instances above the target" {...form.bind('terminate')} />
      </>
    ),
    calls: (values) => save(readCapacity(values), values.terminate),
    done: 'The capacity is saved.',
  });

/** Cancels fleets or Spot requests, and asks whether to terminate their instances. */
export const ending = (label: string, needs: Needs, names: string[], calls: (terminate: boolean) => Call<unknown>[]) =>
  action({
    label,
    needs,
    disabled: names.length === 0,
    destroys: names,
    initial: { terminate: true },
    fields: (form) => (
      <CheckField
        label="Terminate the instances"
        description="Otherwise the instances keep running."
        {...form.bind('terminate')}
      />
    ),
    calls: ({ terminate }) => calls(terminate),
    done: `Ended: ${names.join(', ')}.`,
  });

export function FleetInstances({ read }: { read: (token?: string) => Call<Page<ActiveInstance>> }) {
  return (
    <ResourceTable
      title="Instances"
      rows={(_, token) => read(token)}
      filter={false}
      refresh={fleetPeriod}
      id={(i) => i.InstanceId ?? ''}
      columns={{
        Instance: (i) => instances.link(i.InstanceId),
        Type: (i) => i.InstanceType,
        Health: (i) => <State value={i.InstanceHealth} />,
        'Spot request': (i) => spotRequests.link(i.SpotInstanceRequestId),
      }}
    />
  );
}

export function FleetHistory({ read }: { read: (token?: string) => Call<Page<HistoryRecord | HistoryRecordEntry>> }) {
  const events = allPages(read).map((all) =>
    all.map((record, i) => ({ ...record.EventInformation, at: record.Timestamp, id: `${i}` })).reverse(),
  );
  return (
    <ResourceTable
      title="History"
      rows={events}
      refresh={fleetPeriod}
      id={(event) => event.id}
      columns={{
        Time: (event) => time(event.at),
        Event: (event) => event.EventSubType,
        Instance: (event) => instances.link(event.InstanceId),
        Description: (event) => event.EventDescription,
      }}
    />
  );
}

interface TemplateConfig {
  LaunchTemplateSpecification?: { LaunchTemplateId?: string; LaunchTemplateName?: string; Version?: string };
}

export function templateLinks(configs: TemplateConfig[] = []) {
  const byText = new Map(
    configs.map(({ LaunchTemplateSpecification: t = {} }) => [
      `${t.LaunchTemplateName ?? t.LaunchTemplateId}, version ${t.Version}`,
      t.LaunchTemplateId,
    ]),
  );
  return unlessEmpty([...byText])?.map(([text, id]) => (
    <div key={text}>{id ? <Link href={`/ec2/launch-templates/${encodeURIComponent(id)}`}>{text}</Link> : text}</div>
  ));
}
