import { CreateChangeSetCommand, GetTemplateCommand, type Stack } from '@aws-sdk/client-cloudformation';
import { cloudformation } from '../aws/cloudformation';
import { action } from '../parts/action';
import { type Binding, CheckField, SelectField, TextField } from '../parts/fields';
import { preparedAction } from '../parts/prepared';
import { TagsField, toTags } from '../parts/tags';
import { changeSetURL } from './search';
import { parametersOf } from './template';

const previous = (stack: Stack | undefined, name: string) =>
  stack?.Parameters?.find((p) => p.ParameterKey === name)?.ParameterValue;

/** Edits the parameters that a template declares. The value has only those that the user has changed. */
function Parameters({ body, stack, value, onChange }: Binding<Map<string, string>> & { body: string; stack?: Stack }) {
  return parametersOf(body).map(({ name, description, byDefault, secret, choices }) => {
    const unchanged = previous(stack, name) ?? byDefault ?? '';
    const field = {
      label: name,
      description,
      value: value.get(name) ?? (secret ? '' : unchanged),
      onChange: (text: string) => onChange(new Map(value).set(name, text)),
    };
    if (secret) return <TextField key={name} type="password" placeholder={unchanged && 'Unchanged'} {...field} />;
    return choices.length > 0 ? (
      <SelectField key={name} choices={choices} {...field} />
    ) : (
      <TextField key={name} {...field} />
    );
  });
}

/** Creates or updates a stack by way of a change set, so that the user sees what would happen. */
export const deploy = (stack?: Stack, body = '') =>
  action({
    label: stack ? 'Update stack' : 'Create stack',
    needs: 'cloudformation:CreateChangeSet',
    primary: true,
    wide: true,
    initial: {
      name: stack?.StackName ?? '',
      body,
      given: new Map<string, string>(),
      role: '',
      iam: false,
      tags: toTags(stack?.Tags),
      changeSet: `console-${Date.now()}`,
    },
    fields: (form) => (
      <>
        {!stack && <TextField label="Stack name" {...form.bind('name')} />}
        <TextField
          label="Template"
          description="JSON or YAML. The next page shows the changes before they are applied."
          rows={12}
          {...form.bind('body')}
        />
        <Parameters body={form.values.body} stack={stack} {...form.bind('given')} />
        <TextField
          label="Role ARN"
          description="Without a role, the stack has your own permissions."
          placeholder={stack?.RoleARN}
          {...form.bind('role')}
        />
        <CheckField label="The template may create roles, users and policies" {...form.bind('iam')} />
        <TagsField {...form.bind('tags')} />
      </>
    ),
    calls: (v) => {
      const call = (shown: boolean) =>
        cloudformation(CreateChangeSetCommand, {
          StackName: v.name,
          ChangeSetName: v.changeSet,
          ChangeSetType: stack ? 'UPDATE' : 'CREATE',
          ...(stack && v.body === body
            ? { UsePreviousTemplate: true }
            : { TemplateBody: shown ? 'file://template.yaml' : v.body }),
          Parameters: parametersOf(v.body)
            .filter(({ name }) => v.given.has(name) || previous(stack, name) !== undefined)
            .map(({ name, secret }) =>
              v.given.has(name)
                ? { ParameterKey: name, ParameterValue: shown && secret ? '****' : v.given.get(name) }
                : { ParameterKey: name, UsePreviousValue: true },
            ),
          RoleARN: v.role || undefined,
          Capabilities: v.iam ? ['CAPABILITY_NAMED_IAM'] : undefined,
          Tags: v.tags,
        });
      return call(false).shownAs(call(true).cli);
    },
    done: '',
    next: (out) => changeSetURL(out.Id),
  });

export const update = (stack: Stack) =>
  preparedAction({
    label: 'Update stack',
    needs: 'cloudformation:CreateChangeSet',
    disabled: !/^(CREATE|UPDATE|IMPORT)_(FAILED|(ROLLBACK_)?COMPLETE)$/.test(stack.StackStatus ?? ''),
    call: cloudformation(GetTemplateCommand, { StackName: stack.StackId, TemplateStage: 'Original' }),
    define: (out) => deploy(stack, out.TemplateBody),
  });
