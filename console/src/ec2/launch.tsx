import type { Image, LaunchTemplateVersion } from '@aws-sdk/client-ec2';
import Alert from '@cloudscape-design/components/alert';
import Box from '@cloudscape-design/components/box';
import Button from '@cloudscape-design/components/button';
import Grid from '@cloudscape-design/components/grid';
import Link from '@cloudscape-design/components/link';
import { type ReactNode, useState } from 'react';
import { admin } from '../aws/admin';
import { LaunchPrice } from '../costs/prices';
import { CommandLine, useOpen } from '../parts/action';
import { Failure, notFound } from '../parts/failure';
import { CheckField, SelectField, TextField, useForm } from '../parts/fields';
import { Code } from '../parts/format';
import { Load, useCall, useReloadAll } from '../parts/load';
import { useNotify } from '../parts/notices';
import { Page, Panel, Stack } from '../parts/page';
import { navigate, url, useParameter } from '../parts/url';
import { getSession } from '../session';
import {
  admitsSSH,
  containing,
  imageOf,
  isSimulated,
  isTiny,
  securityGroups,
  templates,
  templateVersion,
  where,
} from './calls';
import { commonTypes, fits, none } from './choices';
import { createKeyPair, keyPairs } from './key-pairs';
import { launchCall, sshGroupName } from './launch-calls';
import {
  AdvancedFields,
  type Data,
  findSubnet,
  ImageFields,
  images,
  instanceName,
  KeyField,
  NameField,
  NetworkFields,
  primaryOf,
  subnets,
  VolumesField,
  volumesOf,
} from './launch-fields';

/** Any account can publish an image under any name, so the default is the account's own or the operator's. */
function defaultImage(all: Image[] = []) {
  const trusted = all.filter((image) => image.ImageOwnerAlias || image.OwnerId === getSession()?.account);
  return trusted.find(isTiny) ?? trusted.find((image) => image.Public && !isSimulated(image)) ?? trusted[0];
}

/** Returns the settings of a launch: the user's changes, over the template, over the defaults. */
function useSettings(template: LaunchTemplateVersion | undefined) {
  const [wanted] = useParameter('image');
  const { values: changes, set } = useForm<Data>({});
  const [allImages, types, keys] = [useCall(images), useCall(commonTypes), useCall(keyPairs)];
  const chosen = { ...(template?.LaunchTemplateData as Data), ...changes };
  const ImageId = chosen.ImageId ?? (wanted || defaultImage(allImages.data)?.ImageId);
  const { data: image, loading } = useCall(imageOf(ImageId));
  const keyless = isTiny(image) || isSimulated(image);
  const fitting = types.data?.filter((type) => fits(type, image?.Architecture));
  const type = fitting?.find((t) => (t.MemoryInfo?.SizeInMiB ?? 0) >= (keyless ? 512 : 1024)) ?? fitting?.at(-1);
  // Of several key pairs, any may be a colleague's.
  const KeyName = !template && keys.data?.length === 1 ? keys.data[0]?.KeyName : undefined;
  const data: Data = { ImageId, InstanceType: type?.InstanceType, KeyName, ...chosen };
  return {
    fields: { data, set, image },
    needsKey: !template && !keyless && !KeyName && !('KeyName' in changes),
    loading: loading || allImages.loading || types.loading || keys.loading,
  };
}

/** Says what the operator has to do before instances can run. */
function Obstacles() {
  const all = useCall(images).data;
  // Only operators may read this. Other users get the same reason from a launch.
  const compute = useCall(admin<{ hosts: number; simulated: boolean }>('GET', '/compute')).data;
  return (
    <>
      {compute?.hosts === 0 && (
        <Alert
          type={compute.simulated ? 'info' : 'warning'}
          header={compute.simulated ? 'Instances are simulated' : 'No host runs instances'}
        >
          For real guests, start the server with a hypervisor. <code>aureole doctor</code> checks what a host needs.
          <Code name="command for a hypervisor" text="sudo aureole serve --hypervisor libvirt" />
        </Alert>
      )}
      {all?.length === 0 && (
        <Alert type="warning" header="There is no image to launch">
          The operator adds images on the server. The first command builds a small Linux that boots in seconds, and the
          second downloads Debian.
          <Code name="commands for an image" text={'aureole image tiny\naureole image pull debian-12'} />
        </Alert>
      )}
    </>
  );
}

const Section = ({ title, children }: { title: string; children: ReactNode }) => (
  <Panel title={title}>
    <Stack>{children}</Stack>
  </Panel>
);

function TemplateField({ template }: { template: LaunchTemplateVersion | undefined }) {
  const choices = (text: string) =>
    templates({ Filters: [where('launch-template-name', containing(text))], MaxResults: 50 }).map(({ items }) => [
      { value: none, label: 'No template' },
      ...items.map((t) => ({ value: t.LaunchTemplateId ?? '', label: t.LaunchTemplateName })),
    ]);
  return (
    <SelectField
      label="Launch template"
      description={template && `Version ${template.VersionNumber} fills this form. Your changes apply to this launch.`}
      choices={choices}
      value={template?.LaunchTemplateId ?? none}
      onChange={(id) => navigate(url('/ec2/launch', { template: id.trim() }), { replace: true })}
    />
  );
}

function attempt<T>(f: () => T): { value?: T; problem?: string } {
  try {
    return { value: f() };
  } catch (error) {
    return { problem: (error as Error).message };
  }
}

