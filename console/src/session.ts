import { useSyncExternalStore } from 'react';

/** Temporary credentials and whose they are. No other secret is ever stored in the browser. */
export interface Session {
  accessKeyId: string;
  secretAccessKey: string;
  sessionToken?: string;
  /** RFC 3339. */
  expiration?: string;
  account: string;
  arn: string;
}

const storageKey = 'session';
const listeners = new Set<() => void>();
let current = read();
let expired = false;

function read(): Session | undefined {
  try {
    return JSON.parse(localStorage.getItem(storageKey) ?? 'null') ?? undefined;
  } catch {
    return undefined;
  }
}

function publish() {
  current = read();
  for (const listener of listeners) listener();
}

// Another tab has signed in or out.
addEventListener('storage', (event) => {
  if (event.key === storageKey || event.key === null) publish();
});

export const getSession = () => current;

/** Signs in, or out without an argument. */
export function setSession(session?: Session) {
  expired = false;
  if (session) localStorage.setItem(storageKey, JSON.stringify(session));
  else localStorage.removeItem(storageKey);
  publish();
}

/** Signs out because the server no longer takes the credentials. */
export function expireSession() {
  expired = true;
  localStorage.removeItem(storageKey);
  publish();
}

/** Reports whether the last session was ended by the server. */
export const sessionExpired = () => expired;

function subscribe(listener: () => void) {
  listeners.add(listener);
  return () => listeners.delete(listener);
}

export const useSession = () => useSyncExternalStore(subscribe, getSession);
