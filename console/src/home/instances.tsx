import { DescribeInstanceStatusCommand, DescribeInstancesCommand } from '@aws-sdk/client-ec2';
import StatusIndicator from '@cloudscape-design/components/status-indicator';
import { ec2 } from '../aws/ec2';
import { nameOf } from '../ec2/tags';
import { State } from '../parts/format';
import { Load } from '../parts/load';
import { ResourceTable } from '../parts/table';
import { instances } from '../vpc/kinds';

export function Instances() {
  const Filters = [{ Name: 'instance-state-name', Values: ['pending', 'running'] }];
  return (
    <ResourceTable
      title="Running instances"
      excerptOf="/ec2/instances"
      rows={ec2(DescribeInstancesCommand, { Filters, MaxResults: 6 }).map(
        (out) => out.Reservations?.flatMap((r) => r.Instances ?? []) ?? [],
      )}
      refresh={10_000}
      id={(i) => i.InstanceId ?? ''}
      href={(i) => `/ec2/instances/${i.InstanceId}`}
      columns={{
        Instance: (i) => nameOf(i) || i.InstanceId,
        State: (i) => <State value={i.State?.Name} />,
        Type: (i) => i.InstanceType,
        'Public IPv4 address': (i) => i.PublicIpAddress,
      }}
      empty="No instance is running."
    />
  );
}

const failing = (check: string) =>
  ec2(DescribeInstanceStatusCommand, {
    Filters: [{ Name: `${check}.status`, Values: ['impaired'] }],
    MaxResults: 5,
  }).map((out) => out.InstanceStatuses?.map((status) => status.InstanceId) ?? []);

export function ImpairedInstances() {
  const call = failing('instance-status').chain('system', async (ids, signal) => [
    ...new Set([...ids, ...(await failing('system-status').run(signal))]),
  ]);
  return (
    <Load call={call}>
      {(ids) =>
        ids.length === 0 ? (
          <StatusIndicator>No instance fails a status check.</StatusIndicator>
        ) : (
          ids.map((id) => (
            <StatusIndicator key={id} type="error">
              {instances.link(id)} fails a status check.
            </StatusIndicator>
          ))
        )
      }
    </Load>
  );
}
