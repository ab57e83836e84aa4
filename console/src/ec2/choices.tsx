// The fields that the launch of an instance and its later changes have in common.

import { DescribeInstanceTypesCommand, type InstanceTypeInfo } from '@aws-sdk/client-ec2';
import { ListInstanceProfilesCommand } from '@aws-sdk/client-iam';
import { useState } from 'react';
import { allPages } from '../aws/call';
import { ec2 } from '../aws/ec2';
import { iam } from '../aws/iam';
import { type Binding, CheckField, MultiselectField, SelectField } from '../parts/fields';
import { bytes } from '../parts/format';
import { securityGroups, where } from './calls';

/** Stands for no value in a SelectField, which takes an empty value for no choice. */
export const none = ' ';

const family = (type: InstanceTypeInfo) => type.InstanceType?.split('.')[0] ?? '';

const types = (...patterns: string[]) =>
  ec2(DescribeInstanceTypesCommand, { Filters: [where('instance-type', ...patterns)] }).map((out) =>
    (out.InstanceTypes ?? []).toSorted(
      (a, b) =>
        Number(b.BurstablePerformanceSupported) - Number(a.BurstablePerformanceSupported) ||
        family(a).localeCompare(family(b)) ||
        (a.MemoryInfo?.SizeInMiB ?? 0) - (b.MemoryInfo?.SizeInMiB ?? 0),
    ),
  );

/** A few families, the smallest types first. The description of all types has more than a megabyte. */
export const commonTypes = types('t3.*', 't4g.*', 'm5.*', 'c5.*', 'r5.*').chain('or all', async (found, signal) =>
  found.length > 0 ? found : types('*').run(signal),
);

export const fits = (type: InstanceTypeInfo, architecture: string | undefined) =>
  !architecture || !!type.ProcessorInfo?.SupportedArchitectures?.some((a) => a === architecture);

export function TypeField({ architecture, ...binding }: Binding<string> & { architecture: string | undefined }) {
  const [all, setAll] = useState(false);
  const choices = (all ? types('*') : commonTypes).map((found) =>
    found
      .filter((type) => fits(type, architecture))
      .map(({ InstanceType = '', VCpuInfo, MemoryInfo }) => ({
        value: InstanceType,
        description: `${VCpuInfo?.DefaultVCpus} vCPUs, ${bytes((MemoryInfo?.SizeInMiB ?? 0) * 2 ** 20)} of memory`,
      })),
  );
  return (
    <div style={{ display: 'grid', gap: 4, gridTemplateColumns: 'minmax(0, 1fr)' }}>
      <SelectField label="Instance type" choices={choices} {...binding} />
      <CheckField label="List all types" value={all} onChange={setAll} />
    </div>
  );
}

const profiles = allPages((Marker) =>
  iam(ListInstanceProfilesCommand, { Marker }).map((out) => ({ items: out.InstanceProfiles ?? [], next: out.Marker })),
);

export const profileName = (profile: { Name?: string | undefined; Arn?: string | undefined } | undefined) =>
  profile?.Name ?? profile?.Arn?.split('/').at(-1) ?? '';

/** Chooses the name of an instance profile, or ''. */
export function RoleField({ value, onChange }: Binding<string>) {
  const choices = profiles.map((all) => [
    { value: none, label: 'No role' },
    ...all.map(({ InstanceProfileName = '', Roles }) => ({
      value: InstanceProfileName,
      description: Roles?.[0] ? `Role ${Roles[0].RoleName}` : 'The profile has no role',
    })),
  ]);
  return (
    <SelectField
      label="IAM instance profile"
      description="Applications on the instance get the permissions of the profile's role."
      choices={choices}
      value={value || none}
      onChange={(name) => onChange(name.trim())}
    />
  );
}

export function GroupsField({ vpc, ...field }: Binding<string[]> & { vpc: string | undefined; description?: string }) {
  const choices = securityGroups(where('vpc-id', vpc ?? '*')).map((groups) =>
    groups.map(({ GroupId = '', GroupName }) => ({ value: GroupId, label: GroupName, description: GroupId })),
  );
  return <MultiselectField label="Security groups" choices={choices} {...field} />;
}
