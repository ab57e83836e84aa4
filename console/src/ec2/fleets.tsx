import {
  CreateFleetCommand,
  DeleteFleetsCommand,
  DescribeFleetHistoryCommand,
  DescribeFleetInstancesCommand,
  type FleetData,
  ModifyFleetCommand,
} from '@aws-sdk/client-ec2';
import { useParams } from 'wouter';
import { ec2 } from '../aws/ec2';
import { action } from '../parts/action';
import { State, time } from '../parts/format';
import { DetailPage, Panel, Properties } from '../parts/page';
import { pageSize, ResourceTable } from '../parts/table';
import { instances, page } from '../vpc/kinds';
import { fleets } from './fleet-kinds';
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
import { only, throwFirst } from './kind';
import { EC2Tags, named } from './tags';

const createFleet = action({
  label: 'Create fleet',
  needs: 'ec2:CreateFleet',
  primary: true,
  initial: newFleet,
  fields: (form) => <FleetFields bind={form.bind} instant />,
  calls: (values) => {
    const { total, onDemand } = readCapacity(values);
    return ec2(CreateFleetCommand, {
      Type: values.type,
      LaunchTemplateConfigs: templateConfigs(values),
      TargetCapacitySpecification: {
        TotalTargetCapacity: total,
        OnDemandTargetCapacity: onDemand,
        DefaultTargetCapacityType: 'spot',
      },
      TagSpecifications: named('fleet', values.name),
    });
  },
  done: 'The fleet is created.',
  next: (out) => fleets.url(out.FleetId),
});

function actionsOf(rows: FleetData[]) {
  const {
    FleetId,
    Type,
    FleetState,
    TargetCapacitySpecification: target,
    ExcessCapacityTerminationPolicy: excess,
  } = only(rows) ?? {};
  const old = {
    total: target?.TotalTargetCapacity,
    onDemand: target?.OnDemandTargetCapacity,
    terminate: excess !== 'no-termination',
  };
  return [
    editCapacity(
      'ec2:ModifyFleet',
      Type === 'maintain' && FleetState === 'active' && old,
      ({ total, onDemand }, terminate) =>
        ec2(ModifyFleetCommand, {
          FleetId,
          TargetCapacitySpecification: { TotalTargetCapacity: total, OnDemandTargetCapacity: onDemand },
          ExcessCapacityTerminationPolicy: terminate ? 'termination' : 'no-termination',
        }),
    ),
    ending('Delete', 'ec2:DeleteFleets', fleets.names(rows), (TerminateInstances) => [
      ec2(DeleteFleetsCommand, { FleetIds: rows.map(fleets.id), TerminateInstances }).map((out) =>
        throwFirst(out.UnsuccessfulFleetDeletions),
      ),
    ]),
  ];
}

const capacity = (fleet: FleetData) =>
  `${fleet.FulfilledCapacity} of ${fleet.TargetCapacitySpecification?.TotalTargetCapacity}`;

export function Fleets() {
  return (
    <ResourceTable
      page
      title="Fleets"
      description={`A fleet launches instances from a template up to a target. ${ordinaryCapacity}`}
      rows={fleets.pages()}
      filter={false}
      refresh={fleetPeriod}
      id={fleets.id}
      href={fleets.href}
      name={fleets.name}
      columns={{
        Type: (fleet) => fleet.Type,
        State: (fleet) => <State value={fleet.FleetState} />,
        Activity: (fleet) => <State value={fleet.ActivityStatus} />,
        Capacity: capacity,
      }}
      actions={(rows) => [...actionsOf(rows), createFleet]}
    />
  );
}

/** An instant fleet has no history, and its description has its instances and errors. */
const instantTabs = ({ Instances = [], Errors = [] }: FleetData) => ({
  Launches: (
    <Panel title="Launches">
      <Properties
        of={{
          Instances: instances.link(...Instances.flatMap((launched) => launched.InstanceIds)),
          Errors: [...new Set(Errors.map((error) => error.ErrorMessage))].join(' '),
        }}
      />
    </Panel>
  ),
});

const lastingTabs = ({ FleetId, CreateTime: StartTime }: FleetData) => ({
  Instances: (
    <FleetInstances
      read={(NextToken) =>
        ec2(DescribeFleetInstancesCommand, { FleetId, MaxResults: pageSize, NextToken }).map((out) =>
          page(out.ActiveInstances, out.NextToken),
        )
      }
    />
  ),
  History: (
    <FleetHistory
      read={(NextToken) =>
        ec2(DescribeFleetHistoryCommand, { FleetId, StartTime, NextToken }).map((out) =>
          page(out.HistoryRecords, out.NextToken),
        )
      }
    />
  ),
});

export function FleetPage() {
  const { id } = useParams<{ id: string }>();
  return (
    <DetailPage
      title={id}
      call={fleets.one(id)}
      refresh={fleetPeriod}
      properties={(fleet) => ({
        Name: fleets.name(fleet),
        State: <State value={fleet.FleetState} />,
        Activity: <State value={fleet.ActivityStatus} />,
        Type: fleet.Type,
        Capacity: capacity(fleet),
        'On-Demand capacity': fleet.FulfilledOnDemandCapacity,
        'Launch templates': templateLinks(fleet.LaunchTemplateConfigs),
        Created: time(fleet.CreateTime),
        'Valid until': time(fleet.ValidUntil),
      })}
      actions={(fleet) => actionsOf([fleet])}
      tabs={(fleet) => ({
        ...(fleet.Type === 'instant' ? instantTabs(fleet) : lastingTabs(fleet)),
        Tags: <EC2Tags id={id} tags={fleet.Tags} />,
      })}
    />
  );
}
