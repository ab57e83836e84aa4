import {
  AddListenerCertificatesCommand,
  CreateListenerCommand,
  DeleteListenerCommand,
  DescribeListenerCertificatesCommand,
  DescribeListenersCommand,
  DescribeSSLPoliciesCommand,
  type Listener,
  type LoadBalancer,
  ModifyListenerCommand,
  RemoveListenerCertificatesCommand,
} from '@aws-sdk/client-elastic-load-balancing-v2';
import { useParams } from 'wouter';
import { elbv2 } from '../aws/elbv2';
import { required } from '../ec2/kind';
import { action } from '../parts/action';
import { Columns } from '../parts/field-groups';
import { SelectField } from '../parts/fields';
import { Code } from '../parts/format';
import { useCall } from '../parts/load';
import { deletion, forOne } from '../parts/named';
import { DetailPage, Stack } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { ClosedPorts } from './closed-ports';
import { balancerNamed, certificateChoices } from './lists';
import { ELBTags, isHTTP, isSecure, port } from './parts';
import { RoutingFields, readRouting, routingOf, routingSummary } from './routing';
import { Rules } from './rules';
import { balancerLinks, balancerURL, certificateLink, certificateURL, lastPart } from './urls';

const listenersOf = ({ LoadBalancerArn }: LoadBalancer) =>
  elbv2(DescribeListenersCommand, { LoadBalancerArn }).map((out) => out.Listeners ?? []);

const nameOf = (l: Listener | undefined) => `${l?.Protocol}:${l?.Port}`;

const listenerURL = (l: Listener | undefined) => `${balancerURL(l?.LoadBalancerArn)}/${l?.Port}`;

const policies = elbv2(DescribeSSLPoliciesCommand, {}).map(({ SslPolicies = [] }) =>
  SslPolicies.map((p) => ({ value: p.Name ?? '', description: p.SslProtocols?.join(', ') })),
);

const usualPort = (protocol: string) => (isSecure(protocol) ? '443' : '80');

const put = (balancer: LoadBalancer, old?: Listener) =>
  action({
    label: old ? 'Edit listener' : 'Add listener',
    needs: ['elasticloadbalancing:ModifyListener', 'elasticloadbalancing:CreateListener'],
    primary: true,
    wide: true,
    initial: {
      Protocol: old?.Protocol ?? (balancer.Type === 'network' ? 'TCP' : 'HTTP'),
      Port: `${old?.Port ?? 80}`,
      certificate: old?.Certificates?.[0]?.CertificateArn ?? '',
      SslPolicy: old?.SslPolicy ?? 'ELBSecurityPolicy-TLS13-1-2-2021-06',
      ...routingOf(old?.DefaultActions),
    },
    fields: (form) => (
      <>
        <Columns>
          <SelectField
            label="Protocol"
            choices={balancer.Type === 'network' ? ['TCP', 'TLS', 'UDP', 'TCP_UDP'] : ['HTTP', 'HTTPS']}
            value={form.values.Protocol}
            onChange={(Protocol) =>
              form.set({
                Protocol,
                ...(form.values.Port === usualPort(form.values.Protocol) && { Port: usualPort(Protocol) }),
              })
            }
          />
          {port.fields(form)}
        </Columns>
        {isSecure(form.values.Protocol) && (
          <Columns>
            <SelectField label="Certificate" choices={certificateChoices} {...form.bind('certificate')} />
            <SelectField label="Security policy" choices={policies} {...form.bind('SslPolicy')} />
          </Columns>
        )}
        <RoutingFields form={form} balancer={balancer} />
      </>
    ),
    calls: (v) => {
      const tls = isSecure(v.Protocol) && {
        SslPolicy: v.SslPolicy,
        Certificates: [{ CertificateArn: required(v.certificate, 'Choose a certificate.') }],
      };
      const input = { Protocol: v.Protocol, ...port.read(v), ...tls, DefaultActions: readRouting(v) };
      return old
        ? elbv2(ModifyListenerCommand, { ListenerArn: old.ListenerArn, ...input })
        : elbv2(CreateListenerCommand, { LoadBalancerArn: balancer.LoadBalancerArn, ...input });
    },
    done: (out) => `The listener ${nameOf(out.Listeners?.[0])} is saved.`,
    next: old && ((out) => listenerURL(out.Listeners?.[0])),
  });

