import { CloudFormationClient } from '@aws-sdk/client-cloudformation';
import { clientConfig, service } from './call';

export const cloudformation = service('cloudformation', () => new CloudFormationClient(clientConfig()));
