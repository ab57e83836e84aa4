import { ListSecretsCommand } from '@aws-sdk/client-secrets-manager';
import { secrets } from '../aws/secretsmanager';
import type { Search } from '../section';

export const secretURL = (name = '') => `/secretsmanager/secrets/${encodeURIComponent(name)}`;

/** Reads a page of the secrets whose name, description or tags have the words of a text. */
export const findSecrets = (text: string, NextToken?: string) =>
  secrets(ListSecretsCommand, {
    Filters: text ? [{ Key: 'all', Values: [text] }] : undefined,
    IncludePlannedDeletion: true,
    NextToken,
  }).map((out) => ({ items: out.SecretList ?? [], next: out.NextToken }));

export const search: Search = (text) => ({
  Secrets: findSecrets(text)
    .optional('ValidationException') // for characters that no filter may have
    .map((page) => (page?.items ?? []).slice(0, 25).map(({ Name = '' }) => ({ id: Name, href: secretURL(Name) }))),
});
