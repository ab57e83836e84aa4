import { CloudWatchLogsClient } from '@aws-sdk/client-cloudwatch-logs';
import { clientConfig, service } from './call';

export const logs = service('logs', () => new CloudWatchLogsClient(clientConfig()));
