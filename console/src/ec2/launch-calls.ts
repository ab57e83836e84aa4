import {
  AuthorizeSecurityGroupIngressCommand,
  CreateSecurityGroupCommand,
  type LaunchTemplateVersion,
  RunInstancesCommand,
  type RunInstancesRequest,
  type SecurityGroup,
} from '@aws-sdk/client-ec2';
import { commandLine } from '../aws/cli';
import { ec2 } from '../aws/ec2';
import { admitsSSH, inOrder, withId } from './calls';
import { changePrimary, type Data, instanceName, primaryOf, userDataOf } from './launch-fields';

/** The name of the group by which the wizard admits SSH. Each VPC has one at most. */
export const sshGroupName = 'launch-wizard-ssh';

export interface Plan {
  /** All settings, including those of the template. */
  data: Data;
  count: number;
  template: LaunchTemplateVersion | undefined;
  /** Admits SSH by the wizard's group, which may not exist yet. */
  ssh: { vpc: string; group: SecurityGroup | undefined; from: string } | undefined;
}

/** Returns the names of what a launch can replace in its template, but not leave out. */
const partsOf = (data: Data) =>
  [
    instanceName(data) && 'the name',
    data.KeyName && 'the key pair',
    data.IamInstanceProfile && 'the instance profile',
    data.UserData && 'the user data',
    primaryOf(data).SubnetId && 'the subnet',
    primaryOf(data).Groups?.length && 'the security groups',
    ...(data.BlockDeviceMappings ?? []).map((mapping) => `the volume ${mapping.DeviceName}`),
  ].filter(Boolean);

/** Returns the parameters of RunInstances that make `data` of a template's data. */
function overrides(data: Data, base: Data) {
  const lost = partsOf(base).find((part) => !partsOf(data).includes(part));
  if (lost) throw new Error(`A launch cannot leave out ${lost} of its template. Create a new version of the template.`);
  // The server refuses a request with groups or a subnet both in an interface and outside. So follow the template.
  const primary = primaryOf(data);
  const outside = !base.NetworkInterfaces && primary.AssociatePublicIpAddress === undefined;
  const network = outside
    ? { SubnetId: primary.SubnetId, SecurityGroupIds: primary.Groups, NetworkInterfaces: undefined }
    : { SecurityGroupIds: undefined, NetworkInterfaces: data.NetworkInterfaces ?? [primary] };
  const differs = ([name, value]: [string, unknown]) =>
    JSON.stringify(value) !== JSON.stringify(base[name as keyof Data]);
  return Object.fromEntries(Object.entries({ ...data, ...network }).filter(differs)) as Partial<RunInstancesRequest>;
}

function run({ data, count, template }: Plan) {
  const LaunchTemplate = template && {
    LaunchTemplateId: template.LaunchTemplateId,
    Version: `${template.VersionNumber}`,
  };
  const input = { LaunchTemplate, ...overrides(data, (template?.LaunchTemplateData ?? {}) as Data) };
  // The CLI has one option for both counts, and encodes the user data itself.
  const cli = commandLine('ec2', 'RunInstances', { ...input, UserData: input.UserData && userDataOf(data) });
  return ec2(RunInstancesCommand, { ...input, MinCount: count, MaxCount: count }).shownAs(`${cli} --count ${count}`);
}

/** Returns the calls of a launch, or throws a sentence about what is missing. */
export function launchCall(plan: Plan) {
  const { data, count, ssh } = plan;
  if (!data.ImageId) throw new Error('Choose an image.');
  if (!data.InstanceType) throw new Error('Choose an instance type.');
  if (!Number.isInteger(count) || count < 1) throw new Error('The number of instances must be 1 or more.');
  if (!ssh) return run(plan);

  function runIn(GroupId: string) {
    const Groups = [...new Set([...(primaryOf(data).Groups ?? []), GroupId])];
    const launch = run({ ...plan, data: { ...data, ...changePrimary(data, { Groups }) } });
    if (ssh?.group && admitsSSH(ssh.group)) return launch;
    const IpPermissions = [{ IpProtocol: 'tcp', FromPort: 22, ToPort: 22, IpRanges: [{ CidrIp: ssh?.from }] }];
    return inOrder([ec2(AuthorizeSecurityGroupIngressCommand, { GroupId, IpPermissions })], launch);
  }
  if (ssh.group?.GroupId) return runIn(ssh.group.GroupId);
  const create = ec2(CreateSecurityGroupCommand, {
    GroupName: sshGroupName,
    Description: 'Admits SSH',
    VpcId: ssh.vpc,
  });
  return withId(
    'group',
    create.map((out) => out.GroupId ?? ''),
    'GroupId',
    runIn,
  );
}
