import { AddTagsCommand, DescribeTagsCommand, RemoveTagsCommand } from '@aws-sdk/client-elastic-load-balancing-v2';
import { elbv2 } from '../aws/elbv2';
import { unlessEmpty } from '../ec2/kind';
import { Columns, numbers } from '../parts/field-groups';
import { type Binding, type Form, MultiselectField, SelectField, TextField } from '../parts/fields';
import { TagsPanel, tagCalls, toTags } from '../parts/tags';
import { groups, instances, subnets, vpcs } from '../vpc/kinds';

/** The polling interval for state and health, in milliseconds. */
export const healthPeriod = 3000;

export const isHTTP = (protocol = '') => protocol.startsWith('HTTP');

export const isSecure = (protocol = '') => ['HTTPS', 'TLS', 'SSL'].includes(protocol);

export const port = numbers({ Port: 'Port' });

export const newBalancer = {
  name: '',
  Scheme: 'internet-facing' as 'internet-facing' | 'internal',
  vpc: '',
  Subnets: [] as string[],
  SecurityGroups: [] as string[],
};

type NewBalancer = typeof newBalancer;

export function readBalancer({ name, Scheme, Subnets, SecurityGroups }: NewBalancer) {
  if (!name || Subnets.length === 0) throw new Error('Enter a name, and choose a VPC and its subnets.');
  return { Scheme, Subnets, SecurityGroups: unlessEmpty(SecurityGroups) };
}

export const SubnetsField = ({ vpc = '', ...binding }: Binding<string[]> & { vpc: string | undefined }) => (
  <MultiselectField
    label="Subnets"
    description="One subnet in each zone that has targets."
    choices={subnets.choices({ 'vpc-id': vpc })}
    {...binding}
  />
);

export const SecurityGroupsField = ({ vpc = '', ...binding }: Binding<string[]> & { vpc: string | undefined }) => (
  <MultiselectField
    label="Security groups"
    description="The security groups must allow inbound traffic to the listener ports."
    choices={groups.choices({ 'vpc-id': vpc })}
    {...binding}
  />
);

export const InstancesField = ({ vpc = '', ...binding }: Binding<string[]> & { vpc: string | undefined }) => (
  <MultiselectField
    label="Instances"
    choices={instances.choices({ 'vpc-id': vpc, 'instance-state-name': ['pending', 'running'] })}
    {...binding}
  />
);

/** The fields of a new load balancer of any type. */
export const BalancerFields = ({ form: { values, bind, set } }: { form: Form<NewBalancer> }) => (
  <>
    <Columns>
      <TextField label="Name" {...bind('name')} />
      <SelectField label="Scheme" choices={['internet-facing', 'internal']} {...bind('Scheme')} />
      <SelectField
        label="VPC"
        preselect
        choices={vpcs.choices()}
        value={values.vpc}
        onChange={(vpc) => set({ vpc, Subnets: [], SecurityGroups: [] })}
      />
    </Columns>
    {values.vpc && <SubnetsField vpc={values.vpc} {...bind('Subnets')} />}
    {values.vpc && <SecurityGroupsField vpc={values.vpc} {...bind('SecurityGroups')} />}
  </>
);

/** Shows and edits the tags of an ELBv2 resource. */
export function ELBTags({ arn = '' }: { arn: string | undefined }) {
  const ResourceArns = [arn];
  return (
    <TagsPanel
      needs={['elasticloadbalancing:AddTags', 'elasticloadbalancing:RemoveTags']}
      tags={elbv2(DescribeTagsCommand, { ResourceArns }).map((out) => toTags(out.TagDescriptions?.[0]?.Tags))}
      save={tagCalls(
        (Tags) => elbv2(AddTagsCommand, { ResourceArns, Tags }),
        (TagKeys) => elbv2(RemoveTagsCommand, { ResourceArns, TagKeys }),
      )}
    />
  );
}
