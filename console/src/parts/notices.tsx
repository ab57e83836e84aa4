import Flashbar from '@cloudscape-design/components/flashbar';
import { createContext, type ReactNode, useContext } from 'react';

export const NotifyContext = createContext((_message: ReactNode) => {});

/** Returns a function that reports a success at the top of the page. */
export const useNotify = () => useContext(NotifyContext);

export function Notice({ message, onDismiss }: { message: ReactNode; onDismiss: () => void }) {
  const item = { type: 'success', ariaRole: 'status', dismissible: true, dismissLabel: 'Dismiss' } as const;
  return <Flashbar items={[{ ...item, content: message, onDismiss }]} />;
}
