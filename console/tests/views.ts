import { existsSync, readdirSync, readFileSync } from 'node:fs';
import type { Page } from '@playwright/test';

/** The URL patterns of all sections, so that a new view is tested without being listed here. */
export const patterns = readdirSync('src')
  .map((dir) => `src/${dir}/index.ts`)
  .filter(existsSync)
  .flatMap((file) => [...readFileSync(file, 'utf8').matchAll(/path: '([^']+)'/g)].map(([, path]) => path as string));

/** Returns the URLs in the navigation, also of folded sections. */
export async function navigationURLs(page: Page) {
  const links = page.getByRole('navigation', { name: 'Services' }).getByRole('link', { includeHidden: true });
  await links.nth(2).waitFor({ state: 'attached' }); // the sections follow when the permissions are known
  return [...new Set(await links.evaluateAll((all) => all.map((a) => a.getAttribute('href') ?? '')))];
}

/** Moves to a view as a link does, without loading the console again. */
export async function move(page: Page, url: string) {
  await page.evaluate(async (to) => {
    history.pushState(null, '', to);
    await new Promise(requestAnimationFrame);
  }, url);
}
