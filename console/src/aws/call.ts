import { expireSession, getSession } from '../session';
import { settings } from '../settings';
import { commandLine } from './cli';

type Send<T> = (signal: AbortSignal) => Promise<T>;

/** A request that has not been sent yet, with the command line that does the same. */
export class Call<T> {
  private constructor(
    readonly cli: string,
    /** Identifies the response in the cache. */
    readonly key: string,
    private readonly send: Send<unknown>,
    /** Makes the result of a response. Calls that differ only in this function share a response. */
    readonly convert: (response: unknown) => T,
  ) {}

  /** Returns a call. The key must name everything that the response depends on. */
  static of<T>(cli: string, send: Send<T>, key = cli): Call<T> {
    return new Call(cli, key, send, (response) => response as T);
  }

  /** Sends the request, and returns the response without converting it. */
  async fetch(signal: AbortSignal): Promise<unknown> {
    const session = getSession();
    try {
      return await this.send(signal);
    } catch (error) {
      if (isExpired(error) && session === getSession()) expireSession();
      throw signal.aborted ? signal.reason : error;
    }
  }

  /** Sends the request. Without a signal, it fails after a minute. */
  async run(signal = AbortSignal.timeout(60_000)): Promise<T> {
    return this.convert(await this.fetch(signal));
  }

  /** Returns a call whose result is converted by f. A view calls f whenever it is rendered. */
  map<U>(f: (result: T) => U): Call<U> {
    return new Call(this.cli, this.key, this.send, (response) => f(this.convert(response)));
  }

  /** Returns a call that continues with further calls. The key must name f and whatever f uses besides the result. */
  chain<U>(key: string, f: (result: T, signal: AbortSignal) => Promise<U>): Call<U> {
    return Call.of(this.cli, async (signal) => f(await this.run(signal), signal), `${this.key}\n${key}`);
  }

  /** Returns a call whose result is undefined if the server responds with one of the error codes. */
  optional(...codes: string[]): Call<T | undefined> {
    const send = (signal: AbortSignal) =>
      this.send(signal).catch((error) => (codes.includes(error?.name) ? undefined : Promise.reject(error)));
    const convert = (response: unknown) => (response === undefined ? undefined : this.convert(response));
    return new Call(this.cli, `${this.key}\n${codes}`, send, convert);
  }

  /** Returns the same request with another command line. */
  shownAs(cli: string): Call<T> {
    return new Call(cli, this.key, this.send, this.convert);
  }
}

/** One page of a listing. `next` is the token of the following page. */
export interface Page<T> {
  items: T[];
  next?: string | undefined;
}

/** Returns a call that reads all pages. Use it only for lists that a quota keeps short. */
export function allPages<T>(page: (token?: string) => Call<Page<T>>): Call<T[]> {
  const first = page();
  const send = async (signal: AbortSignal) => {
    const responses: unknown[] = [];
    let token: string | undefined;
    do {
      responses.push(await page(token).fetch(signal));
      token = first.convert(responses.at(-1)).next;
    } while (token);
    return responses;
  };
  return Call.of(first.cli, send, `${first.key}\nall pages`).map((all) => all.flatMap((r) => first.convert(r).items));
}

const expiredCodes =
  /^(ExpiredToken|RequestExpired|InvalidToken|InvalidClientTokenId|InvalidAccessKeyId|UnrecognizedClient)/;

function isExpired(error: unknown) {
  if (!(error instanceof Error)) return false;
  // EC2 has AuthFailure also for resources of other accounts.
  return expiredCodes.test(error.name) || (error.name === 'AuthFailure' && /credentials/.test(error.message));
}

/** Returns the keys of the session, in the form that the SDK takes. */
export function credentials() {
  const { accessKeyId = '', secretAccessKey = '', sessionToken } = getSession() ?? {};
  return { accessKeyId, secretAccessKey, sessionToken };
}

/** The settings of every SDK client. The second attempt corrects the browser's clock. */
export const clientConfig = () => ({
  ...settings,
  credentials: credentials(),
  maxAttempts: 2,
  requestHandler: { cache: 'no-store' as const },
});

interface Command<Output> {
  schema?: unknown;
  resolveMiddleware(...args: never[]): (...args: never[]) => Promise<{ output: Output }>;
}

interface Client {
  send(command: never, options: { abortSignal: AbortSignal }): Promise<unknown>;
}

/** Returns the function that makes the calls of a service. `name` is the service's name in the AWS CLI. */
export function service(name: string, newClient: () => Client) {
  let client: Client | undefined;
  let session = getSession();
  return <Input extends object, Output>(
    Operation: new (input: Input) => Command<Output>,
    input: NoInfer<Input>,
  ): Call<Output> => {
    const [, , operation] = new Operation(input).schema as [kind: number, namespace: string, name: string];
    const send = (abortSignal: AbortSignal) => {
      if (!client || session !== getSession()) [client, session] = [newClient(), getSession()];
      return client.send(new Operation(input) as never, { abortSignal }) as Promise<Output>;
    };
    return Call.of(commandLine(name, operation, input), send, `${name} ${operation} ${JSON.stringify(input)}`);
  };
}
