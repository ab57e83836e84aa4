// The action of a listener or rule: its form and its summary.

import type { Action, LoadBalancer } from '@aws-sdk/client-elastic-load-balancing-v2';
import { Columns, numbers, RowsField } from '../parts/field-groups';
import { type Form, SelectField, TextField } from '../parts/fields';
import { targetGroupChoices } from './lists';
import { isHTTP } from './parts';
import { targetGroupLink } from './urls';

const weight = numbers({ Weight: 'Weight' });
const stickiness = numbers({ DurationSeconds: 'Target group stickiness duration (seconds, optional)' });
const newGroup = { arn: '', Weight: '1' };

/** Returns the values of the form for the actions of a listener or rule, which has only one. */
export function routingOf(actions: Action[] = []) {
  const old = actions.at(-1);
  const { TargetGroups, TargetGroupStickinessConfig: sticky } = old?.ForwardConfig ?? {};
  const { RedirectConfig: redirect, FixedResponseConfig: response } = old ?? {};
  return {
    authentication: actions.slice(0, -1),
    Type: old?.Type ?? 'forward',
    groups: TargetGroups?.map((g) => ({ arn: g.TargetGroupArn ?? '', ...weight.initial(g) })) ?? [newGroup],
    ...stickiness.initial(sticky?.Enabled ? sticky : {}),
    toProtocol: redirect?.Protocol ?? 'HTTPS',
    toHost: redirect?.Host ?? '#{host}',
    toPort: redirect?.Port ?? '443',
    toPath: redirect?.Path ?? '/#{path}',
    toQuery: redirect?.Query ?? '#{query}',
    redirectStatus: redirect?.StatusCode ?? 'HTTP_301',
    status: response?.StatusCode ?? '404',
    contentType: response ? (response.ContentType ?? '') : 'text/plain',
    body: response?.MessageBody ?? '',
  };
}

type Routing = ReturnType<typeof routingOf>;

export function readRouting(v: Routing): Action[] {
  // The form has no fields for an action that authenticates, and must not remove it.
  const kept = v.authentication.map(({ AuthenticateOidcConfig: oidc, ...rest }) => ({
    ...rest,
    ...(oidc && { AuthenticateOidcConfig: { ...oidc, UseExistingClientSecret: true } }),
  }));
  return [...kept, ...readLastAction(v)];
}

function readLastAction({ Type, ...v }: Routing): Action[] {
  if (Type === 'redirect') {
    const { toProtocol: Protocol, toHost: Host, toPort: Port, toPath: Path, toQuery: Query } = v;
    return [{ Type, RedirectConfig: { Protocol, Host, Port, Path, Query, StatusCode: v.redirectStatus } }];
  }
  if (Type === 'fixed-response') {
    return [
      {
        Type,
        FixedResponseConfig: {
          StatusCode: v.status,
          ContentType: v.contentType || undefined,
          MessageBody: v.body || undefined,
        },
      },
    ];
  }
  if (v.groups.length === 0 || v.groups.some((g) => !g.arn)) throw new Error('Choose a target group.');
  const TargetGroups = v.groups.map((g) => ({ TargetGroupArn: g.arn, ...weight.read(g) }));
  const TargetGroupStickinessConfig = v.DurationSeconds ? { Enabled: true, ...stickiness.read(v) } : undefined;
  return [{ Type, ForwardConfig: { TargetGroups, TargetGroupStickinessConfig } }];
}

const types = [
  { value: 'forward', label: 'Forward to target groups' },
  { value: 'redirect', label: 'Redirect' },
  { value: 'fixed-response', label: 'Return a fixed response' },
];

const contentTypes = ['text/plain', 'text/html', 'text/css', 'application/json', 'application/javascript'];

export function RoutingFields({ form, balancer }: { form: Form<Routing>; balancer: LoadBalancer }) {
  const { values, bind } = form;
  const choices = targetGroupChoices(
    ({ VpcId, Protocol, LoadBalancerArns = [] }) =>
      VpcId === balancer.VpcId &&
      isHTTP(Protocol) === (balancer.Type === 'application') &&
      LoadBalancerArns.every((arn) => arn === balancer.LoadBalancerArn),
  );
  if (balancer.Type === 'network') {
    return (
      <SelectField
        label="Target group"
        preselect
        choices={choices}
        value={values.groups[0]?.arn ?? ''}
        onChange={(arn) => form.set({ groups: [{ ...newGroup, arn }] })}
      />
    );
  }
  return (
    <>
      <SelectField label="Routing action" choices={types} {...bind('Type')} />
      {values.Type === 'forward' && (
        <>
          <RowsField noun="target group" blank={newGroup} {...bind('groups')}>
            {(row) => (
              <>
                <SelectField label="Target group" preselect choices={choices} {...row.bind('arn')} />
                {weight.fields(row)}
              </>
            )}
          </RowsField>
          {(values.groups.length > 1 || values.DurationSeconds) && stickiness.fields(form)}
        </>
      )}
      {values.Type === 'redirect' && (
        <Columns>
          <SelectField label="New protocol" choices={['HTTPS', 'HTTP', '#{protocol}']} {...bind('toProtocol')} />
          <TextField label="New host" {...bind('toHost')} />
          <TextField label="New port" {...bind('toPort')} />
          <TextField label="New path" {...bind('toPath')} />
          <TextField label="New query" {...bind('toQuery')} />
          <SelectField label="Status" choices={['HTTP_301', 'HTTP_302']} {...bind('redirectStatus')} />
        </Columns>
      )}
      {values.Type === 'fixed-response' && (
        <>
          <Columns>
            <TextField label="Status" {...bind('status')} />
            <SelectField label="Content type" choices={contentTypes} {...bind('contentType')} />
          </Columns>
          <TextField label="Body" rows={3} {...bind('body')} />
        </>
      )}
    </>
  );
}

export function routingSummary(actions: Action[] | undefined) {
  const v = routingOf(actions);
  if (v.Type === 'fixed-response') return `Respond with ${v.status}`;
  if (v.Type === 'redirect')
    return `Redirect to ${v.toProtocol.toLowerCase()}://${v.toHost}:${v.toPort}${v.toPath}${v.toQuery && `?${v.toQuery}`}`;
  return v.groups.map((g) => (
    <div key={g.arn}>
      Forward to {targetGroupLink(g.arn)}
      {v.groups.length > 1 && ` with weight ${g.Weight}`}
      {v.authentication.map((a) => `, after ${a.Type}`)}
    </div>
  ));
}
