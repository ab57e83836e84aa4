import {
  type _InstanceType,
  CancelSpotInstanceRequestsCommand,
  DescribeKeyPairsCommand,
  RequestSpotInstancesCommand,
  type SpotInstanceRequest,
  type SpotInstanceType,
  TerminateInstancesCommand,
} from '@aws-sdk/client-ec2';
import { useParams } from 'wouter';
import { ec2 } from '../aws/ec2';
import { images as imageKind } from '../ebs/kinds';
import { action } from '../parts/action';
import { type Form, SelectField, TextField } from '../parts/fields';
import { State, time } from '../parts/format';
import { useCall } from '../parts/load';
import { DetailPage } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { instances, subnets } from '../vpc/kinds';
import { imageOf } from './calls';
import { GroupsField, TypeField } from './choices';
import { spotRequests } from './fleet-kinds';
import { ending, fleetPeriod, ordinaryCapacity } from './fleet-parts';
import { integer, required, unlessEmpty } from './kind';
import { images } from './launch-fields';
import { EC2Tags, named } from './tags';

const requestTypes = [
  { value: 'one-time', description: 'Closes when its instance terminates' },
  { value: 'persistent', description: 'Replaces a terminated instance' },
];

const imageChoices = images.map((all) =>
  all.map((image) => ({ value: image.ImageId ?? '', label: image.Name, description: image.ImageId })),
);

const keyNames = ec2(DescribeKeyPairsCommand, {}).map((out) => out.KeyPairs?.map((key) => key.KeyName ?? '') ?? []);

const initial = {
  name: '',
  image: '',
  instanceType: 't3.micro',
  subnet: '',
  groups: [] as string[],
  key: '',
  count: '1',
  type: 'one-time' as SpotInstanceType,
};

function RequestFields({ values, set, bind }: Form<typeof initial>) {
  const architecture = useCall(imageOf(values.image)).data?.Architecture;
  const vpc = useCall(values.subnet ? subnets.one(values.subnet) : undefined).data?.VpcId;
  return (
    <>
      <TextField label="Name" {...bind('name')} />
      <SelectField label="Image" choices={imageChoices} {...bind('image')} />
      <TypeField architecture={architecture} {...bind('instanceType')} />
      <SelectField label="Key pair" choices={keyNames} {...bind('key')} />
      <SelectField
        label="Subnet"
        description="By default, the instances are in the default VPC and its default group."
        choices={subnets.choices()}
        value={values.subnet}
        onChange={(subnet) => set({ subnet, groups: [] })}
      />
      {vpc && <GroupsField vpc={vpc} {...bind('groups')} />}
      <SelectField label="Request type" choices={requestTypes} {...bind('type')} />
      <TextField label="Number of instances" description="Each instance has a request of its own." {...bind('count')} />
    </>
  );
}

const requestInstances = action({
  label: 'Request Spot Instances',
  needs: 'ec2:RequestSpotInstances',
  primary: true,
  initial,
  fields: (form) => <RequestFields {...form} />,
  calls: (values) =>
    ec2(RequestSpotInstancesCommand, {
      Type: values.type,
      InstanceCount: integer(values.count, 'The number of instances'),
      LaunchSpecification: {
        ImageId: required(values.image, 'Choose an image.'),
        InstanceType: values.instanceType as _InstanceType,
        KeyName: values.key || undefined,
        SubnetId: values.subnet || undefined,
        SecurityGroupIds: unlessEmpty(values.groups),
      },
      TagSpecifications: named('spot-instances-request', values.name),
    }),
  done: 'The Spot Instances are requested.',
});

function cancelRequests(selected: SpotInstanceRequest[]) {
  const rows = selected.filter((request) => /^(open|active|disabled)$/.test(request.State ?? ''));
  // An open request may name an instance that was terminated long ago.
  const InstanceIds = rows.filter((request) => request.State !== 'open').flatMap((request) => request.InstanceId ?? []);
  return ending('Cancel request', 'ec2:CancelSpotInstanceRequests', spotRequests.names(rows), (terminate) => [
    ec2(CancelSpotInstanceRequestsCommand, { SpotInstanceRequestIds: rows.map(spotRequests.id) }),
    ...(terminate && InstanceIds.length > 0 ? [ec2(TerminateInstancesCommand, { InstanceIds })] : []),
  ]);
}

export function SpotRequests() {
  return (
    <ResourceTable
      page
      title="Spot requests"
      description={ordinaryCapacity}
      rows={spotRequests.pages()}
      filter={spotRequests.hint}
      refresh={fleetPeriod}
      id={spotRequests.id}
      href={spotRequests.href}
      name={spotRequests.name}
      columns={{
        State: (request) => <State value={request.State} reason={request.Fault?.Message} />,
        Status: (request) => request.Status?.Code,
        Type: (request) => request.Type,
        Instance: (request) => instances.link(request.InstanceId),
      }}
      actions={(rows) => [cancelRequests(rows), requestInstances]}
    />
  );
}

export function SpotRequestPage() {
  const { id } = useParams<{ id: string }>();
  return (
    <DetailPage
      title={id}
      call={spotRequests.one(id)}
      refresh={fleetPeriod}
      properties={(request) => ({
        Name: spotRequests.name(request),
        State: <State value={request.State} />,
        Status: request.Fault?.Message ?? request.Status?.Message,
        Type: request.Type,
        Instance: instances.link(request.InstanceId),
        'Instance type': request.LaunchSpecification?.InstanceType,
        Image: imageKind.link(request.LaunchSpecification?.ImageId),
        Created: time(request.CreateTime),
        'Valid until': time(request.ValidUntil),
      })}
      actions={(request) => [cancelRequests([request])]}
      tabs={(request) => ({ Tags: <EC2Tags id={id} tags={request.Tags} /> })}
    />
  );
}
