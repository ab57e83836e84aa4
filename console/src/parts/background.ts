import { type ReactNode, useSyncExternalStore } from 'react';

const listeners = new Set<() => void>();
let shown: ReactNode;

/** Shows the progress of work that continues while the user moves between pages, above every page. */
export function showBackgroundWork(progress: ReactNode) {
  shown = progress;
  for (const listener of listeners) listener();
}

function subscribe(listener: () => void) {
  listeners.add(listener);
  return () => listeners.delete(listener);
}

export const useBackgroundWork = () => useSyncExternalStore(subscribe, () => shown);
