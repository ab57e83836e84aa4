import {
  CreateHealthCheckCommand,
  DeleteHealthCheckCommand,
  GetHealthCheckStatusCommand,
  type HealthCheck,
  type HealthCheckType,
  ListHealthChecksCommand,
} from '@aws-sdk/client-route-53';
import { route53 } from '../aws/route53';
import { action } from '../parts/action';
import { SelectField, TextField } from '../parts/fields';
import { Load } from '../parts/load';
import { deletion } from '../parts/named';
import { ResourceTable } from '../parts/table';

const create = () =>
  action({
    label: 'Create health check',
    needs: 'route53:CreateHealthCheck',
    primary: true,
    initial: { Type: 'HTTP' as HealthCheckType, host: '', port: '80', path: '/' },
    fields: (form) => (
      <>
        <SelectField label="Protocol" choices={['HTTP', 'HTTPS', 'TCP']} {...form.bind('Type')} />
        <TextField
          label="Host"
          description="A name or an address. Private addresses work only where the operator allows them."
          {...form.bind('host')}
        />
        <TextField label="Port" {...form.bind('port')} />
        {form.values.Type !== 'TCP' && <TextField label="Path" {...form.bind('path')} />}
      </>
    ),
    calls: ({ Type, host, port, path }) => [
      route53(CreateHealthCheckCommand, {
        CallerReference: `console-${Date.now()}`,
        HealthCheckConfig: {
          Type,
          [/^[\d.]+$|:/.test(host) ? 'IPAddress' : 'FullyQualifiedDomainName']: host,
          Port: Number(port),
          ResourcePath: Type === 'TCP' ? undefined : path,
        },
      }),
    ],
    done: 'The health check is created.',
  });

const lastResult = ({ Id }: HealthCheck) => (
  <Load call={route53(GetHealthCheckStatusCommand, { HealthCheckId: Id })}>
    {(out) => out.HealthCheckObservations?.[0]?.StatusReport?.Status ?? 'None yet'}
  </Load>
);

export function Checks() {
  const rows = (_: string, Marker?: string) =>
    route53(ListHealthChecksCommand, { Marker, MaxItems: 20 }).map((out) => ({
      items: out.HealthChecks ?? [],
      next: out.NextMarker,
    }));
  return (
    <ResourceTable
      page
      title="Health checks"
      filter={false}
      rows={rows}
      id={(c) => c.Id ?? ''}
      columns={{
        ID: (c) => c.Id,
        Type: (c) => c.HealthCheckConfig?.Type,
        Target: ({ HealthCheckConfig: c }) => c?.IPAddress ?? c?.FullyQualifiedDomainName ?? c?.AlarmIdentifier?.Name,
        'Last result': lastResult,
      }}
      empty="There are no health checks yet. A health check takes a record out of DNS while its endpoint fails."
      actions={(selected) => [
        deletion(selected, {
          noun: 'health check',
          needs: 'route53:DeleteHealthCheck',
          name: (c) => c.Id,
          call: ({ Id }) => route53(DeleteHealthCheckCommand, { HealthCheckId: Id }),
        }),
        create(),
      ]}
    />
  );
}
