import { lazy } from '../parts/lazy';
import type { Section } from '../section';

export const ebs: Section = {
  title: 'Volumes and images',
  views: [
    {
      path: '/ec2/volumes',
      label: 'Volumes',
      needs: 'ec2:DescribeVolumes',
      page: lazy(() => import('./volumes'), 'Volumes'),
    },
    { path: '/ec2/volumes/:id', page: lazy(() => import('./volumes'), 'VolumePage') },
    {
      path: '/ec2/snapshots',
      label: 'Snapshots',
      needs: 'ec2:DescribeSnapshots',
      page: lazy(() => import('./snapshots'), 'Snapshots'),
    },
    { path: '/ec2/snapshots/:id', page: lazy(() => import('./snapshots'), 'SnapshotPage') },
    {
      path: '/ec2/images',
      label: 'Images',
      needs: 'ec2:DescribeImages',
      page: lazy(() => import('./images'), 'Images'),
    },
    { path: '/ec2/images/:id', page: lazy(() => import('./images'), 'ImagePage') },
    {
      path: '/ec2/lifecycle-policies',
      label: 'Lifecycle policies',
      needs: 'dlm:GetLifecyclePolicies',
      page: lazy(() => import('./policies'), 'Policies'),
    },
    { path: '/ec2/lifecycle-policies/:id', page: lazy(() => import('./policies'), 'PolicyPage') },
  ],
  search: () => import('./search'),
};
