import type { Image, Instance } from '@aws-sdk/client-ec2';
import Alert from '@cloudscape-design/components/alert';
import Link from '@cloudscape-design/components/link';
import { quote } from '../aws/cli';
import { Code } from '../parts/format';
import { Loading, useCall } from '../parts/load';
import { Panel, Stack } from '../parts/page';
import { admitsSSH, imageOf, isSimulated, isTiny, securityGroups, where } from './calls';
import { groupIds } from './instance-actions';

export const simulated =
  'The instance is simulated, and has no guest to connect to. Real guests need a server that runs as root with ' +
  '--hypervisor libvirt.';

function userOf(image: Image | undefined) {
  if (/debian/i.test(image?.Name ?? '')) return 'admin';
  return /ubuntu/i.test(image?.Name ?? '') ? 'ubuntu' : 'ec2-user';
}

/** Shows the ways to log in to an instance, and what stands in the way of each. */
export function Connect({ instance: i }: { instance: Instance }) {
  const { data: image, loading } = useCall(imageOf(i.ImageId));
  const { data: groups } = useCall(i.PublicIpAddress ? securityGroups(where('group-id', ...groupIds(i))) : undefined);
  if (loading) return <Loading />;
  const [user, key] = [userOf(image), i.KeyName ? ` -i ${quote(`./${i.KeyName}.pem`)}` : ''];
  const obstacles = [
    !i.PublicIpAddress && 'The instance has no public address.',
    groups && !groups.some(admitsSSH) && 'No security group of the instance allows TCP port 22 from an address range.',
    !i.KeyName && 'The instance was launched without a key pair, so the guest needs a key from elsewhere.',
  ].filter(Boolean);
  return (
    <Stack>
      {i.State?.Name !== 'running' && <Alert>The instance is {i.State?.Name}. It must run before you connect.</Alert>}
      {isSimulated(image) && <Alert>{simulated}</Alert>}
      <Panel
        title="SSH through the endpoint"
        description="This works wherever the AWS CLI works with this server, and needs no public address or open port."
      >
        <Stack>
          <Code name="aureole ssh" text={`aureole ssh ${user}@${i.InstanceId}${isTiny(image) ? '' : key}`} />
          {isTiny(image)
            ? 'The command makes a key that the guest accepts for one minute.'
            : `Most images need the private key of a key pair. If the image has no user ${user}, name its user.`}
        </Stack>
      </Panel>
      <Panel
        title="SSH to the public address"
        description="The address works from the host of the instance, and from networks that route it to that host."
      >
        <Stack>
          {i.PublicIpAddress && <Code name="ssh" text={`ssh${key} ${user}@${i.PublicIpAddress}`} />}
          {obstacles.length > 0 && <Alert type="warning">{obstacles.join(' ')}</Alert>}
        </Stack>
      </Panel>
      <Panel
        title="Serial console"
        description="This works even if the guest has no network or does not finish its boot."
      >
        <Stack>
          <Code name="aureole console" text={`aureole console ${i.InstanceId}`} />
          <Link href={`/ec2/instances/${i.InstanceId}?tab=serial-console`}>Open the serial console in the browser</Link>
        </Stack>
      </Panel>
    </Stack>
  );
}
