import { Sha256 } from '@aws-crypto/sha256-js';
import { SignatureV4 } from '@smithy/signature-v4';
import { settings } from '../settings';
import { Call, credentials } from './call';
import { quote } from './cli';

/** Returns a signer for a service that has no client in the SDK. It works without crypto.subtle. */
export const signer = (service: string, keys = credentials()) =>
  new SignatureV4({ service, region: settings.region, credentials: keys, sha256: Sha256 });

/** Returns a request to the endpoint, in the form that a signer takes. */
export function endpointRequest(method: string, pathAndQuery: string, body?: string) {
  const { protocol, hostname, host, pathname, searchParams } = new URL(settings.endpoint + pathAndQuery);
  const headers: Record<string, string> = body ? { host, 'content-type': 'application/json' } : { host };
  return { method, protocol, hostname, path: pathname, query: Object.fromEntries(searchParams), headers, body };
}

/** Returns the JSON of a response, or throws its error in the form of the SDK's errors. */
export async function readJSON<T>(response: Response): Promise<T> {
  const text = await response.text();
  if (response.ok) return text ? JSON.parse(text) : (undefined as T);
  // A server that is starting or busy responds in XML to every request.
  const element = (name: string) => text.match(`<${name}>(.*?)<`)?.[1];
  const error = text.startsWith('{') ? JSON.parse(text) : { code: element('Code'), message: element('Message') };
  throw Object.assign(new Error(error.message ?? error.Message ?? response.statusText), {
    name: error.code ?? error.__type ?? `HTTP ${response.status}`,
    $metadata: { httpStatusCode: response.status, requestId: response.headers.get('x-amzn-RequestId') ?? undefined },
  });
}

/** Returns an admin API call. `path` follows /admin/v1. Use shownAs if an aureole command does the same. */
export function admin<T>(method: string, path: string, input?: unknown): Call<T> {
  const body = input === undefined ? undefined : JSON.stringify(input);
  const url = `${settings.endpoint}/admin/v1${path}`;
  const cli =
    `curl --aws-sigv4 aws:amz:${settings.region}:aureole --user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" ` +
    `-X ${method} ${quote(url)}${body ? ` --json ${quote(body)}` : ''}`;
  return Call.of(cli, async (signal) => {
    const { headers } = await signer('aureole').sign(endpointRequest(method, `/admin/v1${path}`, body));
    return readJSON<T>(await fetch(url, { method, headers, body, signal, cache: 'no-store' }));
  });
}
