import { SQSClient } from '@aws-sdk/client-sqs';
import { clientConfig, service } from './call';

// The URL of a queue may name another host than the one that the console may call.
export const sqs = service('sqs', () => new SQSClient({ ...clientConfig(), useQueueUrlAsEndpoint: false }));
