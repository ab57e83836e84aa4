import { KMSClient } from '@aws-sdk/client-kms';
import { clientConfig, service } from './call';

export const kms = service('kms', () => new KMSClient(clientConfig()));
