import {
  CreateDefaultVpcCommand,
  CreateVpcCommand,
  DeleteVpcCommand,
  DescribeVpcAttributeCommand,
  ModifyVpcAttributeCommand,
  type Vpc,
} from '@aws-sdk/client-ec2';
import { useParams } from 'wouter';
import { ec2 } from '../aws/ec2';
import { required } from '../ec2/kind';
import { EC2Tags, named } from '../ec2/tags';
import { action } from '../parts/action';
import { Failure, notFound } from '../parts/failure';
import { CheckField, TextField } from '../parts/fields';
import { State, yesNo } from '../parts/format';
import { Load, Loading, useCall } from '../parts/load';
import { Page, PageTabs, Panel, Properties, Stack } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { associationsOf, VpcBlocks } from './blocks';
import { freeBlock } from './cidr';
import { changeDhcpSet } from './dhcp-options';
import { createEgressGateway } from './egress-gateways';
import { createEndpoint } from './endpoints';
import { FlowLogTable } from './flow-logs';
import { attachGateway, createGateway } from './gateways';
import { GroupTable } from './groups';
import { linkTo, subnets, vpcs } from './kinds';
import { VpcMap } from './map';
import { createNatGateway } from './nat-gateways';
import { analyzePath } from './paths';
import { createPeering } from './peerings';
import { createRouteTable } from './route-tables';
import { createSubnet, SubnetTable } from './subnets';

const blocksOf = (vpc: Vpc) =>
  associationsOf(vpc)
    .map((a) => a.block)
    .join(', ');

const createVpc = action({
  label: 'Create VPC',
  needs: 'ec2:CreateVpc',
  primary: true,
  initial: { name: '', block: '10.0.0.0/16', ipv6: false },
  fields: (form) => (
    <>
      <TextField label="Name" {...form.bind('name')} />
      <TextField label="IPv4 CIDR block" description="From /16 to /28." {...form.bind('block')} />
      <CheckField
        label="IPv6"
        description="The VPC also gets a /56 block from the operator's pool."
        {...form.bind('ipv6')}
      />
    </>
  ),
  calls: ({ name, block, ipv6 }) =>
    ec2(CreateVpcCommand, {
      CidrBlock: required(block, 'Enter a CIDR block.'),
      AmazonProvidedIpv6CidrBlock: ipv6 || undefined,
      TagSpecifications: named('vpc', name),
    }),
  done: 'The VPC is created. Give it subnets, and an internet gateway if it is to be reached from outside.',
  next: (out) => vpcs.url(out.Vpc?.VpcId),
});

const createDefaultVpc = action({
  label: 'Create default VPC',
  needs: 'ec2:CreateDefaultVpc',
  fields: () => 'The default VPC has a public subnet in each zone. A launch that names no subnet uses this VPC.',
  calls: () => ec2(CreateDefaultVpcCommand, {}),
  done: 'The default VPC is created.',
  next: (out) => vpcs.url(out.Vpc?.VpcId),
});

const deleteVpcs = (rows: Vpc[]) =>
  vpcs.deletion(
    'ec2:DeleteVpc',
    rows,
    (VpcId) => ec2(DeleteVpcCommand, { VpcId }),
    'First delete the subnets and all other resources in the VPC, and detach its internet gateway.',
  );

export function Vpcs() {
  const lacksDefault = useCall(vpcs.all()).data?.every((vpc) => !vpc.IsDefault);
  return (
    <ResourceTable
      page
      title="VPCs"
      description="A virtual private cloud is an isolated network for instances. Open a VPC to see its map."
      rows={vpcs.all()}
      id={vpcs.id}
      href={vpcs.href}
      name={vpcs.name}
      columns={{
        State: (vpc) => <State value={vpc.State} />,
        'CIDR blocks': blocksOf,
        Default: (vpc) => yesNo(vpc.IsDefault),
      }}
      actions={(rows) => [deleteVpcs(rows), ...(lacksDefault ? [createDefaultVpc] : []), createVpc]}
    />
  );
}

