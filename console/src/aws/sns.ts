import { SNSClient } from '@aws-sdk/client-sns';
import { clientConfig, service } from './call';

export const sns = service('sns', () => new SNSClient(clientConfig()));
