import { settings } from '../settings';

const octal = (text: string) =>
  [...new TextEncoder().encode(text)].map((byte) => `\\${byte.toString(8).padStart(3, '0')}`).join('');

/** Quotes a word for a shell, if it needs quotes. Names come from other people, and get pasted into terminals. */
export function quote(word: string) {
  if (/^(?!=)[\w@%+=:,./-]+$/.test(word)) return word; // zsh expands =name
  const quoted = word
    .replaceAll('\0', '\u2400') // a shell would drop NUL, and so name another resource
    .replace(/'|\\(?![^'\\\p{Cc}\p{Bidi_Control}])/gu, (c) => `'\\${c}'`) // fish has escapes within quotes too
    // A pasted Ctrl-C discards the opening quote, and the rest of the name would run as a command.
    .replace(/(?:(?!\n)[\p{Cc}\p{Bidi_Control}])+/gu, (controls) => `'$'${octal(controls)}''`);
  return `'${quoted}'`;
}

/** Every command names the server. In an ordinary shell, it would otherwise act on the user's account at Amazon. */
export const endpointOption = `--endpoint-url ${quote(settings.endpoint ?? '')}`;

/** Begins an AWS CLI command. */
export const aws = `aws ${endpointOption}`;

/** Spells a name of the API as the AWS CLI does: SSEKMSKeyId is ssekms-key-id, and ClientIDList is client-id-list. */
const kebab = (name: string) =>
  name
    .replace(/([A-Z]{2,})s$/, (_, acronym) => `${acronym}S`)
    .replace(/(.)([A-Z][a-z]+)/g, '$1-$2')
    .replace(/([a-z0-9])([A-Z])/g, '$1-$2')
    .toLowerCase();

function word(value: unknown): string {
  if (value instanceof Date) return value.toISOString();
  if (value instanceof Uint8Array) return btoa(String.fromCharCode(...value));
  return typeof value === 'object' ? JSON.stringify(value) : String(value);
}

/** Parameters that are never shown. A shell variable stands for each. */
const secrets: Record<string, string> = {
  Password: '"$PASSWORD"',
  OldPassword: '"$OLD_PASSWORD"',
  NewPassword: '"$NEW_PASSWORD"',
};

/** Options that the AWS CLI renames. It would take --endpoint for its own --endpoint-url. */
const renamed: Record<string, string> = {
  'ec2 no-disable-api-termination': 'enable-api-termination',
  'ec2 no-egress': 'ingress',
  'sns endpoint': 'notification-endpoint',
};

function option(service: string, name: string, value: unknown): string[] {
  const regular = (value === false ? 'no-' : '') + kebab(name);
  const flag = renamed[`${service} ${regular}`] ?? regular;
  if (value === undefined || value === null) return [];
  if (name in secrets) return [`--${flag} ${secrets[name]}`];
  if (typeof value === 'boolean') return [`--${flag}`];
  if (Array.isArray(value) && value.length > 0 && value.every((v) => typeof v === 'string' && /^[^-[]/.test(v))) {
    return [`--${flag} ${value.map(quote).join(' ')}`];
  }
  const text = word(value);
  return [`--${flag}${text.startsWith('-') ? '=' : ' '}${quote(text)}`];
}

/** Returns the AWS CLI command that sends the same request. */
export function commandLine(service: string, operation: string, input: object): string {
  // The CLI reads a value that begins with file:// from a file, and names in the account come from other people.
  if (
    Object.values(input)
      .flat()
      .some((value) => typeof value === 'string' && /^fileb?:\/\//.test(value))
  ) {
    return `${aws} ${service} ${kebab(operation)} --cli-input-json ${quote(JSON.stringify(input))}`;
  }
  const options = Object.entries(input).flatMap(([name, value]) => option(service, name, value));
  return [aws, service, kebab(operation), ...options].join(' ');
}
