import { CloudWatchClient } from '@aws-sdk/client-cloudwatch';
import { clientConfig, service } from './call';

export const cloudwatch = service('cloudwatch', () => new CloudWatchClient(clientConfig()));
