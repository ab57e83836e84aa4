import {
  CopySnapshotCommand,
  DeleteSnapshotCommand,
  DescribeSnapshotAttributeCommand,
  ModifySnapshotAttributeCommand,
  type Snapshot,
} from '@aws-sdk/client-ec2';
import ProgressBar from '@cloudscape-design/components/progress-bar';
import type { ReactNode } from 'react';
import { useParams } from 'wouter';
import { ec2 } from '../aws/ec2';
import { only, type Where } from '../ec2/kind';
import { EC2Tags, named } from '../ec2/tags';
import { action } from '../parts/action';
import { TextField } from '../parts/fields';
import { bytes, State, time } from '../parts/format';
import { DetailPage } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { getSession } from '../session';
import { settings } from '../settings';
import { createSnapshot, createVolume } from './create';
import { type Encryption, EncryptionFields, keyLink } from './encryption';
import { gib, refreshWhile, snapshots, volumes } from './kinds';
import { Sharing, useScope } from './sharing';

const stateOf = ({ State: state, StateMessage, Progress = '' }: Snapshot) =>
  state === 'pending' ? (
    <ProgressBar value={Number.parseInt(Progress, 10) || 0} ariaLabel="pending" />
  ) : (
    <State value={state} reason={StateMessage} />
  );

/** A copy, or the disk of an imported image, names a volume that never existed. */
const volumeOf = ({ VolumeId }: Snapshot) => (VolumeId === 'vol-ffffffff' ? undefined : volumes.link(VolumeId));

const copy = (source: Snapshot | undefined) =>
  action({
    label: 'Copy',
    needs: 'ec2:CopySnapshot',
    disabled: source?.State !== 'completed',
    initial: { name: '', Description: `Copy of ${source?.SnapshotId}`, encryption: {} as Encryption },
    fields: (form) => (
      <>
        <TextField label="Name" {...form.bind('name')} />
        <TextField label="Description" {...form.bind('Description')} />
        <EncryptionFields {...form.bind('encryption')} />
      </>
    ),
    calls: ({ name, Description, encryption }) =>
      ec2(CopySnapshotCommand, {
        SourceRegion: settings.region,
        SourceSnapshotId: source?.SnapshotId,
        Description,
        ...encryption,
        TagSpecifications: named('snapshot', name),
      }),
    done: (out) => `The copy ${out.SnapshotId} is started.`,
    next: (out) => snapshots.url(out.SnapshotId),
  });

const actionsOf = (rows: Snapshot[]) => [
  createVolume(only(rows) ?? {}),
  copy(only(rows)),
  snapshots.deletion(
    'ec2:DeleteSnapshot',
    rows,
    (SnapshotId) => ec2(DeleteSnapshotCommand, { SnapshotId }),
    'Other snapshots of the volume stay complete. A snapshot that an image uses cannot be deleted.',
  ),
];

/** Lists the snapshots that match. With a control for the scope, the list is a page. */
export function SnapshotTable({ where, scope }: { where: Where; scope?: ReactNode }) {
  return (
    <ResourceTable
      page={!!scope}
      title="Snapshots"
      description={scope && <>A snapshot is a point-in-time volume backup in object storage.{scope}</>}
      rows={snapshots.pages(where)}
      refresh={(rows) => refreshWhile(rows?.map((snapshot) => snapshot.State))}
      filter={snapshots.hint}
      id={snapshots.id}
      href={snapshots.href}
      name={snapshots.name}
      columns={{
        State: stateOf,
        'Volume size': (snapshot) => gib(snapshot.VolumeSize),
        Started: (snapshot) => time(snapshot.StartTime),
        Description: (snapshot) => snapshot.Description,
      }}
      actions={scope ? (rows) => [...actionsOf(rows), createSnapshot()] : undefined}
    />
  );
}

export function Snapshots() {
  const [where, scope] = useScope(['own', 'all']);
  return <SnapshotTable where={where} scope={scope} />;
}

export function SnapshotPage() {
  const { id: SnapshotId } = useParams<{ id: string }>();
  const sharing = (
    <Sharing
      needs="ec2:ModifySnapshotAttribute"
      description="These accounts can create volumes from the snapshot, and copy it."
      permissions={ec2(DescribeSnapshotAttributeCommand, { SnapshotId, Attribute: 'createVolumePermission' }).map(
        (out) => out.CreateVolumePermissions ?? [],
      )}
      change={(CreateVolumePermission) => ec2(ModifySnapshotAttributeCommand, { SnapshotId, CreateVolumePermission })}
    />
  );
  return (
    <DetailPage
      title={SnapshotId}
      call={snapshots.one(SnapshotId)}
      refresh={(snapshot) => refreshWhile([snapshot?.State])}
      properties={(snapshot) => ({
        Name: snapshots.name(snapshot),
        State: stateOf(snapshot),

        Description: snapshot.Description,
        Volume: volumeOf(snapshot),
        'Volume size': gib(snapshot.VolumeSize),
        'Full snapshot size': bytes(snapshot.FullSnapshotSizeInBytes),
        Started: time(snapshot.StartTime),
        Completed: time(snapshot.CompletionTime),
        'KMS key': keyLink(snapshot),
        Owner: snapshot.OwnerId,
        'Storage tier': snapshot.StorageTier,
      })}
      actions={(snapshot) => actionsOf([snapshot])}
      tabs={(snapshot) => ({
        ...(snapshot.OwnerId === getSession()?.account && { Sharing: sharing }),
        Tags: <EC2Tags id={SnapshotId} tags={snapshot.Tags} />,
      })}
    />
  );
}
