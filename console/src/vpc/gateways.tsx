import {
  AttachInternetGatewayCommand,
  CreateInternetGatewayCommand,
  DeleteInternetGatewayCommand,
  DetachInternetGatewayCommand,
  type InternetGateway,
} from '@aws-sdk/client-ec2';
import { useParams } from 'wouter';
import { ec2 } from '../aws/ec2';
import { only, required } from '../ec2/kind';
import { EC2Tags, named } from '../ec2/tags';
import { action } from '../parts/action';
import { SelectField, TextField } from '../parts/fields';
import { State } from '../parts/format';
import { DetailPage } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { gateways, vpcs } from './kinds';

const vpcOf = (gateway: InternetGateway | undefined) => gateway?.Attachments?.[0]?.VpcId;

export const createGateway = (vpc?: string) =>
  action({
    label: 'Create internet gateway',
    needs: 'ec2:CreateInternetGateway',
    primary: !vpc,
    initial: { name: '' },
    fields: (form) => <TextField label="Name" {...form.bind('name')} />,
    calls: ({ name }) => ec2(CreateInternetGatewayCommand, { TagSpecifications: named('internet-gateway', name) }),
    done: 'The internet gateway is created. Attach it to a VPC next.',
    next: vpc ? undefined : (out) => gateways.url(out.InternetGateway?.InternetGatewayId),
  });

/** Attaches a gateway to a VPC. The dialog asks for whichever is not given. */
export const attachGateway = ({ vpc = '', gateway = '' }) =>
  action({
    label: vpc ? 'Attach internet gateway' : 'Attach to VPC',
    needs: 'ec2:AttachInternetGateway',
    disabled: !vpc && !gateway,
    initial: { vpc, gateway },
    fields: (form) =>
      vpc ? (
        <SelectField
          label="Internet gateway"
          choices={gateways.all().map((all) => all.filter((g) => !vpcOf(g)).map(gateways.choice))}
          {...form.bind('gateway')}
        />
      ) : (
        <SelectField label="VPC" choices={vpcs.choices()} {...form.bind('vpc')} />
      ),
    calls: (values) =>
      ec2(AttachInternetGatewayCommand, {
        InternetGatewayId: required(values.gateway, 'Choose an internet gateway that is not attached.'),
        VpcId: required(values.vpc, 'Choose a VPC.'),
      }),
    done: 'The gateway is attached. A subnet becomes public when its route table has a route to the gateway.',
  });

function actionsOf(rows: InternetGateway[]) {
  const gateway = only(rows);
  const [InternetGatewayId, VpcId] = [gateway?.InternetGatewayId, vpcOf(gateway)];
  return [
    attachGateway({ gateway: VpcId ? '' : InternetGatewayId }),
    action({
      label: 'Detach',
      needs: 'ec2:DetachInternetGateway',
      disabled: !VpcId,
      fields: () => `The subnets of ${VpcId} lose their route to the internet.`,
      calls: () => ec2(DetachInternetGatewayCommand, { InternetGatewayId, VpcId }),
      done: 'The gateway is detached.',
    }),
    gateways.deletion(
      'ec2:DeleteInternetGateway',
      rows,
      (id) => ec2(DeleteInternetGatewayCommand, { InternetGatewayId: id }),
      'A gateway can be deleted when it is detached.',
    ),
  ];
}

const state = (gateway: InternetGateway) => <State value={vpcOf(gateway) ? 'attached' : 'detached'} />;

export function Gateways() {
  return (
    <ResourceTable
      page
      title="Internet gateways"
      description="An internet gateway connects the public subnets of a VPC to the internet."
      rows={gateways.all()}
      id={gateways.id}
      href={gateways.href}
      name={gateways.name}
      columns={{ State: state, VPC: (gateway) => vpcs.link(vpcOf(gateway)) }}
      actions={(rows) => [...actionsOf(rows), createGateway()]}
    />
  );
}

export function GatewayPage() {
  const { id } = useParams<{ id: string }>();
  return (
    <DetailPage
      title={id}
      call={gateways.one(id)}
      properties={(gateway) => ({
        Name: gateways.name(gateway),
        State: state(gateway),
        VPC: vpcs.link(vpcOf(gateway)),
      })}
      actions={(gateway) => actionsOf([gateway])}
      tabs={(gateway) => ({ Tags: <EC2Tags id={id} tags={gateway.Tags} /> })}
    />
  );
}
