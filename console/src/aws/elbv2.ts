import { ElasticLoadBalancingV2Client } from '@aws-sdk/client-elastic-load-balancing-v2';
import { clientConfig, service } from './call';

export const elbv2 = service('elbv2', () => new ElasticLoadBalancingV2Client(clientConfig()));
