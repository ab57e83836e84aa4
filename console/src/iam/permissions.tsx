import Box from '@cloudscape-design/components/box';
import Link from '@cloudscape-design/components/link';
import { action } from '../parts/action';
import { MultiselectField, SelectField, TextField } from '../parts/fields';
import { indentJSON } from '../parts/json';
import { Load, useCall } from '../parts/load';
import { Panel, Stack } from '../parts/page';
import { PolicyDocument, PolicyField } from '../parts/policy';
import { preparedAction } from '../parts/prepared';
import { ResourceTable } from '../parts/table';
import { url, useParameter } from '../parts/url';
import { documentOf, groupPoliciesOf, type HeldPolicy, type Holder, policiesOf, removalOf } from './holders';
import { examplePolicy, policyChoices } from './lists';
import { entityURL, inlineURL, lastName, policyType, policyURL } from './names';

export const heldURL = ({ holder, name, arn }: HeldPolicy) =>
  arn ? policyURL(arn) : inlineURL(holder.kind, holder.name, name);

export const simulate = (principal: string | undefined) => ({
  label: 'Simulate',
  needs: 'iam:SimulatePrincipalPolicy',
  href: url('/iam/simulator', { principal }),
});

const entityTypes = { user: 'User', group: 'Group', role: 'Role' };

const attachPolicies = (holder: Holder) =>
  action({
    label: 'Attach policies',
    needs: `iam:Attach${entityTypes[holder.kind]}Policy`,
    initial: { arns: [] as string[] },
    fields: (form) => <MultiselectField label="Policies" choices={policyChoices} {...form.bind('arns')} />,
    calls: ({ arns }) => {
      if (arns.length === 0) throw new Error('Choose a policy.');
      return arns.map(holder.attach);
    },
    done: (_, { arns }) => `Attached: ${arns.map(lastName).join(', ')}.`,
  });

const createInline = (holder: Holder, existing: HeldPolicy[] = []) =>
  action({
    label: 'Create inline policy',
    needs: `iam:Put${entityTypes[holder.kind]}Policy`,
    wide: true,
    initial: { name: '', document: examplePolicy },
    fields: (form) => (
      <>
        <TextField label="Name" {...form.bind('name')} />
        <PolicyField label="Policy" kind="identity" {...form.bind('document')} />
      </>
    ),
    calls: ({ name, document }) => {
      // The call would replace the other policy.
      if (existing.some((p) => !p.arn && p.name.toLowerCase() === name.toLowerCase())) {
        throw new Error(`The ${holder.kind} already has an inline policy of this name.`);
      }
      return holder.putInline(name, document);
    },
    done: (_, { name }) => `The inline policy ${name} is created.`,
  });

const editInline = (policy: HeldPolicy) =>
  preparedAction({
    label: 'Edit policy',
    needs: `iam:Put${entityTypes[policy.holder.kind]}Policy`,
    call: documentOf(policy),
    define: (document) =>
      action({
        label: 'Edit policy',
        wide: true,
        initial: { document: indentJSON(document) },
        fields: (form) => <PolicyField label="Policy" kind="identity" {...form.bind('document')} />,
        calls: (values) => policy.holder.putInline(policy.name, values.document),
        done: `The inline policy ${policy.name} is saved.`,
      }),
  });

function removePolicies(holder: Holder, policies: HeldPolicy[]) {
  const inline = policies.filter((p) => !p.arn).map((p) => `inline policy ${p.name}`);
  const attached = policies.filter((p) => p.arn).map((p) => p.name);
  return action({
    label: 'Remove',
    needs: [`iam:Detach${entityTypes[holder.kind]}Policy`, `iam:Delete${entityTypes[holder.kind]}Policy`],
    disabled: policies.length === 0,
    destroys: inline.length > 0 ? inline : undefined,
    fields: () => attached.length > 0 && `These policies are detached, and continue to exist: ${attached.join(', ')}.`,
    calls: () => policies.map(removalOf),
    done: `Removed: ${policies.map((p) => p.name).join(', ')}.`,
  });
}

const columns = {
  Name: (p: HeldPolicy) => p.name,
  Type: (p: HeldPolicy) => (p.arn ? policyType(p.arn) : 'Inline'),
};

function Boundary({ boundary }: { boundary: NonNullable<Holder['boundary']> }) {
  const { data: current = '' } = useCall(boundary.arn);
  const set = action({
    label: 'Set boundary',
    needs: ['iam:PutUserPermissionsBoundary', 'iam:PutRolePermissionsBoundary'],
    initial: { arn: current },
    fields: (form) => <SelectField label="Policy" choices={policyChoices} {...form.bind('arn')} />,
    calls: ({ arn }) => {
      if (!arn) throw new Error('Choose a policy.');
      return boundary.put(arn);
    },
    done: 'The permissions boundary is set.',
  });
  const remove = action({
    label: 'Remove boundary',
    needs: ['iam:DeleteUserPermissionsBoundary', 'iam:DeleteRolePermissionsBoundary'],
    disabled: !current,
    fields: () => `The policy ${lastName(current)} will no longer limit what the other policies allow.`,
    calls: () => boundary.delete,
    done: 'The permissions boundary is removed.',
  });
  return (
    <Panel
      title="Permissions boundary"
      description="A boundary allows nothing by itself. It limits what the other policies can allow."
      actions={[remove, set]}
    >
      <Load call={boundary.arn}>
        {(arn) =>
          arn ? <Link href={policyURL(arn)}>{lastName(arn)}</Link> : <Box color="text-body-secondary">Not set.</Box>
        }
      </Load>
    </Panel>
  );
}

/** Shows and edits all that decides what a user, group or role may do. */
export function Permissions({ holder, readOnly }: { holder: Holder; readOnly?: boolean }) {
  const { data: policies } = useCall(policiesOf(holder));
  const [name] = useParameter('policy');
  const shown = policies?.find((p) => !p.arn && p.name === name);
  return (
    <Stack>
      {shown && (
        <Panel title={`Inline policy ${name}`} actions={[editInline(shown)]}>
          <Load call={documentOf(shown)}>{(document) => <PolicyDocument document={document} />}</Load>
        </Panel>
      )}
      <ResourceTable
        title="Policies"
        rows={policiesOf(holder)}
        id={(p) => p.arn ?? p.name}
        href={heldURL}
        columns={columns}
        empty={`The ${holder.kind} has no policies.`}
        actions={(selected) =>
          readOnly ? [] : [removePolicies(holder, selected), createInline(holder, policies), attachPolicies(holder)]
        }
      />
      {holder.kind === 'user' && (
        <ResourceTable
          title="Policies from groups"
          rows={groupPoliciesOf(holder.name)}
          id={(p) => `${p.holder.name} ${p.arn ?? p.name}`}
          href={heldURL}
          columns={{ ...columns, Group: (p) => <Link href={entityURL('group', p.holder.name)}>{p.holder.name}</Link> }}
        />
      )}
      {holder.boundary && !readOnly && <Boundary boundary={holder.boundary} />}
    </Stack>
  );
}
