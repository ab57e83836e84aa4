import {
  CreateAppCookieStickinessPolicyCommand,
  CreateLBCookieStickinessPolicyCommand,
  CreateLoadBalancerListenersCommand,
  DeleteLoadBalancerListenersCommand,
  DeleteLoadBalancerPolicyCommand,
  DescribeLoadBalancerPoliciesCommand,
  type ListenerDescription,
  type LoadBalancerDescription,
  SetLoadBalancerListenerSSLCertificateCommand,
  SetLoadBalancerPoliciesOfListenerCommand,
} from '@aws-sdk/client-elastic-load-balancing';
import { elb } from '../aws/elb';
import { required } from '../ec2/kind';
import { action } from '../parts/action';
import { Columns, numbers } from '../parts/field-groups';
import { type Form, MultiselectField, SelectField, TextField } from '../parts/fields';
import { Wrapped } from '../parts/format';
import { changes, deletion, forOne } from '../parts/named';
import { ResourceTable } from '../parts/table';
import { certificateChoices } from './lists';
import { isHTTP, isSecure } from './parts';
import { certificateLink } from './urls';

const ports = numbers({ LoadBalancerPort: 'Port', InstancePort: 'Instance port' });
const protocols = ['HTTP', 'HTTPS', 'TCP', 'SSL'];

export const newListener = {
  Protocol: 'HTTP',
  InstanceProtocol: 'HTTP',
  LoadBalancerPort: '80',
  InstancePort: '80',
  certificate: '',
};

export const readListener = (v: typeof newListener) => ({
  Protocol: v.Protocol,
  InstanceProtocol: v.InstanceProtocol,
  ...ports.read(v),
  SSLCertificateId: isSecure(v.Protocol) ? required(v.certificate, 'Choose a certificate.') : undefined,
});

export function ListenerFields({ form }: { form: Form<typeof newListener> }) {
  const { Protocol } = form.values;
  const [front, back] = ports.fields(form);
  return (
    <>
      <Columns>
        <SelectField
          label="Protocol"
          choices={protocols}
          value={Protocol}
          onChange={(p) => form.set({ Protocol: p, InstanceProtocol: isHTTP(p) ? 'HTTP' : 'TCP' })}
        />
        {front}
        <SelectField
          label="Instance protocol"
          choices={protocols.filter((p) => isHTTP(p) === isHTTP(Protocol))}
          {...form.bind('InstanceProtocol')}
        />
        {back}
      </Columns>
      {isSecure(Protocol) && (
        <SelectField label="Certificate" choices={certificateChoices} {...form.bind('certificate')} />
      )}
    </>
  );
}

const nameOf = ({ Listener: l }: ListenerDescription) => `${l?.Protocol}:${l?.LoadBalancerPort}`;

const policiesOf = (LoadBalancerName: string | undefined) =>
  elb(DescribeLoadBalancerPoliciesCommand, { LoadBalancerName }).map((out) => out.PolicyDescriptions ?? []);

function edit(LoadBalancerName: string | undefined, { Listener: l, PolicyNames: old = [] }: ListenerDescription) {
  const listener = { LoadBalancerName, LoadBalancerPort: l?.LoadBalancerPort };
  const certificate = l?.SSLCertificateId ?? '';
  return action({
    label: 'Edit listener',
    needs: [
      'elasticloadbalancing:SetLoadBalancerListenerSSLCertificate',
      'elasticloadbalancing:SetLoadBalancerPoliciesOfListener',
    ],
    initial: { SSLCertificateId: certificate, PolicyNames: old },
    fields: (form) => (
      <>
        {certificate && (
          <SelectField label="Certificate" choices={certificateChoices} {...form.bind('SSLCertificateId')} />
        )}
        <MultiselectField
          label="Policies"
          choices={policiesOf(LoadBalancerName).map((all) => all.map((p) => p.PolicyName ?? ''))}
          {...form.bind('PolicyNames')}
        />
      </>
    ),
    calls: ({ SSLCertificateId, PolicyNames }) =>
      changes(
        SSLCertificateId === certificate
          ? []
          : [elb(SetLoadBalancerListenerSSLCertificateCommand, { ...listener, SSLCertificateId })],
        PolicyNames === old ? [] : [elb(SetLoadBalancerPoliciesOfListenerCommand, { ...listener, PolicyNames })],
      ),
    done: 'The listener is saved.',
  });
}

