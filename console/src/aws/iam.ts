import { IAMClient } from '@aws-sdk/client-iam';
import { clientConfig, service } from './call';

export const iam = service('iam', () => new IAMClient(clientConfig()));
