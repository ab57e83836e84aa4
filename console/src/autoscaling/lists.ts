import {
  type AutoScalingGroupNamesType,
  DescribeAutoScalingGroupsCommand,
  DescribeLaunchConfigurationsCommand,
} from '@aws-sdk/client-auto-scaling';
import { autoscaling } from '../aws/autoscaling';
import { allPages } from '../aws/call';

/** The polling interval for Auto Scaling group state, in milliseconds. */
export const groupPeriod = 3000;

export const describeGroups = (input: AutoScalingGroupNamesType) =>
  autoscaling(DescribeAutoScalingGroupsCommand, input).map((out) => ({
    items: out.AutoScalingGroups ?? [],
    next: out.NextToken,
  }));

/** Returns the names of the groups that have the text in their name or in a tag. The API finds only whole values. */
export const matchingGroups = (text: string) =>
  allPages((NextToken) => describeGroups({ IncludeInstances: false, MaxRecords: 100, NextToken })).map((all) =>
    all.flatMap(({ AutoScalingGroupName: name = '', Tags = [] }) =>
      [name, ...Tags.map((tag) => `${tag.Key}=${tag.Value}`)].join('\n').toLowerCase().includes(text.toLowerCase())
        ? name
        : [],
    ),
  );

export const launchConfigurations = allPages((NextToken) =>
  autoscaling(DescribeLaunchConfigurationsCommand, { MaxRecords: 100, NextToken }).map((out) => ({
    items: out.LaunchConfigurations ?? [],
    next: out.NextToken,
  })),
);

export const configurationNames = launchConfigurations.map((all) => all.map((c) => c.LaunchConfigurationName ?? ''));
