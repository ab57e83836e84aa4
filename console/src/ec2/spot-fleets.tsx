import {
  CancelSpotFleetRequestsCommand,
  DescribeSpotFleetInstancesCommand,
  DescribeSpotFleetRequestHistoryCommand,
  ModifySpotFleetRequestCommand,
  RequestSpotFleetCommand,
  type SpotFleetRequestConfig,
} from '@aws-sdk/client-ec2';
import { useParams } from 'wouter';
import { ec2 } from '../aws/ec2';
import { action } from '../parts/action';
import { TextField } from '../parts/fields';
import { State, time } from '../parts/format';
import { DetailPage } from '../parts/page';
import { pageSize, ResourceTable } from '../parts/table';
import { getSession } from '../session';
import { page } from '../vpc/kinds';
import { spotFleets } from './fleet-kinds';
import {
  editCapacity,
  ending,
  FleetFields,
  FleetHistory,
  FleetInstances,
  fleetPeriod,
  newFleet,
  ordinaryCapacity,
  readCapacity,
  templateConfigs,
  templateLinks,
} from './fleet-parts';
import { only, required, throwFirst } from './kind';
import { EC2Tags, named } from './tags';

const requestFleet = action({
  label: 'Request Spot Fleet',
  needs: 'ec2:RequestSpotFleet',
  primary: true,
  initial: { ...newFleet, role: 'aws-ec2-spot-fleet-tagging-role' },
  fields: (form) => (
    <>
      <FleetFields bind={form.bind} />
      <TextField
        label="Fleet role"
        description="You need iam:PassRole for this role. The role is never assumed, and need not exist."
        {...form.bind('role')}
      />
    </>
  ),
  calls: (values) => {
    const { total, onDemand } = readCapacity(values);
    return ec2(RequestSpotFleetCommand, {
      SpotFleetRequestConfig: {
        Type: values.type,
        LaunchTemplateConfigs: templateConfigs(values),
        TargetCapacity: total,
        OnDemandTargetCapacity: onDemand,
        IamFleetRole: `arn:aws:iam::${getSession()?.account}:role/${required(values.role, 'Enter a role.')}`,
        TagSpecifications: named('spot-fleet-request', values.name),
      },
    });
  },
  done: 'The Spot Fleet is requested.',
  next: (out) => spotFleets.url(out.SpotFleetRequestId),
});

function actionsOf(rows: SpotFleetRequestConfig[]) {
  const { SpotFleetRequestId, SpotFleetRequestState: state, SpotFleetRequestConfig: config } = only(rows) ?? {};
  const old = {
    total: config?.TargetCapacity,
    onDemand: config?.OnDemandTargetCapacity,
    terminate: config?.ExcessCapacityTerminationPolicy?.toLowerCase() !== 'notermination',
  };
  return [
    editCapacity(
      'ec2:ModifySpotFleetRequest',
      config?.Type === 'maintain' && state === 'active' && old,
      ({ total, onDemand }, terminate) =>
        ec2(ModifySpotFleetRequestCommand, {
          SpotFleetRequestId,
          TargetCapacity: total,
          OnDemandTargetCapacity: onDemand,
          ExcessCapacityTerminationPolicy: terminate ? 'default' : 'noTermination',
        }),
    ),
    ending('Cancel request', 'ec2:CancelSpotFleetRequests', spotFleets.names(rows), (TerminateInstances) => [
      ec2(CancelSpotFleetRequestsCommand, { SpotFleetRequestIds: rows.map(spotFleets.id), TerminateInstances }).map(
        (out) => throwFirst(out.UnsuccessfulFleetRequests),
      ),
    ]),
  ];
}

const capacity = ({ SpotFleetRequestConfig: config }: SpotFleetRequestConfig) =>
  `${config?.FulfilledCapacity} of ${config?.TargetCapacity}`;

export function SpotFleets() {
  return (
    <ResourceTable
      page
      title="Spot Fleets"
      description={`A Spot Fleet is the older form of a fleet. ${ordinaryCapacity}`}
      rows={spotFleets.pages()}
      filter={false}
      refresh={fleetPeriod}
      id={spotFleets.id}
      href={spotFleets.href}
      name={spotFleets.name}
      columns={{
        Type: (fleet) => fleet.SpotFleetRequestConfig?.Type,
        State: (fleet) => <State value={fleet.SpotFleetRequestState} />,
        Activity: (fleet) => <State value={fleet.ActivityStatus} />,
        Capacity: capacity,
      }}
      actions={(rows) => [...actionsOf(rows), requestFleet]}
    />
  );
}

export function SpotFleetPage() {
  const { id } = useParams<{ id: string }>();
  return (
    <DetailPage
      title={id}
      call={spotFleets.one(id)}
      refresh={fleetPeriod}
      properties={(fleet) => ({
        Name: spotFleets.name(fleet),
        State: <State value={fleet.SpotFleetRequestState} />,
        Activity: <State value={fleet.ActivityStatus} />,
        Type: fleet.SpotFleetRequestConfig?.Type,
        Capacity: capacity(fleet),
        'On-Demand capacity': fleet.SpotFleetRequestConfig?.OnDemandFulfilledCapacity,
        'Launch templates': templateLinks(fleet.SpotFleetRequestConfig?.LaunchTemplateConfigs),
        Created: time(fleet.CreateTime),
        'Valid until': time(fleet.SpotFleetRequestConfig?.ValidUntil),
      })}
      actions={(fleet) => actionsOf([fleet])}
      tabs={({ SpotFleetRequestId, CreateTime: StartTime, Tags }) => ({
        Instances: (
          <FleetInstances
            read={(NextToken) =>
              ec2(DescribeSpotFleetInstancesCommand, { SpotFleetRequestId, MaxResults: pageSize, NextToken }).map(
                (out) => page(out.ActiveInstances, out.NextToken),
              )
            }
          />
        ),
        History: (
          <FleetHistory
            read={(NextToken) =>
              ec2(DescribeSpotFleetRequestHistoryCommand, { SpotFleetRequestId, StartTime, NextToken }).map((out) =>
                page(out.HistoryRecords, out.NextToken),
              )
            }
          />
        ),
        Tags: <EC2Tags id={id} tags={Tags} />,
      })}
    />
  );
}
