import {
  CreatePolicyCommand,
  DeletePolicyCommand,
  GetPolicyCommand,
  type Policy as PolicyInfo,
  TagPolicyCommand,
  UntagPolicyCommand,
} from '@aws-sdk/client-iam';
import type { Call } from '../aws/call';
import { iam } from '../aws/iam';
import { action } from '../parts/action';
import { TextField } from '../parts/fields';
import { time } from '../parts/format';
import { Load } from '../parts/load';
import { DetailPage, Panel } from '../parts/page';
import { PolicyDocument, PolicyField } from '../parts/policy';
import { ResourceTable } from '../parts/table';
import { useParameter } from '../parts/url';
import { deletion, type Step } from './deletion';
import { holderOf } from './holders';
import { examplePolicy, policies, versionDocument } from './lists';
import { ARN, isAWSManaged, lastName, ownARN, policyType, policyURL, useName } from './names';
import { holdersOf, PolicyEntities } from './policy-entities';
import { deleteVersion, editPolicy, PolicyVersions, versionsOf } from './policy-versions';
import { IAMTags } from './tags';

const createPolicy = action({
  label: 'Create policy',
  needs: 'iam:CreatePolicy',
  primary: true,
  wide: true,
  initial: { PolicyName: '', description: '', PolicyDocument: examplePolicy },
  fields: (form) => (
    <>
      <TextField label="Name" {...form.bind('PolicyName')} />
      <TextField label="Description" {...form.bind('description')} />
      <PolicyField label="Policy" kind="identity" {...form.bind('PolicyDocument')} />
    </>
  ),
  calls: ({ description, ...values }) => iam(CreatePolicyCommand, { ...values, Description: description || undefined }),
  done: (out) => `The policy ${out.Policy?.PolicyName} is created.`,
  next: (out) => policyURL(out.Policy?.Arn),
});

/** Finds what depends on a policy. A boundary is not removed on the way, since that would give its holders permissions. */
const dependents = (arn: string): Call<Step[]>[] => [
  holdersOf(arn, 'PermissionsBoundary').map((bounded) => {
    if (bounded.length === 0) return [];
    const names = bounded.map(({ kind, name }) => `${kind} ${name}`).join(', ');
    throw new Error(`${lastName(arn)} is the permissions boundary of: ${names}. Replace or remove the boundary first.`);
  }),
  holdersOf(arn, 'PermissionsPolicy').map((all) =>
    all.map(({ kind, name }) => [`attachment to the ${kind} ${name}`, holderOf(kind, name).detach(arn)]),
  ),
  versionsOf(arn).map((all) =>
    all.filter((v) => !v.IsDefaultVersion).map((v) => [`version ${v.VersionId}`, deleteVersion(arn, v)]),
  ),
];

const deletePolicies = (all: PolicyInfo[]) =>
  deletion(
    'iam:DeletePolicy',
    'policy',
    '/iam/policies',
    (all.some((policy) => isAWSManaged(policy.Arn)) ? [] : all).map(({ PolicyName, Arn = '' }) => ({
      name: PolicyName,
      first: dependents(Arn),
      last: iam(DeletePolicyCommand, { PolicyArn: Arn }),
    })),
  );

export function Policies() {
  return (
    <ResourceTable
      page
      title="Policies"
      description="A managed policy can be attached to many users, groups and roles. AWS's policies cannot be changed."
      rows={policies}
      id={(policy) => policy.Arn ?? ''}
      href={(policy) => policyURL(policy.Arn)}
      columns={{
        Name: (policy) => policy.PolicyName,
        Type: (policy) => policyType(policy.Arn),
        Attachments: (policy) => policy.AttachmentCount,
        'Last modified': (policy) => !isAWSManaged(policy.Arn) && time(policy.UpdateDate),
      }}
      actions={(selected) => [deletePolicies(selected), createPolicy]}
    />
  );
}

export function Policy() {
  const [name, [arn]] = [useName(), useParameter('arn')];
  const PolicyArn = arn || ownARN(`policy/${name}`);
  const own = !isAWSManaged(PolicyArn);
  return (
    <DetailPage
      title={lastName(PolicyArn)}
      call={iam(GetPolicyCommand, { PolicyArn }).map((out) => out.Policy)}
      properties={(policy) => ({
        ARN: <ARN value={policy.Arn} />,
        Type: policyType(policy.Arn),
        Description: policy.Description,
        ...(own && { Created: time(policy.CreateDate), 'Last modified': time(policy.UpdateDate) }),
      })}
      actions={(policy) => (own ? [deletePolicies([policy])] : [])}
      tabs={(policy) => ({
        Permissions: (
          <Panel
            title="Document"
            description={`Version ${policy.DefaultVersionId}`}
            actions={own ? [editPolicy(PolicyArn)] : []}
          >
            <Load call={versionDocument(PolicyArn, policy.DefaultVersionId)}>
              {(document) => <PolicyDocument document={document} />}
            </Load>
          </Panel>
        ),
        Entities: <PolicyEntities arn={PolicyArn} />,
        ...(own && {
          Versions: <PolicyVersions arn={PolicyArn} />,
          Tags: (
            <IAMTags
              needs={['iam:TagPolicy', 'iam:UntagPolicy']}
              tags={policy.Tags}
              tag={(Tags) => iam(TagPolicyCommand, { PolicyArn, Tags })}
              untag={(TagKeys) => iam(UntagPolicyCommand, { PolicyArn, TagKeys })}
            />
          ),
        }),
      })}
    />
  );
}
