import { createHash, generateKeyPairSync, randomUUID, sign } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';

/** Serves HTTP on a free port of the loopback address. The server does not keep the process alive. */
export async function listen(handle: RequestListener) {
  const server = createServer(handle).listen(0, '127.0.0.1').unref();
  await once(server, 'listening');
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** Starts an OpenID Connect provider for public clients, whose page lets the visitor be ann or bob. Returns its URL. */
export async function startProvider() {
  const { publicKey, privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
  const codes = new Map<string, { request: URLSearchParams; sub: string }>();
  const encode = (value: object) => Buffer.from(JSON.stringify(value)).toString('base64url');

  function page(request: URLSearchParams) {
    const link = (label: string, result: string) =>
      `<p><a href="${request.get('redirect_uri')}?${result}&state=${request.get('state')}">${label}</a>`;
    const people = ['ann', 'bob'].map((sub) => {
      const code = randomUUID();
      codes.set(code, { request, sub });
      return link(`I am ${sub}`, `code=${code}`);
    });
    return people.join('') + link('Refuse', 'error=access_denied');
  }

  function token(form: URLSearchParams) {
    const { request, sub } = codes.get(form.get('code') ?? '') ?? {};
    codes.delete(form.get('code') ?? '');
    const challenge = createHash('sha256').update(`${form.get('code_verifier')}`);
    if (request?.get('code_challenge') !== challenge.digest('base64url')) return { error: 'invalid_grant' };
    const claims = { iss: issuer, aud: request.get('client_id'), sub, nonce: request.get('nonce') };
    const signed = `${encode({ alg: 'RS256' })}.${encode({ ...claims, exp: Math.floor(Date.now() / 1000) + 600 })}`;
    return { id_token: `${signed}.${sign('sha256', Buffer.from(signed), privateKey).toString('base64url')}` };
  }

  const issuer: string = await listen(async (request, response) => {
    const { pathname, searchParams } = new URL(request.url ?? '/', issuer);
    if (pathname === '/auth') return response.setHeader('content-type', 'text/html').end(page(searchParams));
    if (pathname === '/token') return response.end(JSON.stringify(token(new URLSearchParams(await text(request)))));
    if (pathname === '/keys') return response.end(JSON.stringify({ keys: [publicKey.export({ format: 'jwk' })] }));
    const endpoints = { authorization_endpoint: `${issuer}/auth`, token_endpoint: `${issuer}/token` };
    return response.end(JSON.stringify({ issuer, jwks_uri: `${issuer}/keys`, ...endpoints }));
  });
  return issuer;
}
