import {
  DescribeImagesCommand,
  DescribeSnapshotsCommand,
  DescribeVolumesCommand,
  type Image,
  type Snapshot,
  type Volume,
} from '@aws-sdk/client-ec2';
import { ec2 } from '../aws/ec2';
import { Kind } from '../ec2/kind';
import { page } from '../vpc/kinds';

export const gib = (size: number | undefined) => size && `${size} GiB`;

export const volumes = new Kind<Volume>({
  noun: 'volume',
  path: '/ec2/volumes',
  prefix: 'vol',
  idFilter: 'volume-id',
  id: (volume) => volume.VolumeId,
  summary: (volume) => [`${volume.Size} GiB`, volume.State],
  describe: (query, VolumeIds) =>
    ec2(DescribeVolumesCommand, { ...query, VolumeIds }).map((out) => page(out.Volumes, out.NextToken)),
});

export const snapshots = new Kind<Snapshot>({
  noun: 'snapshot',
  path: '/ec2/snapshots',
  prefix: 'snap',
  idFilter: 'snapshot-id',
  id: (snapshot) => snapshot.SnapshotId,
  summary: (snapshot) => [`${snapshot.VolumeSize} GiB`, snapshot.Description],
  describe: (query, SnapshotIds) =>
    ec2(DescribeSnapshotsCommand, { ...query, SnapshotIds }).map((out) => page(out.Snapshots, out.NextToken)),
});

export const images = new Kind<Image>({
  noun: 'image',
  path: '/ec2/images',
  prefix: 'ami',
  idFilter: 'image-id',
  nameFilter: 'name',
  id: (image) => image.ImageId,
  name: (image) => image.Name,
  summary: (image) => [image.Description],
  describe: (query, ImageIds) =>
    ec2(DescribeImagesCommand, { ...query, ImageIds }).map((out) => page(out.Images, out.NextToken)),
});

/** Returns the polling interval: short while one of the states is about to change. */
export const refreshWhile = (states: (string | undefined)[] = []) =>
  states.some((state) => state?.endsWith('ing')) ? 1000 : 15_000;
