import {
  AcceptVpcPeeringConnectionCommand,
  CreateVpcPeeringConnectionCommand,
  DeleteVpcPeeringConnectionCommand,
  ModifyVpcPeeringConnectionOptionsCommand,
  type VpcPeeringConnection as Peering,
  RejectVpcPeeringConnectionCommand,
  type VpcPeeringConnectionVpcInfo as Side,
} from '@aws-sdk/client-ec2';
import { useParams } from 'wouter';
import { ec2 } from '../aws/ec2';
import { only, required, throwFirst } from '../ec2/kind';
import { EC2Tags, named } from '../ec2/tags';
import { action } from '../parts/action';
import { CheckField, SelectField, TextField } from '../parts/fields';
import { State, time, yesNo } from '../parts/format';
import { DetailPage } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { getSession } from '../session';
import { peerings, vpcs } from './kinds';

const isOwn = (side: Side | undefined) => side?.OwnerId === getSession()?.account;

const resolves = (side: Side | undefined) => !!side?.PeeringOptions?.AllowDnsResolutionFromRemoteVpc;

export const createPeering = (vpc = '') =>
  action({
    label: 'Create peering connection',
    needs: 'ec2:CreateVpcPeeringConnection',
    primary: !vpc,
    initial: { name: '', vpc, account: '', peer: '' },
    fields: (form) => (
      <>
        <TextField label="Name" {...form.bind('name')} />
        {!vpc && <SelectField label="Requester VPC" preselect choices={vpcs.choices()} {...form.bind('vpc')} />}
        <TextField label="Accepter account" placeholder="This account" {...form.bind('account')} />
        {form.values.account ? (
          <TextField label="Accepter VPC" placeholder="vpc-0123456789abcdef0" {...form.bind('peer')} />
        ) : (
          <SelectField label="Accepter VPC" choices={vpcs.choices()} {...form.bind('peer')} />
        )}
        The CIDR blocks of the two VPCs must not overlap.
      </>
    ),
    calls: (values) =>
      ec2(CreateVpcPeeringConnectionCommand, {
        VpcId: required(values.vpc, 'Choose the requester VPC.'),
        PeerVpcId: required(values.peer, 'Choose the accepter VPC.'),
        PeerOwnerId: values.account.trim() || undefined,
        TagSpecifications: named('vpc-peering-connection', values.name),
      }).map(({ VpcPeeringConnection: peering = {} }) => {
        if (peering.Status?.Code === 'failed') throwFirst([{ Error: peering.Status }]);
        return peering;
      }),
    done: 'The peering connection is requested. The owner of the other VPC has to accept it.',
    next: peerings.href,
  });

function editDns(peering: Peering) {
  const own = (['Requester', 'Accepter'] as const).filter((side) => isOwn(peering[`${side}VpcInfo`]));
  return action({
    label: 'Edit DNS settings',
    needs: 'ec2:ModifyVpcPeeringConnectionOptions',
    disabled: peering.Status?.Code !== 'active',
    initial: { Requester: resolves(peering.RequesterVpcInfo), Accepter: resolves(peering.AccepterVpcInfo) },
    fields: (form) =>
      own.map((side) => (
        <CheckField
          key={side}
          label={`${side} DNS resolution`}
          description={`The other VPC resolves the public names of instances in ${peering[`${side}VpcInfo`]?.VpcId} to private addresses.`}
          {...form.bind(side)}
        />
      )),
    calls: (values) =>
      ec2(ModifyVpcPeeringConnectionOptionsCommand, {
        VpcPeeringConnectionId: peerings.id(peering),
        ...Object.fromEntries(
          own.map((side) => [`${side}PeeringConnectionOptions`, { AllowDnsResolutionFromRemoteVpc: values[side] }]),
        ),
      }),
    done: 'The DNS settings are saved.',
  });
}

function actionsOf(rows: Peering[]) {
  const peering = only(rows) ?? {};
  const { VpcPeeringConnectionId, RequesterVpcInfo: from, AccepterVpcInfo: to } = peering;
  const disabled = peering.Status?.Code !== 'pending-acceptance' || !isOwn(to);
  const fields = () =>
    `The account ${from?.OwnerId} asks to connect ${from?.VpcId} (${from?.CidrBlock}) with ${to?.VpcId}.`;
  return [
    action({
      label: 'Accept',
      needs: 'ec2:AcceptVpcPeeringConnection',
      disabled,
      fields,
      calls: () => ec2(AcceptVpcPeeringConnectionCommand, { VpcPeeringConnectionId }),
      done: 'The request is accepted. Add routes to the peering connection in both VPCs next.',
    }),
    action({
      label: 'Reject',
      needs: 'ec2:RejectVpcPeeringConnection',
      disabled,
      fields,
      calls: () => ec2(RejectVpcPeeringConnectionCommand, { VpcPeeringConnectionId }),
      done: 'The request is rejected.',
    }),
    editDns(peering),
    peerings.deletion(
      'ec2:DeleteVpcPeeringConnection',
      rows,
      (id) => ec2(DeleteVpcPeeringConnectionCommand, { VpcPeeringConnectionId: id }),
      'Routes to the peering connection become blackholes in both VPCs.',
    ),
  ];
}

const vpcOf = (side: Side | undefined) => (isOwn(side) ? vpcs.link(side?.VpcId) : `${side?.VpcId} of ${side?.OwnerId}`);

const blocksOf = ({ CidrBlockSet = [], Ipv6CidrBlockSet = [] }: Side = {}) =>
  [...CidrBlockSet.map((b) => b.CidrBlock), ...Ipv6CidrBlockSet.map((b) => b.Ipv6CidrBlock)].join(', ');

const sideProperties = (name: string, side: Side | undefined) => ({
  [`${name} VPC`]: vpcOf(side),
  [`${name} blocks`]: blocksOf(side),
  [`${name} DNS resolution`]: side?.PeeringOptions && yesNo(resolves(side)),
});

export function Peerings() {
  return (
    <ResourceTable
      page
      title="Peering connections"
      description="A peering connection joins two VPCs, even in different accounts."
      rows={peerings.pages()}
      filter={peerings.hint}
      id={peerings.id}
      href={peerings.href}
      name={peerings.name}
      columns={{
        Status: (peering) => <State value={peering.Status?.Code} />,
        Requester: (peering) => vpcOf(peering.RequesterVpcInfo),
        Accepter: (peering) => vpcOf(peering.AccepterVpcInfo),
      }}
      actions={(rows) => [...actionsOf(rows), createPeering()]}
    />
  );
}

export function PeeringPage() {
  const { id } = useParams<{ id: string }>();
  return (
    <DetailPage
      title={id}
      call={peerings.one(id)}
      properties={(peering) => ({
        Name: peerings.name(peering),
        Status: (
          <>
            <State value={peering.Status?.Code} />
            {peering.Status?.Code !== 'active' && <div>{peering.Status?.Message}</div>}
          </>
        ),
        'Expiration time': time(peering.ExpirationTime),
        ...sideProperties('Requester', peering.RequesterVpcInfo),
        ...sideProperties('Accepter', peering.AccepterVpcInfo),
      })}
      actions={(peering) => actionsOf([peering])}
      tabs={(peering) => ({ Tags: <EC2Tags id={id} tags={peering.Tags} /> })}
    />
  );
}
