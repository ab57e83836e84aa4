import {
  CreateVpcEndpointCommand,
  DeleteVpcEndpointsCommand,
  DescribeVpcEndpointServicesCommand,
  ModifyVpcEndpointCommand,
  type VpcEndpoint,
} from '@aws-sdk/client-ec2';
import { useParams } from 'wouter';
import { ec2 } from '../aws/ec2';
import { required, throwFirst, unlessEmpty } from '../ec2/kind';
import { EC2Tags, named } from '../ec2/tags';
import { action } from '../parts/action';
import { type Binding, MultiselectField, SelectField, TextField } from '../parts/fields';
import { State, time } from '../parts/format';
import { DetailPage, Panel } from '../parts/page';
import { PolicyDocument, PolicyField, policyText } from '../parts/policy';
import { ResourceTable } from '../parts/table';
import { settings } from '../settings';
import { endpoints, groups, routeTables, subnets, vpcs } from './kinds';

const TablesField = ({ vpc, ...binding }: Binding<string[]> & { vpc: string }) => (
  <MultiselectField
    label="Route tables"
    description="The subnets of these tables reach S3 through the endpoint."
    choices={routeTables.all({ 'vpc-id': vpc }).map((all) => all.map(routeTables.choice))}
    {...binding}
  />
);

export const createEndpoint = (vpc = '') =>
  action({
    label: 'Create endpoint',
    needs: 'ec2:CreateVpcEndpoint',
    primary: !vpc,
    initial: { name: '', vpc, tables: [] as string[] },
    fields: ({ values, set, bind }) => (
      <>
        <TextField label="Name" {...bind('name')} />
        {!vpc && (
          <SelectField
            label="VPC"
            preselect
            choices={vpcs.choices()}
            value={values.vpc}
            onChange={(id) => set({ vpc: id, tables: [] })}
          />
        )}
        {values.vpc && <TablesField vpc={values.vpc} {...bind('tables')} />}
      </>
    ),
    calls: (values) =>
      ec2(CreateVpcEndpointCommand, {
        VpcId: required(values.vpc, 'Choose a VPC.'),
        ServiceName: `com.amazonaws.${settings.region}.s3`,
        RouteTableIds: unlessEmpty(values.tables),
        TagSpecifications: named('vpc-endpoint', values.name),
      }),
    done: 'The endpoint is created. Its policy lets all requests pass.',
    next: vpc ? undefined : (out) => endpoints.url(out.VpcEndpoint?.VpcEndpointId),
  });

const services = ec2(DescribeVpcEndpointServicesCommand, {
  Filters: [{ Name: 'service-type', Values: ['Interface'] }],
}).map((out) => (out.ServiceNames ?? []).sort());

const createInterfaceEndpoint = action({
  label: 'Create interface endpoint',
  needs: 'ec2:CreateVpcEndpoint',
  initial: { name: '', service: '', vpc: '', subnets: [] as string[], groups: [] as string[] },
  fields: ({ values, set, bind }) => (
    <>
      <TextField label="Name" {...bind('name')} />
      <SelectField label="Service" choices={services} {...bind('service')} />
      <SelectField
        label="VPC"
        preselect
        choices={vpcs.choices()}
        value={values.vpc}
        onChange={(vpc) => set({ vpc, subnets: [], groups: [] })}
      />
      {values.vpc && (
        <>
          <MultiselectField
            label="Subnets"
            choices={subnets.all({ 'vpc-id': values.vpc }).map((all) => all.map(subnets.choice))}
            {...bind('subnets')}
          />
          <MultiselectField
            label="Security groups"
            description="They must allow inbound traffic from the instances on port 443."
            choices={groups.all({ 'vpc-id': values.vpc }).map((all) => all.map(groups.choice))}
            {...bind('groups')}
          />
        </>
      )}
    </>
  ),
  calls: (values) =>
    ec2(CreateVpcEndpointCommand, {
      VpcEndpointType: 'Interface',
      ServiceName: required(values.service, 'Choose a service.'),
      VpcId: required(values.vpc, 'Choose a VPC.'),
      SubnetIds: unlessEmpty(values.subnets),
      SecurityGroupIds: unlessEmpty(values.groups),
      TagSpecifications: named('vpc-endpoint', values.name),
    }),
  done: 'The endpoint is created. Its policy lets all requests pass.',
  next: (out) => endpoints.url(out.VpcEndpoint?.VpcEndpointId),
});

