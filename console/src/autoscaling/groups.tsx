import type { AutoScalingGroup } from '@aws-sdk/client-auto-scaling';
import Link from '@cloudscape-design/components/link';
import StatusIndicator from '@cloudscape-design/components/status-indicator';
import { forOne, links } from '../parts/named';
import { pageSize, ResourceTable } from '../parts/table';
import { createGroup, deleteGroups, editCapacity } from './group-actions';
import { describeGroups, groupPeriod, matchingGroups } from './lists';
import { configurationURL, groupURL } from './urls';

/** Links to the launch template or launch configuration of a group or instance. */
export const sourceLink = ({
  MixedInstancesPolicy,
  LaunchTemplate: t = MixedInstancesPolicy?.LaunchTemplate?.LaunchTemplateSpecification,
  LaunchConfigurationName,
}: Pick<AutoScalingGroup, 'MixedInstancesPolicy' | 'LaunchTemplate' | 'LaunchConfigurationName'>) =>
  t ? (
    <Link
      href={`/ec2/launch-templates/${t.LaunchTemplateId}`}
    >{`${t.LaunchTemplateName}, version ${t.Version ?? '$Default'}`}</Link>
  ) : (
    links([LaunchConfigurationName], configurationURL)
  );

const inService = (g: AutoScalingGroup) =>
  g.Instances?.filter((i) => i.LifecycleState === 'InService').reduce(
    (sum, i) => sum + Number(i.WeightedCapacity ?? 1),
    0,
  ) ?? 0;

const isSteady = (g: AutoScalingGroup) =>
  !g.Status && (g.MixedInstancesPolicy ? inService(g) >= (g.DesiredCapacity ?? 0) : inService(g) === g.DesiredCapacity);

export const groupStatus = (g: AutoScalingGroup) => (
  <StatusIndicator type={isSteady(g) ? 'success' : 'pending'} wrapText={false}>
    {g.Status ?? `${inService(g)} of ${g.DesiredCapacity} in service`}
  </StatusIndicator>
);

/** Reads a page of groups. With a filter, the token is the position among the matching names. */
function pageOfGroups(text: string, token?: string) {
  if (!text) return describeGroups({ MaxRecords: pageSize, NextToken: token });
  return matchingGroups(text).chain(`${token} ${text}`, async (names, signal) => {
    const end = Number(token ?? 0) + pageSize;
    const AutoScalingGroupNames = names.slice(end - pageSize, end);
    if (AutoScalingGroupNames.length === 0) return { items: [], next: undefined };
    const { items } = await describeGroups({ AutoScalingGroupNames }).run(signal);
    return { items, next: end < names.length ? `${end}` : undefined };
  });
}

export function Groups() {
  return (
    <ResourceTable<AutoScalingGroup>
      page
      title="Auto Scaling groups"
      filter="Find by name or tag (key=value)"
      rows={pageOfGroups}
      refresh={(rows = []) => (rows.every(isSteady) ? 0 : groupPeriod)}
      id={(g) => g.AutoScalingGroupName ?? ''}
      href={(g) => groupURL(g.AutoScalingGroupName)}
      columns={{
        Name: (g) => g.AutoScalingGroupName,
        Status: groupStatus,
        Size: (g) => `${g.MinSize} to ${g.MaxSize}`,
        'Launch template or configuration': sourceLink,
        'Availability Zones': (g) => g.AvailabilityZones?.join(', '),
      }}
      actions={(rows) => [
        forOne('Edit capacity', 'autoscaling:UpdateAutoScalingGroup', rows, editCapacity),
        deleteGroups(rows),
        createGroup,
      ]}
    />
  );
}
