import { Route53Client } from '@aws-sdk/client-route-53';
import { clientConfig, service } from './call';

export const route53 = service('route53', () => new Route53Client(clientConfig()));
