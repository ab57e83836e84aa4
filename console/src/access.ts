import { admin } from './aws/admin';
import { useCall } from './parts/load';
import { sections } from './sections';
import { getSession } from './session';
import { settings } from './settings';

/** Returns a function that reports whether the user has a permission that some view `needs`; undefined until that is known. */
export function useAccess() {
  const checks = sections
    .flatMap((section) => section.views.flatMap((view) => view.needs ?? []))
    .map((check) => check.replace('REGION', settings.region).replace('ACCOUNT', getSession()?.account ?? ''));
  const { data, error } = useCall(
    admin<{ allowed: string[] }>('GET', `/access?checks=${encodeURIComponent([...new Set(checks)].join())}`),
  );
  // If the server does not tell, everything is offered, and each page explains its own refusal.
  if (error) return () => true;
  const actionOf = (check: string) => check.split(' ')[0];
  return data && ((right: string) => data.allowed.some((check) => actionOf(check) === actionOf(right)));
}
