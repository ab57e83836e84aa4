import { ElasticLoadBalancingClient } from '@aws-sdk/client-elastic-load-balancing';
import { clientConfig, service } from './call';

export const elb = service('elb', () => new ElasticLoadBalancingClient(clientConfig()));