const remove = (rows: Listener[], next?: string) =>
  deletion(rows, {
    noun: 'listener',
    needs: 'elasticloadbalancing:DeleteListener',
    name: nameOf,
    call: ({ ListenerArn }) => elbv2(DeleteListenerCommand, { ListenerArn }),
    next,
  });

export function Listeners({ balancer }: { balancer: LoadBalancer }) {
  return (
    <Stack>
      <ClosedPorts balancer={balancer} listeners={useCall(listenersOf(balancer)).data} />
      <ResourceTable
        title="Listeners"
        description={balancer.Type === 'application' && 'Open a listener to see its rules.'}
        empty="Without a listener, the load balancer accepts no connections."
        rows={listenersOf(balancer)}
        id={nameOf}
        href={listenerURL}
        columns={{
          Listener: nameOf,
          'Default action': (l) => routingSummary(l.DefaultActions),
          Certificate: (l) => certificateLink(l.Certificates?.[0]?.CertificateArn),
        }}
        actions={(rows) => [
          forOne('Edit listener', 'elasticloadbalancing:ModifyListener', rows, (l) => put(balancer, l)),
          remove(rows),
          put(balancer),
        ]}
      />
    </Stack>
  );
}

function AdditionalCertificates({ listener: { ListenerArn } }: { listener: Listener }) {
  const input = (arns: string[]) => ({ ListenerArn, Certificates: arns.map((CertificateArn) => ({ CertificateArn })) });
  const choices = useCall(certificateChoices).data;
  return (
    <ResourceTable
      title="Additional certificates"
      description="A client gets the certificate for the name that it asks for (SNI), or else the default certificate."
      rows={elbv2(DescribeListenerCertificatesCommand, { ListenerArn }).map(({ Certificates = [] }) =>
        Certificates.filter((c) => !c.IsDefault).map((c) => c.CertificateArn ?? ''),
      )}
      id={lastPart}
      href={certificateURL}
      columns={{
        Certificate: (arn) => choices?.find((c) => c.value === arn)?.label || lastPart(arn),
        ARN: (arn) => arn,
      }}
      actions={(arns) => [
        action({
          label: 'Remove',
          needs: 'elasticloadbalancing:RemoveListenerCertificates',
          disabled: arns.length === 0,
          calls: () => elbv2(RemoveListenerCertificatesCommand, input(arns)),
          done: 'The certificates are removed from the listener.',
        }),
        action({
          label: 'Add certificate',
          needs: 'elasticloadbalancing:AddListenerCertificates',
          initial: { arn: '' },
          fields: (form) => <SelectField label="Certificate" choices={certificateChoices} {...form.bind('arn')} />,
          calls: ({ arn }) => elbv2(AddListenerCertificatesCommand, input([required(arn, 'Choose a certificate.')])),
          done: 'The certificate is added.',
        }),
      ]}
    />
  );
}

export function ListenerPage() {
  const { name, port: number } = useParams<{ name: string; port: string }>();
  const call = balancerNamed(name).chain(`listener ${number}`, async (balancer = {}, signal) => {
    const listener = (await listenersOf(balancer).run(signal)).find((l) => l.Port === +number);
    return listener && { ...listener, balancer };
  });
  return (
    <DetailPage
      title={`Listener ${number} of ${name}`}
      call={call}
      properties={(l) => ({
        'Load balancer': balancerLinks([l.LoadBalancerArn]),
        'Protocol and port': nameOf(l),
        'Default action': routingSummary(l.DefaultActions),
        'Default certificate': certificateLink(l.Certificates?.[0]?.CertificateArn),
        'Security policy': l.SslPolicy,
        ARN: <Code name="ARN" text={l.ListenerArn ?? ''} />,
      })}
      actions={(l) => [remove([l], balancerURL(l.LoadBalancerArn)), put(l.balancer, l)]}
      tabs={(l) => ({
        ...(isHTTP(l.Protocol) && { Rules: <Rules balancer={l.balancer} listener={l.ListenerArn} /> }),
        ...(isSecure(l.Protocol) && { Certificates: <AdditionalCertificates listener={l} /> }),
        Tags: <ELBTags arn={l.ListenerArn} />,
      })}
    />
  );
}
