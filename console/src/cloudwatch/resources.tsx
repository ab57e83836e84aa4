import { useCall } from '../parts/load';
import { ownBuckets } from '../s3/own-buckets';
import { type ChartSpec, Monitoring } from './monitoring';

/** The charts of AWS/EC2, for an instance or for an Auto Scaling group. */
export const instanceCharts: ChartSpec[] = [
  { title: 'CPU utilization', metrics: ['CPUUtilization'], statistic: 'Average', unit: 'Percent' },
  { title: 'Failed status checks', metrics: ['StatusCheckFailed'], statistic: 'Maximum' },
  { title: 'Network traffic', metrics: ['NetworkIn', 'NetworkOut'], statistic: 'Sum', unit: 'Bytes' },
  { title: 'Network packets', metrics: ['NetworkPacketsIn', 'NetworkPacketsOut'], statistic: 'Sum' },
  { title: 'Disk traffic', metrics: ['EBSReadBytes', 'EBSWriteBytes'], statistic: 'Sum', unit: 'Bytes' },
  { title: 'Disk operations', metrics: ['EBSReadOps', 'EBSWriteOps'], statistic: 'Sum' },
];

export const VolumeCharts = ({ id }: { id: string }) => (
  <Monitoring
    namespace="AWS/EBS"
    dimensions={{ VolumeId: id }}
    period={300}
    description="A volume has data while it is attached to a running instance."
    charts={[
      { title: 'Traffic', metrics: ['VolumeReadBytes', 'VolumeWriteBytes'], statistic: 'Sum', unit: 'Bytes' },
      { title: 'Operations', metrics: ['VolumeReadOps', 'VolumeWriteOps'], statistic: 'Sum' },
      {
        title: 'Total read and write time',
        metrics: ['VolumeTotalReadTime', 'VolumeTotalWriteTime'],
        statistic: 'Sum',
        unit: 'Seconds',
      },
      { title: 'Queue length', metrics: ['VolumeQueueLength'], statistic: 'Average' },
    ]}
  />
);

export const NatGatewayCharts = ({ id }: { id: string }) => (
  <Monitoring
    namespace="AWS/NATGateway"
    dimensions={{ NatGatewayId: id }}
    charts={[
      { title: 'Traffic', metrics: ['BytesOutToDestination', 'BytesOutToSource'], statistic: 'Sum', unit: 'Bytes' },
      {
        title: 'Packets',
        metrics: ['PacketsOutToDestination', 'PacketsOutToSource', 'PacketsDropCount'],
        statistic: 'Sum',
      },
      { title: 'Active connections', metrics: ['ActiveConnectionCount'], statistic: 'Maximum' },
      { title: 'Connection attempts', metrics: ['ConnectionAttemptCount'], statistic: 'Sum' },
    ]}
  />
);

export function BucketCharts({ name }: { name: string }) {
  const held = useCall(ownBuckets(name)).data?.items.find((bucket) => bucket.name === name);
  return (
    <Monitoring
      namespace="AWS/S3"
      dimensions={{ BucketName: name }}
      period={3600}
      description="Buckets are measured once an hour, with all their versions. Until then, a new bucket shows what it holds now."
      charts={[
        {
          title: 'Size',
          metrics: ['BucketSizeBytes'],
          statistic: 'Average',
          unit: 'Bytes',
          dimensions: { StorageType: 'StandardStorage' },
          present: held?.bytes,
        },
        {
          title: 'Number of objects',
          metrics: ['NumberOfObjects'],
          statistic: 'Average',
          dimensions: { StorageType: 'AllStorageTypes' },
          present: held?.objects,
        },
      ]}
    />
  );
}
