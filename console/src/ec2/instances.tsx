import { type Filter, InstanceStateName } from '@aws-sdk/client-ec2';
import { State, time } from '../parts/format';
import { pageSize, ResourceTable } from '../parts/table';
import { byInstanceId, containing, instances, where } from './calls';
import { instanceActions, statePeriod } from './instance-actions';
import { nameOf } from './tags';

/** Turns "web running" into filters. Besides states, the text is an ID, a tag as KEY=VALUE, or a part of a name. */
function filtersOf(text: string): Filter[] | undefined {
  const words = text.split(' ').filter(Boolean);
  const states = words.filter((word) => Object.values<string>(InstanceStateName).includes(word));
  const rest = words.filter((word) => !states.includes(word)).join(' ');
  const [, key = 'Name', value = rest] = rest.match(/^([\w.:/@+-]+)=(.*)/) ?? [];
  const filters = [
    ...(states.length > 0 ? [where('instance-state-name', ...states)] : []),
    ...(rest ? [byInstanceId(rest) ?? where(`tag:${key}`, containing(value))] : []),
  ];
  return filters.length > 0 ? filters : undefined;
}

export function Instances() {
  return (
    <ResourceTable
      page
      title="Instances"
      filter="Find by ID, name, state or tag=value"
      empty="There are no instances yet. Launch one to get a virtual machine."
      rows={(text, NextToken) => instances({ Filters: filtersOf(text), MaxResults: pageSize, NextToken })}
      refresh={statePeriod}
      id={(i) => i.InstanceId ?? ''}
      href={(i) => `/ec2/instances/${i.InstanceId}`}
      name={nameOf}
      columns={{
        State: (i) => (
          <State
            value={i.State?.Name}
            reason={i.StateReason?.Code?.includes('UserInitiated') ? undefined : i.StateReason?.Message}
          />
        ),
        Type: (i) => i.InstanceType,
        'Availability Zone': (i) => i.Placement?.AvailabilityZone,
        'Public IPv4 address': (i) => i.PublicIpAddress,
        'Private IPv4 address': (i) => i.PrivateIpAddress,
        Launched: (i) => time(i.LaunchTime),
      }}
      actions={(selected) => [
        ...instanceActions(selected),
        { label: 'Launch instances', needs: 'ec2:RunInstances', href: '/ec2/launch', primary: true },
      ]}
    />
  );
}
