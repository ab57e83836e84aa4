import {
  CopyImageCommand,
  DeregisterImageCommand,
  DescribeImageAttributeCommand,
  type Image,
  ModifyImageAttributeCommand,
  RegisterImageCommand,
} from '@aws-sdk/client-ec2';
import Box from '@cloudscape-design/components/box';
import ExpandableSection from '@cloudscape-design/components/expandable-section';
import Link from '@cloudscape-design/components/link';
import { useParams } from 'wouter';
import { ec2 } from '../aws/ec2';
import { only, required } from '../ec2/kind';
import { EC2Tags } from '../ec2/tags';
import { type Action, action } from '../parts/action';
import { CheckField, TextField } from '../parts/fields';
import { Code, State, time, yesNo } from '../parts/format';
import { useCall } from '../parts/load';
import { DetailPage, Stack } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { url } from '../parts/url';
import { settings } from '../settings';
import { instances } from '../vpc/kinds';
import { type Encryption, EncryptionFields } from './encryption';
import { gib, images, refreshWhile, snapshots } from './kinds';
import { Sharing, useScope } from './sharing';

const register = action({
  label: 'Register image',
  needs: 'ec2:RegisterImage',
  initial: { name: '', location: '' },
  fields: (form) => (
    <>
      <TextField label="Name" {...form.bind('name')} />
      <TextField
        label="Disk file"
        description="An object in one of your buckets: raw, qcow2, vmdk, vhd or vhdx. Use a cloud image."
        placeholder="bucket/debian.qcow2"
        {...form.bind('location')}
      />
    </>
  ),
  calls: ({ name, location }) =>
    ec2(RegisterImageCommand, {
      Name: required(name, 'Enter a name.'),
      ImageLocation: required(location, 'Enter the bucket and the key of the disk file.').replace(/^s3:\/\//, ''),
    }),
  done: 'The disk is being imported.',
  next: (out) => images.url(out.ImageId),
});

const launch = (image: Image | undefined): Action => ({
  label: 'Launch instance',
  needs: 'ec2:RunInstances',
  primary: true,
  disabled: image?.State !== 'available',
  href: url('/ec2/launch', { image: image?.ImageId }),
});

const copy = (source: Image | undefined) =>
  action({
    label: 'Copy',
    needs: 'ec2:CopyImage',
    disabled: source?.State !== 'available',
    initial: { name: `${source?.Name}-copy`, description: source?.Description ?? '', encryption: {} as Encryption },
    fields: (form) => (
      <>
        <TextField label="Name" {...form.bind('name')} />
        <TextField label="Description" {...form.bind('description')} />
        <EncryptionFields {...form.bind('encryption')} />
      </>
    ),
    calls: ({ name, description, encryption }) =>
      ec2(CopyImageCommand, {
        SourceRegion: settings.region,
        SourceImageId: source?.ImageId,
        Name: required(name, 'Enter a name.'),
        Description: description || undefined,
        ...encryption,
      }),
    done: (out) => `The copy ${out.ImageId} is started.`,
    next: (out) => images.url(out.ImageId),
  });

const snapshotsOf = (image: Image) => image.BlockDeviceMappings?.flatMap((disk) => disk.Ebs?.SnapshotId ?? []) ?? [];

function deregister(rows: Image[]) {
  const ids = rows.flatMap(snapshotsOf);
  return action({
    label: 'Deregister',
    needs: 'ec2:DeregisterImage',
    disabled: rows.length === 0,
    destroys: images.names(rows),
    initial: { snapshots: false },
    fields: (form) => (
      <>
        Instances of the image keep running. The disk of an imported image is deleted with it.
        {ids.length > 0 && (
          <CheckField label="Also delete the snapshots" description={ids.join(', ')} {...form.bind('snapshots')} />
        )}
      </>
    ),
    calls: (values) =>
      rows.map(({ ImageId }) =>
        ec2(DeregisterImageCommand, { ImageId, DeleteAssociatedSnapshots: values.snapshots || undefined }),
      ),
    done: (out) => {
      const kept = out.DeleteSnapshotResults?.filter((result) => result.ReturnCode !== 'success') ?? [];
      const notes = kept.map((result) => ` ${result.SnapshotId} was not deleted (${result.ReturnCode}).`);
      return `Deregistered: ${rows.map(images.label).join(', ')}.${notes.join('')}`;
    },
    next: '/ec2/images',
  });
}

/** Explains where images come from. It is open if the account has no image to launch. */
function Sources() {
  const none = useCall(images.page({})).data?.items.length === 0;
  return (
    <ExpandableSection key={`${none}`} variant="container" headerText="How to get an image" defaultExpanded={none}>
      <Box variant="p">On the server's machine, the operator can pull the cloud image of a distribution:</Box>
      <Code name="command that pulls an image" text="aureole image pull debian-12" />
      <Box variant="p">The operator can also build a tiny image for first steps, which starts in seconds:</Box>
      <Code name="command that builds the tiny image" text="aureole image tiny" />
      <Box variant="p">
        Any account can upload a disk file to a{' '}
        <Link variant="primary" href="/s3/buckets">
          bucket
        </Link>{' '}
        and choose "Register image", or create an image from an{' '}
        <Link variant="primary" href="/ec2/instances">
          instance
        </Link>
        .
      </Box>
    </ExpandableSection>
  );
}

const ownerOf = (image: Image) => image.ImageOwnerAlias ?? image.OwnerId;

export function Images() {
  const [where, scope] = useScope(['all', 'own', 'public']);
  return (
    <Stack>
      <ResourceTable
        page
        title="Images"
        description={<>An instance is launched from a machine image (AMI).{scope}</>}
        rows={images.pages(where)}
        refresh={(rows) => refreshWhile(rows?.map((image) => image.State))}
        filter={images.hint}
        id={images.id}
        href={images.href}
        columns={{
          Name: images.label,
          ID: images.id,
          State: (image) => (
            <State value={image.State} reason={image.State === 'failed' ? image.StateReason?.Message : undefined} />
          ),
          Owner: ownerOf,
          Public: (image) => yesNo(image.Public),
          Architecture: (image) => image.Architecture,
          Created: (image) => time(image.CreationDate),
        }}
        actions={(rows) => [copy(only(rows)), deregister(rows), register, launch(only(rows))]}
      />
      <Sources />
    </Stack>
  );
}

export function ImagePage() {
  const { id: ImageId } = useParams<{ id: string }>();
  return (
    <DetailPage
      title={ImageId}
      call={images.one(ImageId)}
      refresh={(image) => refreshWhile([image?.State])}
      properties={(image) => ({
        Name: image.Name,
        State: <State value={image.State} />,
        ...(image.StateReason?.Message && { Reason: image.StateReason.Message }),
        Description: image.Description,
        Owner: ownerOf(image),
        Public: yesNo(image.Public),
        Created: time(image.CreationDate),
        Architecture: image.Architecture,
        'Boot mode': image.BootMode,
        Source: instances.link(image.SourceInstanceId) ?? images.link(image.SourceImageId) ?? image.ImageLocation,
      })}
      actions={(image) => [copy(image), deregister([image]), launch(image)]}
      tabs={(image) => ({
        Disks: (
          <ResourceTable
            title="Disks"
            rows={image.BlockDeviceMappings ?? []}
            id={(disk) => disk.DeviceName ?? ''}
            columns={{
              'Device name': ({ DeviceName }) => `${DeviceName}${DeviceName === image.RootDeviceName ? ' (root)' : ''}`,
              Size: (disk) => gib(disk.Ebs?.VolumeSize),
              Type: (disk) => disk.Ebs?.VolumeType,
              Snapshot: (disk) => snapshots.link(disk.Ebs?.SnapshotId),
              Encrypted: (disk) => yesNo(disk.Ebs?.Encrypted),
            }}
          />
        ),
        Sharing: (
          <Sharing
            needs="ec2:ModifyImageAttribute"
            description="These accounts can launch instances from the image."
            permissions={ec2(DescribeImageAttributeCommand, { ImageId, Attribute: 'launchPermission' }).map(
              (out) => out.LaunchPermissions ?? [],
            )}
            change={(LaunchPermission) => ec2(ModifyImageAttributeCommand, { ImageId, LaunchPermission })}
          />
        ),
        Tags: <EC2Tags id={ImageId} tags={image.Tags} />,
      })}
    />
  );
}
