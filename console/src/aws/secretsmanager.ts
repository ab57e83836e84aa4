import { SecretsManagerClient } from '@aws-sdk/client-secrets-manager';
import { clientConfig, service } from './call';

export const secrets = service('secretsmanager', () => new SecretsManagerClient(clientConfig()));