function Dns({ VpcId }: { VpcId: string }) {
  const attribute = (Attribute: 'enableDnsSupport' | 'enableDnsHostnames') =>
    ec2(DescribeVpcAttributeCommand, { VpcId, Attribute });
  const call = attribute('enableDnsSupport').chain('hostnames', async (first, signal) => ({
    EnableDnsSupport: !!first.EnableDnsSupport?.Value,
    EnableDnsHostnames: !!(await attribute('enableDnsHostnames').run(signal)).EnableDnsHostnames?.Value,
  }));
  const old = useCall(call).data;
  const edit =
    old &&
    action({
      label: 'Edit DNS settings',
      needs: 'ec2:ModifyVpcAttribute',
      initial: old,
      fields: (form) => (
        <>
          <CheckField
            label="DNS resolution"
            description="Instances can use the resolver of the VPC."
            {...form.bind('EnableDnsSupport')}
          />
          <CheckField
            label="DNS hostnames"
            description="Instances with a public address get a public name."
            {...form.bind('EnableDnsHostnames')}
          />
        </>
      ),
      calls: (values) => {
        const changed = (['EnableDnsSupport', 'EnableDnsHostnames'] as const).filter((n) => values[n] !== old[n]);
        if (changed.length === 0) throw new Error('Nothing has changed yet.');
        return changed.map((name) => ec2(ModifyVpcAttributeCommand, { VpcId, [name]: { Value: values[name] } }));
      },
      done: 'The DNS settings are saved.',
    });
  return (
    <Panel title="DNS" actions={edit && [edit]}>
      <Load call={call}>
        {(dns) => (
          <Properties
            of={{ 'DNS resolution': yesNo(dns.EnableDnsSupport), 'DNS hostnames': yesNo(dns.EnableDnsHostnames) }}
          />
        )}
      </Load>
    </Panel>
  );
}

/** The page of a VPC begins with its map, so the details are a tab. */
export function VpcPage() {
  const { id } = useParams<{ id: string }>();
  const { data: vpc, error, loading, reload } = useCall(vpcs.one(id));
  const used = useCall(subnets.all({ 'vpc-id': id })).data?.map((subnet) => subnet.CidrBlock ?? '');
  if (!vpc) {
    return <Page title={id}>{loading ? <Loading /> : <Failure error={error ?? notFound(id)} retry={reload} />}</Page>;
  }
  const details = {
    ID: id,
    Name: vpcs.name(vpc),
    State: <State value={vpc.State} />,
    'CIDR blocks': blocksOf(vpc),
    Default: yesNo(vpc.IsDefault),
    'DHCP options': linkTo(vpc.DhcpOptionsId),
  };
  return (
    <Page
      title={vpcs.label(vpc)}
      description={[vpc.IsDefault && 'Default VPC', vpcs.name(vpc) && id, blocksOf(vpc)].filter(Boolean).join(' · ')}
      actions={[
        createRouteTable(id),
        createGateway(id),
        attachGateway({ vpc: id }),
        createNatGateway(id),
        createEgressGateway(id),
        createPeering(id),
        createEndpoint(id),
        changeDhcpSet(vpc),
        analyzePath(id),
        deleteVpcs([vpc]),
        createSubnet(id, used && freeBlock(vpc.CidrBlock ?? '', used)),
      ]}
    >
      <PageTabs
        tabs={{
          Map: <VpcMap id={id} />,
          Details: (
            <Stack>
              <Panel title="Details">
                <Properties of={details} />
              </Panel>
              <VpcBlocks vpc={vpc} />
              <Dns VpcId={id} />
            </Stack>
          ),
          Subnets: <SubnetTable vpc={id} />,
          'Security groups': <GroupTable vpc={id} />,
          'Flow logs': <FlowLogTable of={{ type: 'VPC', id }} />,
          Tags: <EC2Tags id={id} tags={vpc.Tags} />,
        }}
      />
    </Page>
  );
}