const editTables = ({ VpcEndpointId, VpcEndpointType, VpcId = '', RouteTableIds: old = [] }: VpcEndpoint) =>
  action({
    label: 'Edit route tables',
    needs: 'ec2:ModifyVpcEndpoint',
    disabled: VpcEndpointType !== 'Gateway',
    initial: { tables: old },
    fields: (form) => <TablesField vpc={VpcId} {...form.bind('tables')} />,
    calls: ({ tables }) => {
      const AddRouteTableIds = unlessEmpty(tables.filter((id) => !old.includes(id)));
      const RemoveRouteTableIds = unlessEmpty(old.filter((id) => !tables.includes(id)));
      if (!AddRouteTableIds && !RemoveRouteTableIds) throw new Error('Nothing has changed yet.');
      return ec2(ModifyVpcEndpointCommand, { VpcEndpointId, AddRouteTableIds, RemoveRouteTableIds });
    },
    done: 'The route tables are saved.',
  });

function Policy({ endpoint: { VpcEndpointId, PolicyDocument: document = '' } }: { endpoint: VpcEndpoint }) {
  const reset = action({
    label: 'Reset policy',
    needs: 'ec2:ModifyVpcEndpoint',
    destroys: [`the policy of ${VpcEndpointId}`],
    fields: () => 'The endpoint will let all requests pass.',
    calls: () => ec2(ModifyVpcEndpointCommand, { VpcEndpointId, ResetPolicy: true }),
    done: 'The policy is reset.',
  });
  const edit = action({
    label: 'Edit policy',
    needs: 'ec2:ModifyVpcEndpoint',
    wide: true,
    initial: { text: policyText(document) },
    fields: (form) => <PolicyField label="Policy document" kind="resource" {...form.bind('text')} />,
    calls: ({ text }) =>
      ec2(ModifyVpcEndpointCommand, { VpcEndpointId, PolicyDocument: required(text, 'Enter a policy.') }),
    done: 'The policy is saved.',
  });
  return (
    <Panel
      title="Policy"
      description="The policy limits the requests through the endpoint, and grants nothing by itself."
      actions={[reset, edit]}
    >
      <PolicyDocument document={document} />
    </Panel>
  );
}

const deleteEndpoints = (rows: VpcEndpoint[]) =>
  endpoints.deletion(
    'ec2:DeleteVpcEndpoints',
    rows,
    (id) => ec2(DeleteVpcEndpointsCommand, { VpcEndpointIds: [id] }).map((out) => throwFirst(out.Unsuccessful)),
    'The routes to the endpoint are deleted too.',
  );

export function Endpoints() {
  return (
    <ResourceTable
      page
      title="Endpoints"
      description="An endpoint lets private subnets reach one service."
      rows={endpoints.all()}
      id={endpoints.id}
      href={endpoints.href}
      name={endpoints.name}
      columns={{
        State: (endpoint) => <State value={endpoint.State} />,
        Service: (endpoint) => endpoint.ServiceName,
        'Route tables': (endpoint) => endpoint.RouteTableIds?.length ?? 0,
        VPC: (endpoint) => vpcs.link(endpoint.VpcId),
      }}
      actions={(rows) => [deleteEndpoints(rows), createInterfaceEndpoint, createEndpoint()]}
    />
  );
}

export function EndpointPage() {
  const { id } = useParams<{ id: string }>();
  return (
    <DetailPage
      title={id}
      call={endpoints.one(id)}
      properties={(endpoint) => ({
        Name: endpoints.name(endpoint),
        State: <State value={endpoint.State} />,
        Service: endpoint.ServiceName,
        VPC: vpcs.link(endpoint.VpcId),
        'Route tables': routeTables.link(...(endpoint.RouteTableIds ?? [])),
        Type: endpoint.VpcEndpointType,
        Subnets: subnets.link(...(endpoint.SubnetIds ?? [])),
        'Security groups': groups.link(...(endpoint.Groups ?? []).map((group) => group.GroupId)),
        Created: time(endpoint.CreationTimestamp),
      })}
      actions={(endpoint) => [editTables(endpoint), deleteEndpoints([endpoint])]}
      tabs={(endpoint) => ({ Policy: <Policy endpoint={endpoint} />, Tags: <EC2Tags id={id} tags={endpoint.Tags} /> })}
    />
  );
}
