import {
  CreateLifecyclePolicyCommand,
  DeleteLifecyclePolicyCommand,
  GetLifecyclePolicyCommand,
  type LifecyclePolicy,
  type LifecyclePolicySummary,
  type PolicyDetails,
  type Schedule,
  TagResourceCommand,
  UntagResourceCommand,
  UpdateLifecyclePolicyCommand,
} from '@aws-sdk/client-dlm';
import { DescribeRegionsCommand } from '@aws-sdk/client-ec2';
import { dlm } from '../aws/dlm';
import { ec2 } from '../aws/ec2';
import { action } from '../parts/action';
import { arnLinks } from '../parts/arn';
import { SelectField, TextField } from '../parts/fields';
import { State, time } from '../parts/format';
import { deletion, forOne, useName } from '../parts/named';
import { DetailPage, Panel } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { TagsPanel } from '../parts/tags';
import { count } from '../s3/keys';
import { getSession } from '../session';
import { settings } from '../settings';
import { policies, policyURL } from './search';
import { SnapshotTable } from './snapshots';

const kinds = {
  'Snapshots of tagged volumes': { PolicyType: 'EBS_SNAPSHOT_MANAGEMENT', ResourceTypes: ['VOLUME'] },
  'Snapshots of tagged instances': { PolicyType: 'EBS_SNAPSHOT_MANAGEMENT', ResourceTypes: ['INSTANCE'] },
  'Images of tagged instances': { PolicyType: 'IMAGE_MANAGEMENT', ResourceTypes: ['INSTANCE'] },
  'Daily snapshots of all volumes': { PolicyType: 'EBS_SNAPSHOT_MANAGEMENT', ResourceType: 'VOLUME' },
  'Daily images of all instances': { PolicyType: 'IMAGE_MANAGEMENT', ResourceType: 'INSTANCE' },
} satisfies Record<string, PolicyDetails>;

const noCopies = 'No copies';

const initial = {
  Description: '',
  kind: 'Snapshots of tagged volumes' as keyof typeof kinds,
  Key: 'backup',
  Value: 'true',
  hours: '24',
  days: '7',
  region: noCopies,
  role: '',
};

function defaultRole(kind: keyof typeof kinds) {
  const suffix = kinds[kind].PolicyType === 'IMAGE_MANAGEMENT' ? 'ForAMIManagement' : '';
  return `arn:aws:iam::${getSession()?.account}:role/AWSDataLifecycleManagerDefaultRole${suffix}`;
}

function detailsOf({ kind, Key, Value, hours, days, region }: typeof initial): PolicyDetails {
  const regions = region === noCopies ? [] : [region];
  const type: PolicyDetails = kinds[kind];
  if (type.ResourceType) {
    const CrossRegionCopyTargets = regions.map((TargetRegion) => ({ TargetRegion }));
    return { ...type, RetainInterval: Number(days), CopyTags: true, CrossRegionCopyTargets };
  }
  const kept = { CopyTags: true, RetainRule: { Interval: Number(days), IntervalUnit: 'DAYS' as const } };
  return {
    ...type,
    TargetTags: [{ Key, Value }],
    Schedules: [
      {
        ...kept,
        CreateRule: { Interval: Number(hours), IntervalUnit: 'HOURS' },
        CrossRegionCopyRules: regions.map((Target) => ({ ...kept, Target, Encrypted: true })),
      },
    ],
  };
}

const otherRegions = () =>
  ec2(DescribeRegionsCommand, {}).map(({ Regions = [] }) =>
    [noCopies, ...Regions.map((r) => r.RegionName ?? '')]
      .filter((name) => name !== settings.region)
      .map((value) => ({ value })),
  );

const create = () =>
  action({
    label: 'Create policy',
    needs: 'dlm:CreateLifecyclePolicy',
    primary: true,
    initial,
    fields: (form) => (
      <>
        <TextField label="Description" {...form.bind('Description')} />
        <SelectField label="Backups" choices={Object.keys(kinds)} {...form.bind('kind')} />
        {'ResourceTypes' in kinds[form.values.kind] && (
          <>
            <TextField label="Target tag key" {...form.bind('Key')} />
            <TextField label="Target tag value" {...form.bind('Value')} />
            <SelectField label="Frequency (hours)" choices={'1 2 3 4 6 8 12 24'.split(' ')} {...form.bind('hours')} />
          </>
        )}
        <TextField label="Retention (days)" type="number" {...form.bind('days')} />
        <SelectField
          label="Copy to"
          description="Copies are locked for the retention period."
          choices={otherRegions()}
          {...form.bind('region')}
        />
        <TextField
          label="Role"
          description="It must trust dlm.amazonaws.com. “aws dlm create-default-role” creates the default."
          placeholder={defaultRole(form.values.kind)}
          {...form.bind('role')}
        />
      </>
    ),
    calls: (values) =>
      dlm(CreateLifecyclePolicyCommand, {
        Description: values.Description,
        ExecutionRoleArn: values.role || defaultRole(values.kind),
        State: 'ENABLED',
        PolicyDetails: detailsOf(values),
      }),
    done: 'The policy is created.',
    next: (out) => policyURL(out.PolicyId),
  });

