import { AutoScalingClient } from '@aws-sdk/client-auto-scaling';
import { clientConfig, service } from './call';

export const autoscaling = service('autoscaling', () => new AutoScalingClient(clientConfig()));
