import {
  CreateRuleCommand,
  DeleteRuleCommand,
  DescribeRulesCommand,
  type LoadBalancer,
  ModifyRuleCommand,
  type Rule,
  type RuleCondition,
  SetRulePrioritiesCommand,
} from '@aws-sdk/client-elastic-load-balancing-v2';
import { allPages } from '../aws/call';
import { elbv2 } from '../aws/elbv2';
import { required } from '../ec2/kind';
import { action } from '../parts/action';
import { numbers, RowsField } from '../parts/field-groups';
import { SelectField, TextField } from '../parts/fields';
import { Wrapped } from '../parts/format';
import { useCall } from '../parts/load';
import { deletion, forOne } from '../parts/named';
import { ResourceTable } from '../parts/table';
import { RoutingFields, readRouting, routingOf, routingSummary } from './routing';

const fields = [
  { value: 'path-pattern', label: 'Path', config: 'PathPatternConfig', example: '/api/*' },
  { value: 'host-header', label: 'Host', config: 'HostHeaderConfig', example: '*.example.com' },
  { value: 'http-header', label: 'Header', config: 'HttpHeaderConfig', example: '*Firefox*' },
  { value: 'http-request-method', label: 'Method', config: 'HttpRequestMethodConfig', example: 'GET' },
  { value: 'query-string', label: 'Query', config: 'QueryStringConfig', example: 'key=value' },
  { value: 'source-ip', label: 'Source IP address', config: 'SourceIpConfig', example: '192.0.2.0/24' },
] as const;

const fieldOf = (name: string | undefined) => fields.find((field) => field.value === name) ?? fields[0];

const newCondition = { Field: 'path-pattern', header: '', text: '', syntax: 'Values' };

const syntaxes = [
  { value: 'Values', label: 'Wildcards' },
  { value: 'RegexValues', label: 'Regular expressions' },
];

const takesRegexes = (field: string) => ['path-pattern', 'host-header', 'http-header'].includes(field);

function regexesOf(c: RuleCondition) {
  const all = (c.PathPatternConfig ?? c.HostHeaderConfig ?? c.HttpHeaderConfig)?.RegexValues;
  return all?.length ? all : undefined;
}

const linesOf = (c: RuleCondition) =>
  regexesOf(c) ??
  (c[fieldOf(c.Field).config]?.Values ?? []).map((v) => (typeof v === 'string' ? v : `${v.Key ?? ''}=${v.Value}`));

const conditionOf = (c: RuleCondition) => ({
  Field: c.Field ?? '',
  header: c.HttpHeaderConfig?.HttpHeaderName ?? '',
  syntax: regexesOf(c) ? 'RegexValues' : 'Values',
  text: linesOf(c).join('\n'),
});

function readPair(line: string) {
  const [, key, Value = line] = line.match(/^([^=]*)=(.*)$/) ?? [];
  return { Key: key || undefined, Value };
}

function readCondition({ Field, header, text, syntax }: typeof newCondition): RuleCondition {
  const lines = required(text, 'Give each condition a value.').split('\n').filter(Boolean);
  const Values = Field === 'query-string' ? lines.map(readPair) : lines;
  return {
    Field,
    [fieldOf(Field).config]: {
      HttpHeaderName: Field === 'http-header' ? header : undefined,
      [takesRegexes(Field) ? syntax : 'Values']: Values,
    },
  };
}

const conditionSummary = (c: RuleCondition) =>
  `${c.HttpHeaderConfig?.HttpHeaderName ?? fieldOf(c.Field).label} ${regexesOf(c) ? 'matches' : 'is'} ${linesOf(c).join(' or ')}`;

const priority = numbers({ Priority: 'Priority' });

/** Edits a rule, or adds a rule if `old` has no ARN. */
const put = (balancer: LoadBalancer, ListenerArn: string | undefined, old: Rule) =>
  action({
    label: old.RuleArn ? 'Edit rule' : 'Add rule',
    needs: [
      'elasticloadbalancing:CreateRule',
      'elasticloadbalancing:SetRulePriorities',
      'elasticloadbalancing:ModifyRule',
    ],
    wide: true,
    initial: {
      Priority: old.Priority ?? '',
      conditions: old.Conditions?.map(conditionOf) ?? [newCondition],
      ...routingOf(old.Actions),
    },
    fields: (form) => (
      <>
        {priority.fields(form)}
        <RowsField noun="condition" blank={newCondition} {...form.bind('conditions')}>
          {({ values, bind }) => (
            <>
              <SelectField label="Condition" choices={fields} {...bind('Field')} />
              {values.Field === 'http-header' && <TextField label="Header name" {...bind('header')} />}
              {takesRegexes(values.Field) && <SelectField label="Syntax" choices={syntaxes} {...bind('syntax')} />}
              <TextField
                label="Values, one per line"
                placeholder={fieldOf(values.Field).example}
                rows={values.text.split('\n').length}
                {...bind('text')}
              />
            </>
          )}
        </RowsField>
        <RoutingFields form={form} balancer={balancer} />
      </>
    ),
    calls: (v) => {
      if (v.conditions.length === 0) throw new Error('Add a condition.');
      const { RuleArn } = old;
      const rule = { Conditions: v.conditions.map(readCondition), Actions: readRouting(v) };
      if (!RuleArn) return elbv2(CreateRuleCommand, { ListenerArn, ...priority.read(v), ...rule });
      const move = elbv2(SetRulePrioritiesCommand, { RulePriorities: [{ RuleArn, ...priority.read(v) }] });
      return [...(v.Priority === old.Priority ? [] : [move]), elbv2(ModifyRuleCommand, { RuleArn, ...rule })];
    },
    done: (_, v) => `The rule ${v.Priority} is saved.`,
  });

export function Rules({ balancer, listener }: { balancer: LoadBalancer; listener: string | undefined }) {
  const rules = allPages((Marker) =>
    elbv2(DescribeRulesCommand, { ListenerArn: listener, Marker }).map((out) => ({
      items: out.Rules?.filter((rule) => !rule.IsDefault) ?? [],
      next: out.NextMarker,
    })),
  );
  const last = Number(useCall(rules).data?.at(-1)?.Priority ?? 0);
  return (
    <ResourceTable
      title="Rules"
      description="The first rule whose conditions all match applies. Other requests get the default action."
      rows={rules}
      id={(rule) => `rule ${rule.Priority}`}
      columns={{
        Priority: (rule) => rule.Priority,
        Conditions: (rule) => <Wrapped>{rule.Conditions?.map(conditionSummary).join('\n')}</Wrapped>,
        Action: (rule) => routingSummary(rule.Actions),
      }}
      actions={(rows) => [
        forOne('Edit rule', 'elasticloadbalancing:ModifyRule', rows, (rule) => put(balancer, listener, rule)),
        deletion(rows, {
          noun: 'rule',
          needs: 'elasticloadbalancing:DeleteRule',
          name: (rule) => rule.Priority,
          call: ({ RuleArn }) => elbv2(DeleteRuleCommand, { RuleArn }),
        }),
        put(balancer, listener, { Priority: `${last + 10}` }),
      ]}
    />
  );
}
