import { CloudTrailClient } from '@aws-sdk/client-cloudtrail';
import { clientConfig, service } from './call';

export const cloudtrail = service('cloudtrail', () => new CloudTrailClient(clientConfig()));
