import { applyMode, Mode } from '@cloudscape-design/global-styles';
import { useSyncExternalStore } from 'react';

const system = matchMedia('(prefers-color-scheme: dark)');
const isDark = () => (localStorage.getItem('mode') ?? (system.matches ? 'dark' : 'light')) === 'dark';

/** Applies the mode that the user has chosen, or else the mode of the system, now and after each change. */
export function followTheme() {
  const apply = () => {
    applyMode(isDark() ? Mode.Dark : Mode.Light);
    document.documentElement.style.colorScheme = isDark() ? 'dark' : 'light';
  };
  apply();
  subscribe(apply);
}

function subscribe(listener: () => void) {
  system.addEventListener('change', listener);
  return () => system.removeEventListener('change', listener);
}

function toggle() {
  localStorage.setItem('mode', isDark() ? 'light' : 'dark');
  system.dispatchEvent(new Event('change'));
}

export const useDarkMode = () => [useSyncExternalStore(subscribe, isDark), toggle] as const;
