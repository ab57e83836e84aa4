import { SSMClient } from '@aws-sdk/client-ssm';
import { clientConfig, service } from './call';

export const ssm = service('ssm', () => new SSMClient(clientConfig()));
