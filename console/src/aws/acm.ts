import { ACMClient } from '@aws-sdk/client-acm';
import { clientConfig, service } from './call';

export const acm = service('acm', () => new ACMClient(clientConfig()));
