import {
  CreatePolicyVersionCommand,
  DeletePolicyVersionCommand,
  ListPolicyVersionsCommand,
  type PolicyVersion,
  SetDefaultPolicyVersionCommand,
} from '@aws-sdk/client-iam';
import type { Call } from '../aws/call';
import { iam } from '../aws/iam';
import { action } from '../parts/action';
import { time, yesNo } from '../parts/format';
import { indentJSON } from '../parts/json';
import { Load, useCall } from '../parts/load';
import { Panel, Stack } from '../parts/page';
import { PolicyDocument, PolicyField } from '../parts/policy';
import { preparedAction } from '../parts/prepared';
import { ResourceTable } from '../parts/table';
import { url, useParameter } from '../parts/url';
import { managedDocument, versionDocument } from './lists';

/** The number of versions that IAM keeps of a policy. */
const maxVersions = 5;

/** The versions of a policy, the newest first. */
export const versionsOf = (PolicyArn: string) =>
  iam(ListPolicyVersionsCommand, { PolicyArn }).map((out) => out.Versions ?? []);

export const deleteVersion = (PolicyArn: string, { VersionId }: PolicyVersion) =>
  iam(DeletePolicyVersionCommand, { PolicyArn, VersionId });

export const editPolicy = (PolicyArn: string) =>
  preparedAction({
    label: 'Edit policy',
    needs: 'iam:CreatePolicyVersion',
    call: managedDocument(PolicyArn).chain('versions', async (document, signal) => ({
      document: indentJSON(document),
      versions: await versionsOf(PolicyArn).run(signal),
    })),
    define: ({ document, versions }) => {
      const oldest = versions.length >= maxVersions ? versions.findLast((v) => !v.IsDefaultVersion) : undefined;
      return action({
        label: 'Edit policy',
        wide: true,
        initial: { PolicyDocument: document },
        destroys: oldest && [`version ${oldest.VersionId}, since a policy has at most ${maxVersions} versions`],
        fields: (form) => <PolicyField label="Policy" kind="identity" {...form.bind('PolicyDocument')} />,
        calls: (values): Call<unknown>[] => {
          if (values.PolicyDocument === document) throw new Error('Nothing has changed yet.');
          const create = iam(CreatePolicyVersionCommand, { PolicyArn, ...values, SetAsDefault: true });
          return oldest ? [deleteVersion(PolicyArn, oldest), create] : [create];
        },
        done: 'The policy has a new default version.',
      });
    },
  });

const setDefault = (PolicyArn: string, [version, ...others]: PolicyVersion[]) =>
  action({
    label: 'Set as default',
    needs: 'iam:SetDefaultPolicyVersion',
    disabled: !version || version.IsDefaultVersion || others.length > 0,
    fields: () => `Version ${version?.VersionId} will apply at once to all that use the policy.`,
    calls: () => iam(SetDefaultPolicyVersionCommand, { PolicyArn, VersionId: version?.VersionId }),
    done: `Version ${version?.VersionId} is the default.`,
  });

const deleteVersions = (arn: string, versions: PolicyVersion[]) =>
  action({
    label: 'Delete versions',
    needs: 'iam:DeletePolicyVersion',
    disabled: versions.length === 0 || versions.some((v) => v.IsDefaultVersion),
    destroys: versions.map((v) => `version ${v.VersionId}`),
    calls: () => versions.map((v) => deleteVersion(arn, v)),
    done: `Deleted: ${versions.map((v) => v.VersionId).join(', ')}.`,
  });

export function PolicyVersions({ arn }: { arn: string }) {
  const [wanted] = useParameter('version');
  const shown = useCall(versionsOf(arn)).data?.some((v) => v.VersionId === wanted);
  return (
    <Stack>
      <ResourceTable
        title="Versions"
        description="Only the default version has an effect."
        rows={versionsOf(arn)}
        id={(v) => v.VersionId ?? ''}
        href={(v) => url(location.pathname, { arn, tab: 'versions', version: v.VersionId })}
        columns={{
          Version: (v) => v.VersionId,
          Default: (v) => yesNo(v.IsDefaultVersion),
          Created: (v) => time(v.CreateDate),
        }}
        actions={(selected) => [deleteVersions(arn, selected), setDefault(arn, selected)]}
      />
      {shown && (
        <Panel title={`Version ${wanted}`}>
          <Load call={versionDocument(arn, wanted)}>{(document) => <PolicyDocument document={document} />}</Load>
        </Panel>
      )}
    </Stack>
  );
}
