import { lazy } from '../parts/lazy';
import type { Section } from '../section';

export const elb: Section = {
  title: 'Load balancing',
  views: [
    {
      path: '/elb/balancers',
      label: 'Load balancers',
      needs: 'elasticloadbalancing:DescribeLoadBalancers',
      page: lazy(() => import('./balancers'), 'Balancers'),
    },
    { path: '/elb/balancers/:name', page: lazy(() => import('./balancers'), 'BalancerPage') },
    { path: '/elb/balancers/:name/:port', page: lazy(() => import('./listeners'), 'ListenerPage') },
    {
      path: '/elb/target-groups',
      label: 'Target groups',
      needs: 'elasticloadbalancing:DescribeTargetGroups',
      page: lazy(() => import('./target-groups'), 'TargetGroups'),
    },
    { path: '/elb/target-groups/:name', page: lazy(() => import('./target-groups'), 'TargetGroupPage') },
    {
      path: '/elb/classic',
      label: 'Classic load balancers',
      needs: 'elasticloadbalancing:DescribeLoadBalancers',
      page: lazy(() => import('./classic'), 'ClassicBalancers'),
    },
    { path: '/elb/classic/:name', page: lazy(() => import('./classic'), 'ClassicPage') },
    {
      path: '/elb/certificates',
      label: 'Certificates',
      needs: 'acm:ListCertificates',
      page: lazy(() => import('./certificates'), 'Certificates'),
    },
    { path: '/elb/certificates/:id', page: lazy(() => import('./certificates'), 'CertificatePage') },
    { path: '/elb/certificates/iam/:name', page: lazy(() => import('./certificates'), 'ServerCertificatePage') },
    {
      path: '/elb/trust-stores',
      label: 'Trust stores',
      needs: 'elasticloadbalancing:DescribeTrustStores',
      page: lazy(() => import('./trust-stores'), 'TrustStores'),
    },
  ],
  search: () => import('./search'),
};
