import { applyMode, Mode } from '@cloudscape-design/global-styles';
import { useState } from 'react';

const prefersDark = () =>
  (localStorage.getItem('mode') ?? (matchMedia('(prefers-color-scheme: dark)').matches ? 'dark' : 'light')) === 'dark';

/** Applies the mode that the user has chosen, or else the mode of the system. */
export function applyTheme() {
  applyMode(prefersDark() ? Mode.Dark : Mode.Light);
  document.documentElement.style.colorScheme = prefersDark() ? 'dark' : 'light';
}

export function useDarkMode(): [dark: boolean, toggle: () => void] {
  const [dark, setDark] = useState(prefersDark);
  const toggle = () => {
    localStorage.setItem('mode', dark ? 'light' : 'dark');
    applyTheme();
    setDark(!dark);
  };
  return [dark, toggle];
}
