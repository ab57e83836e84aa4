import { endpointRequest, readJSON, signer } from '../aws/admin';
import type { Session } from '../session';
import { settings } from '../settings';

export interface Keys {
  accessKeyId: string;
  secretAccessKey: string;
  sessionToken?: string | undefined;
}

/** Calls an endpoint of docs/reference/sign-in.md. With keys, the request is signed. */
export async function post<T>(name: string, input: object, keys?: Keys): Promise<T> {
  const [path, body] = [`/_aureole/signin/${name}`, JSON.stringify(input)];
  const send = async (signingDate: Date) => {
    const request = endpointRequest('POST', path, body);
    const { headers } = keys
      ? await signer('signin', { sessionToken: undefined, ...keys }).sign(request, { signingDate })
      : request;
    return fetch(settings.endpoint + path, { method: 'POST', headers, body, signal: AbortSignal.timeout(30_000) });
  };
  const response = await send(new Date());
  // The second attempt corrects the browser's clock.
  const now = new Date(response.headers.get('Date') ?? Date.now());
  const skewed = keys && !response.ok && Math.abs(now.getTime() - Date.now()) > 60_000;
  return readJSON(skewed ? await send(now) : response);
}

/** Signs in, and returns the session without storing it. */
export async function newSession(name: string, input: object, keys?: Keys): Promise<Session> {
  const session = await post<Omit<Session, 'account'>>(name, input, keys);
  return { ...session, account: session.arn.split(':')[4] ?? '' };
}