export function ClassicListeners({
  balancer: { LoadBalancerName, ListenerDescriptions = [] },
}: {
  balancer: LoadBalancerDescription;
}) {
  const add = action({
    label: 'Add listener',
    needs: 'elasticloadbalancing:CreateLoadBalancerListeners',
    wide: true,
    initial: newListener,
    fields: (form) => <ListenerFields form={form} />,
    calls: (v) => elb(CreateLoadBalancerListenersCommand, { LoadBalancerName, Listeners: [readListener(v)] }),
    done: 'The listener is added.',
  });
  return (
    <ResourceTable
      title="Listeners"
      rows={ListenerDescriptions}
      id={nameOf}
      columns={{
        Listener: nameOf,
        'To instances': ({ Listener: l }) => `${l?.InstanceProtocol}:${l?.InstancePort}`,
        Certificate: ({ Listener: l }) => certificateLink(l?.SSLCertificateId),
        Policies: (l) => l.PolicyNames?.join(', '),
      }}
      actions={(rows) => [
        forOne(
          'Edit listener',
          [
            'elasticloadbalancing:SetLoadBalancerListenerSSLCertificate',
            'elasticloadbalancing:SetLoadBalancerPoliciesOfListener',
          ],
          rows,
          (l) => edit(LoadBalancerName, l),
        ),
        deletion(rows, {
          noun: 'listener',
          needs: 'elasticloadbalancing:DeleteLoadBalancerListeners',
          name: nameOf,
          call: (l) =>
            elb(DeleteLoadBalancerListenersCommand, {
              LoadBalancerName,
              LoadBalancerPorts: [l.Listener?.LoadBalancerPort ?? 0],
            }),
        }),
        add,
      ]}
    />
  );
}

const expiry = numbers({ CookieExpirationPeriod: 'Cookie expiration period (seconds, optional)' });

export function ClassicPolicies({ name: LoadBalancerName }: { name: string }) {
  const create = action({
    label: 'Create stickiness policy',
    needs: [
      'elasticloadbalancing:CreateAppCookieStickinessPolicy',
      'elasticloadbalancing:CreateLBCookieStickinessPolicy',
    ],
    initial: { PolicyName: '', CookieName: '', ...expiry.initial() },
    fields: (form) => (
      <>
        <TextField label="Name" {...form.bind('PolicyName')} />
        <TextField
          label="Application cookie name"
          description="Without a name, the load balancer sets its own cookie."
          {...form.bind('CookieName')}
        />
        {!form.values.CookieName && expiry.fields(form)}
      </>
    ),
    calls: ({ PolicyName, CookieName, ...v }) =>
      CookieName
        ? elb(CreateAppCookieStickinessPolicyCommand, { LoadBalancerName, PolicyName, CookieName })
        : elb(CreateLBCookieStickinessPolicyCommand, { LoadBalancerName, PolicyName, ...expiry.read(v) }),
    done: 'The policy is created. Edit a listener to use the policy.',
  });
  return (
    <ResourceTable
      title="Policies"
      rows={policiesOf(LoadBalancerName)}
      id={(p) => p.PolicyName ?? ''}
      columns={{
        Name: (p) => p.PolicyName,
        Type: (p) => p.PolicyTypeName,
        Settings: ({ PolicyAttributeDescriptions: all = [] }) => (
          <Wrapped>
            {all
              .filter((a) => a.AttributeValue !== 'false')
              .map((a) => `${a.AttributeName}=${a.AttributeValue}`)
              .join(', ')}
          </Wrapped>
        ),
      }}
      actions={(rows) => [
        deletion(rows, {
          noun: 'policy',
          needs: 'elasticloadbalancing:DeleteLoadBalancerPolicy',
          name: (p) => p.PolicyName,
          call: ({ PolicyName }) => elb(DeleteLoadBalancerPolicyCommand, { LoadBalancerName, PolicyName }),
        }),
        create,
      ]}
    />
  );
}