function Wizard({ template }: { template?: LaunchTemplateVersion }) {
  const { fields, needsKey, loading } = useSettings(template);
  const { data, image } = fields;
  const form = useForm({ count: '1', ssh: !template, from: '0.0.0.0/0' });
  const [state, setState] = useState<{ busy?: boolean; error?: Error }>({});
  const [open, notify, reloadAll] = [useOpen(), useNotify(), useReloadAll()];

  const allSubnets = useCall(subnets);
  const vpc = findSubnet(allSubnets.data, primaryOf(data).SubnetId)?.VpcId;
  const groups = useCall(vpc ? securityGroups(where('vpc-id', vpc), where('group-name', sshGroupName)) : undefined);
  const group = groups.data?.[0];
  const hasRule = group && admitsSSH(group);
  const ssh = form.values.ssh && vpc && groups.data ? { vpc, group, from: form.values.from } : undefined;

  const { value: call, problem } = attempt(() => {
    if (loading || allSubnets.loading || groups.loading) throw new Error('Loading');
    const planned = launchCall({ data, count: Number(form.values.count), template, ssh });
    if (allSubnets.data && !vpc) throw new Error('Choose a subnet. The account has no default subnet.');
    if (needsKey) throw new Error('Choose or create a key pair. Most images require a key pair to log in.');
    return planned;
  });

  async function launch() {
    if (!call) return;
    setState({ busy: true });
    try {
      const ids = (await call.run()).Instances?.map((i) => i.InstanceId) ?? [];
      navigate(ids.length === 1 ? `/ec2/instances/${ids[0]}` : '/ec2/instances');
      scrollTo(0, 0);
      notify(ids.length === 1 ? `Launched: ${instanceName(data) || ids[0]}.` : `Launched: ${ids.length} instances.`);
    } catch (error) {
      setState({ error: error as Error });
      reloadAll(); // the security group may exist by now
    }
  }

  const volumes = volumesOf(data, image).map((mapping) => `${mapping.Ebs?.VolumeSize ?? '?'} GiB`);
  const summary = {
    Image: image?.Name ?? data.ImageId,
    Type: data.InstanceType,
    Volumes: volumes.join(', '),
    'Key pair': data.KeyName ?? 'None',
    SSH: ssh ? (hasRule ? `As ${sshGroupName} allows` : `From ${ssh.from}`) : 'As the security groups allow',
  };
  return (
    <Grid gridDefinition={[{ colspan: { default: 12, s: 7 } }, { colspan: { default: 12, s: 5 } }]}>
      <Stack>
        <Section title="Image and type">
          <TemplateField template={template} />
          <NameField {...fields} />
          <ImageFields {...fields} />
        </Section>
        <Section title="Login">
          <KeyField {...fields} undecided={needsKey} />
          <div>
            <Button onClick={() => open(createKeyPair((KeyName) => fields.set({ KeyName })))}>Create key pair</Button>
          </div>
          {isTiny(image) && 'This image needs no key pair for "aureole ssh" and the serial console.'}
        </Section>
        <Section title="Network">
          <NetworkFields {...fields} />
          {groups.data && (
            <CheckField
              label="Allow SSH"
              description={
                group ? (
                  <>
                    Adds the security group{' '}
                    <Link href={`/ec2/security-groups/${group.GroupId}`} variant="primary" fontSize="body-s">
                      {sshGroupName}
                    </Link>
                    .
                  </>
                ) : (
                  `Creates the security group ${sshGroupName}, and adds it.`
                )
              }
              {...form.bind('ssh')}
            />
          )}
          {ssh && !hasRule && (
            <TextField label="Allow SSH from" description="0.0.0.0/0 is every address." {...form.bind('from')} />
          )}
        </Section>
        <Section title="Storage">
          <VolumesField {...fields} />
        </Section>
        <Section title="Advanced">
          <AdvancedFields {...fields} />
        </Section>
      </Stack>
      <div style={{ position: 'sticky', top: 104, maxHeight: 'calc(100vh - 120px)', overflowY: 'auto' }}>
        <Section title="Summary">
          <TextField label="Number of instances" type="number" {...form.bind('count')} />
          <div style={{ overflowWrap: 'anywhere' }}>
            {Object.entries(summary).map(([label, value]) => (
              <div key={label}>
                <b>{label}:</b> {value || '–'}
              </div>
            ))}
          </div>
          <LaunchPrice
            spot={data.InstanceMarketOptions?.MarketType === 'spot'}
            type={data.InstanceType}
            volumes={volumesOf(data, image).map((mapping) => mapping.Ebs ?? {})}
            count={Number(form.values.count)}
          />
          <Button variant="primary" fullWidth loading={state.busy} disabled={!call} onClick={launch}>
            Launch
          </Button>
          {state.error && <Failure error={state.error} />}
          {call ? <CommandLine calls={[call]} /> : <Box color="text-body-secondary">{problem}</Box>}
        </Section>
      </div>
    </Grid>
  );
}

/** The launch wizard. The URL may name an `image`, or a `template` and its `version`. */
export function Launch() {
  const [[id], [version]] = [useParameter('template'), useParameter('version')];
  return (
    <Page title="Launch instances">
      <Obstacles />
      {id ? (
        <Load key={`${id} ${version}`} call={templateVersion(id, version)}>
          {(template) => (template ? <Wizard template={template} /> : <Failure error={notFound('The version')} />)}
        </Load>
      ) : (
        <Wizard />
      )}
    </Page>
  );
}