const toggle = ({ PolicyId, State: state }: LifecyclePolicySummary) =>
  action({
    label: state === 'DISABLED' ? 'Enable' : 'Disable',
    needs: 'dlm:UpdateLifecyclePolicy',
    fields: () => 'A disabled policy makes no backups and no copies.',
    calls: () => dlm(UpdateLifecyclePolicyCommand, { PolicyId, State: state === 'DISABLED' ? 'ENABLED' : 'DISABLED' }),
    done: 'The policy is saved.',
  });

const edit = ({ PolicyId, Description = '', ExecutionRoleArn = '', PolicyDetails: details }: LifecyclePolicy) =>
  action({
    label: 'Edit policy',
    needs: 'dlm:UpdateLifecyclePolicy',
    initial: { Description, ExecutionRoleArn, json: JSON.stringify(details, null, 2) },
    fields: (form) => (
      <>
        <TextField label="Description" {...form.bind('Description')} />
        <TextField label="Role" {...form.bind('ExecutionRoleArn')} />
        <TextField label="Document" rows={16} {...form.bind('json')} />
      </>
    ),
    calls: ({ json, ...rest }) =>
      dlm(UpdateLifecyclePolicyCommand, { PolicyId, ...rest, PolicyDetails: JSON.parse(json) }),
    done: 'The policy is saved.',
  });

const remove = (rows: LifecyclePolicySummary[]) =>
  deletion(rows, {
    noun: 'policy',
    needs: 'dlm:DeleteLifecyclePolicy',
    name: (p) => p.PolicyId,
    call: ({ PolicyId }) => dlm(DeleteLifecyclePolicyCommand, { PolicyId }),
    next: '/ec2/lifecycle-policies',
    note: 'Its snapshots and images stay, unless it has ExtendDeletion.',
  });

export function Policies() {
  return (
    <ResourceTable
      page
      title="Lifecycle policies"
      rows={policies()}
      id={(p) => p.PolicyId ?? ''}
      href={(p) => policyURL(p.PolicyId)}
      columns={{
        ID: (p) => p.PolicyId,
        Description: (p) => p.Description,
        State: (p) => <State value={p.State} />,
        'Policy type': (p) => (p.PolicyType === 'IMAGE_MANAGEMENT' ? 'Images' : 'Snapshots'),
        Targets: (p) => (p.DefaultPolicy ? 'All' : 'By tags'),
      }}
      empty="There are no policies yet. A policy makes snapshots or images on a schedule, and deletes the old ones."
      actions={(rows) => [
        forOne('Enable or disable', 'dlm:UpdateLifecyclePolicy', rows, toggle),
        remove(rows),
        create(),
      ]}
    />
  );
}

function Tags({ PolicyArn: ResourceArn, Tags: tags = {} }: LifecyclePolicy) {
  return (
    <TagsPanel
      needs={['dlm:UntagResource', 'dlm:TagResource']}
      tags={Object.entries(tags).map(([Key, Value]) => ({ Key, Value }))}
      save={({ changed, removed }) => [
        ...(removed.length > 0 ? [dlm(UntagResourceCommand, { ResourceArn, TagKeys: removed })] : []),
        ...(changed.length > 0
          ? [dlm(TagResourceCommand, { ResourceArn, Tags: Object.fromEntries(changed.map((t) => [t.Key, t.Value])) })]
          : []),
      ]}
    />
  );
}

const interval = (rule?: { Interval?: number; IntervalUnit?: string }) =>
  count(rule?.Interval ?? 0, rule?.IntervalUnit?.toLowerCase().slice(0, -1) ?? 'day');

const Schedules = ({ of }: { of: Schedule[] }) => (
  <ResourceTable
    title="Schedules"
    rows={of}
    id={(s) => `${of.indexOf(s)}`}
    columns={{
      Name: (s) => s.Name,
      Frequency: (s) => s.CreateRule?.CronExpression ?? `Every ${interval(s.CreateRule)}`,
      Retention: (s) => (s.RetainRule?.Count ? `The latest ${s.RetainRule.Count}` : interval(s.RetainRule)),
      'Cross-Region copy': (s) => s.CrossRegionCopyRules?.map((rule) => rule.Target ?? rule.TargetRegion).join(', '),
    }}
  />
);

export function PolicyPage() {
  const PolicyId = useName();
  return (
    <DetailPage
      title={PolicyId}
      call={dlm(GetLifecyclePolicyCommand, { PolicyId }).map((out) => out.Policy ?? {})}
      refresh={() => 5000}
      properties={(p) => ({
        Description: p.Description,
        State: <State value={p.State} />,
        ...(p.StatusMessage !== p.State && { Problem: p.StatusMessage }),
        Role: arnLinks(p.ExecutionRoleArn),
        'Target resource tags': p.PolicyDetails?.TargetTags?.map((tag) => `${tag.Key}=${tag.Value}`).join(', '),
        Created: time(p.DateCreated),
        'Last modified': time(p.DateModified),
      })}
      actions={(p) => [edit(p), toggle(p), remove([p])]}
      tabs={(p) => ({
        Snapshots: <SnapshotTable where={{ 'tag:aws:dlm:lifecycle-policy-id': PolicyId }} />,
        ...(p.PolicyDetails?.Schedules && { Schedules: <Schedules of={p.PolicyDetails.Schedules} /> }),
        Document: (
          <Panel title="Document">
            <pre>{JSON.stringify(p.PolicyDetails, null, 2)}</pre>
          </Panel>
        ),
        Tags: <Tags {...p} />,
      })}
    />
  );
}
