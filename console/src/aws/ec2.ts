import { EC2Client } from '@aws-sdk/client-ec2';
import { clientConfig, service } from './call';

export const ec2 = service('ec2', () => new EC2Client(clientConfig()));
