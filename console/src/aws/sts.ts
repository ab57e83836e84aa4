import { STSClient } from '@aws-sdk/client-sts';
import { clientConfig, service } from './call';

export const sts = service('sts', () => new STSClient(clientConfig()));
