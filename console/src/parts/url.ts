import { navigate, useSearch } from 'wouter/use-browser-location';

export { navigate };

/** Builds a URL of the console. Parameters without a value are left out. */
export function url(path: string, parameters: Record<string, string | undefined> = {}) {
  const query = new URLSearchParams(Object.entries(parameters).filter((p): p is [string, string] => !!p[1]));
  return query.size > 0 ? `${path}?${query}` : path;
}

/** Like useState, for a parameter of the URL. A change adds no entry to the history. */
export function useParameter(name: string): [string, (value: string) => void] {
  const set = (value: string) => {
    const others = Object.fromEntries(new URLSearchParams(location.search));
    navigate(url(location.pathname, { ...others, [name]: value }), { replace: true });
  };
  return [new URLSearchParams(useSearch()).get(name) ?? '', set];
}
