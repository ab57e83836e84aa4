import {
  CreateEgressOnlyInternetGatewayCommand,
  DeleteEgressOnlyInternetGatewayCommand,
  type EgressOnlyInternetGateway,
} from '@aws-sdk/client-ec2';
import { useParams } from 'wouter';
import { ec2 } from '../aws/ec2';
import { required } from '../ec2/kind';
import { EC2Tags, named } from '../ec2/tags';
import { action } from '../parts/action';
import { SelectField, TextField } from '../parts/fields';
import { DetailPage } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { egressGateways, vpcs } from './kinds';

export const createEgressGateway = (vpc = '') =>
  action({
    label: 'Create egress-only gateway',
    needs: 'ec2:CreateEgressOnlyInternetGateway',
    primary: !vpc,
    initial: { name: '', vpc },
    fields: (form) => (
      <>
        <TextField label="Name" {...form.bind('name')} />
        {!vpc && <SelectField label="VPC" preselect choices={vpcs.choices()} {...form.bind('vpc')} />}
      </>
    ),
    calls: (values) =>
      ec2(CreateEgressOnlyInternetGatewayCommand, {
        VpcId: required(values.vpc, 'Choose a VPC.'),
        TagSpecifications: named('egress-only-internet-gateway', values.name),
      }),
    done: 'The egress-only gateway is created. Add a route from ::/0 to the gateway next.',
    next: vpc ? undefined : (out) => egressGateways.href(out.EgressOnlyInternetGateway ?? {}),
  });

const deleteGateways = (rows: EgressOnlyInternetGateway[]) =>
  egressGateways.deletion(
    'ec2:DeleteEgressOnlyInternetGateway',
    rows,
    (id) => ec2(DeleteEgressOnlyInternetGatewayCommand, { EgressOnlyInternetGatewayId: id }),
    'Routes to the gateway become blackholes.',
  );

const vpcOf = (gateway: EgressOnlyInternetGateway) => vpcs.link(gateway.Attachments?.[0]?.VpcId);

export function EgressGateways() {
  return (
    <ResourceTable
      page
      title="Egress-only gateways"
      description="An egress-only internet gateway allows only outbound IPv6 connections from a VPC."
      rows={egressGateways.all()}
      id={egressGateways.id}
      href={egressGateways.href}
      name={egressGateways.name}
      columns={{ VPC: vpcOf }}
      actions={(rows) => [deleteGateways(rows), createEgressGateway()]}
    />
  );
}

export function EgressGatewayPage() {
  const { id } = useParams<{ id: string }>();
  return (
    <DetailPage
      title={id}
      call={egressGateways.one(id)}
      properties={(gateway) => ({ Name: egressGateways.name(gateway), VPC: vpcOf(gateway) })}
      actions={(gateway) => [deleteGateways([gateway])]}
      tabs={(gateway) => ({ Tags: <EC2Tags id={id} tags={gateway.Tags} /> })}
    />
  );
}
