import { appendFileSync } from 'node:fs';
import { test as base, expect, type Locator, type Page } from '@playwright/test';
import axe from 'axe-core';
import { type Keys, Server } from './server';

export { expect };

/** Markup that opens an alert if a page takes it for more than text. Every flow fails on an alert. */
export const markup = '<img src=x onerror=alert(1)>';

/** The console in a browser, as a user sees it. */
export class Console {
  constructor(
    readonly page: Page,
    readonly server: Server,
  ) {}

  /** Opens a view, signed in as the root or as the owner of the keys. */
  async open(path: string, keys?: Keys) {
    const session = JSON.stringify(await this.server.signIn(keys));
    await this.page.goto(`${this.server.console}/assets/none`);
    await this.page.evaluate((value) => localStorage.setItem('session', value), session);
    await this.page.goto(this.server.console + path);
  }

  get dialog() {
    return this.page.getByRole('dialog');
  }

  /** The ID of the resource whose page is open. */
  get id() {
    return new URL(this.page.url()).pathname.split('/').at(-1) ?? '';
  }

  async tab(name: string) {
    await this.page.getByRole('tab', { name }).click();
  }

  /** Starts an action and submits its dialog unchanged. */
  async confirm(name: string, notice: string) {
    await this.act(name);
    await this.submit(name, notice);
  }

  /** Returns a table or panel by its title. */
  region(name: string) {
    return this.page.getByRole('region', { name, exact: true }).first();
  }

  /** Finds rows by their text, or by the ID behind a name. */
  row(text: string | RegExp) {
    const rows = this.page.getByRole('row');
    return rows.filter({ hasText: text }).or(rows.filter({ has: this.page.getByTitle(text, { exact: true }) }));
  }

  async select(id: string) {
    await this.page.getByRole('checkbox', { name: `Select ${id}` }).check();
  }

  /** Starts an action by its button, or by the menu "Actions". It also follows a link by its text or resource ID. */
  async act(name: string, within: Locator = this.page.getByRole('main')) {
    const button = within
      .getByRole('button', { name, exact: true })
      .or(within.getByRole('link', { name, exact: true }))
      .or(within.getByRole('link').getByTitle(name, { exact: true }));
    const menu = within.getByRole('button', { name: 'Actions', exact: true });
    await button.or(menu).first().waitFor();
    if (await button.count()) return button.first().click();
    await menu.first().click();
    await this.page.getByRole('menuitem', { name, exact: true }).click();
  }

  async fill(label: string, value: string) {
    await this.page.getByLabel(label, { exact: true }).last().fill(value);
  }

  /** Chooses an option of a SelectField or MultiselectField. */
  async choose(label: string, option: string | RegExp) {
    await this.page
      .getByRole('button', { name: new RegExp(`^${label}`) })
      .last()
      .click();
    const filter = this.page.getByRole('combobox', { name: 'Filter', exact: true });
    if (typeof option === 'string' && (await filter.count())) await filter.fill(option);
    await this.page.getByRole('option', { name: option }).first().click();
    const staysOpen = this.page.locator('[role=listbox][aria-multiselectable=true]').filter({ visible: true });
    if (await staysOpen.count()) await this.page.keyboard.press('Escape');
  }

  /** Adds a tag to the resource whose page is open, checks the stored tags, and removes the tag again. */
  async tagAndUntag(stored: () => Promise<unknown>) {
    await this.tab('Tags');
    await this.act('Edit tags', this.region('Tags'));
    await this.act('Add tag', this.dialog);
    await this.fill('Tag key', 'team');
    await this.fill('Tag value', 'blue');
    await this.submit('Save', 'The tags are saved');
    await expect(this.row('team')).toContainText('blue');
    expect(await stored()).toMatchObject([{ Key: 'team', Value: 'blue' }]);
    await this.act('Edit tags');
    await this.dialog.getByRole('button', { name: 'Remove' }).click();
    await this.submit('Save', 'The tags are saved');
    expect((await stored()) ?? []).toEqual([]);
  }

  /** Submits the open dialog, and waits for the notice of success if one is given. */
  async submit(name: string, notice?: string | RegExp) {
    if (process.env.COMMAND_LINES) {
      const text = await this.page.getByRole('figure', { name: 'command line' }).last().locator('pre').innerText();
      appendFileSync(process.env.COMMAND_LINES, `${JSON.stringify(text)}\n`);
    }
    await this.page.getByRole('button', { name, exact: true }).last().click();
    if (!notice) return;
    await expect(this.page.getByRole('status').filter({ hasText: notice }).first()).toBeVisible();
    await expect(this.dialog.filter({ hasNot: this.page.getByRole('button', { name: 'Done' }) })).toHaveCount(0);
  }

  /** Waits until no part of the view is loading. */
  async loaded() {
    await expect(this.page.getByText('Loading', { exact: true }).filter({ visible: true })).toHaveCount(0);
  }

  /** Checks the view with axe-core. With SCREENSHOTS=DIR, it does so in both modes and widths, and saves pictures. */
  async inspect(name: string) {
    const { page } = this;
    await this.loaded();
    await page.evaluate(axe.source);
    const check = async (look: string) => {
      const { violations } = await page.evaluate(() =>
        (window as unknown as { axe: typeof axe }).axe.run({ resultTypes: ['violations'] }),
      );
      const serious = violations.filter((v) => v.impact === 'serious' || v.impact === 'critical');
      expect(
        serious.map((v) => `${v.id}: ${v.nodes[0]?.html}`),
        `violations in ${look}`,
      ).toEqual([]);
    };
    const dir = process.env.SCREENSHOTS;
    if (!dir) return check(name);
    for (const [width, colorScheme] of [
      [390, 'light'],
      [390, 'dark'],
      [1440, 'dark'],
      [1440, 'light'],
    ] as const) {
      await page.setViewportSize({ width, height: 900 });
      await page.emulateMedia({ colorScheme });
      await page.waitForTimeout(400); // Cloudscape measures its containers after a change of size
      const look = `${name}-${width}-${colorScheme}`;
      await page.screenshot({ path: `${dir}/${look}.png` });
      expect(await page.evaluate(() => document.documentElement.scrollWidth), look).toBeLessThanOrEqual(width);
      await check(look);
    }
  }
}

/** Each flow has a server of its own. It fails on an uncaught error, an alert, or a breach of the security policy. */
export const test = base.extend<{ flags: string[]; server: Server; ui: Console }>({
  flags: [[], { option: true }],
  server: async ({ flags }, use) => {
    const server = await Server.start(...flags);
    await use(server);
    await server.remove();
  },
  ui: async ({ page, server }, use) => {
    const problems: string[] = [];
    page.on('pageerror', (error) => problems.push(error.stack ?? error.message));
    page.on('dialog', (dialog) => {
      if (dialog.type() !== 'beforeunload') problems.push(`a script opened a dialog: ${dialog.message()}`);
      void dialog.accept();
    });
    page.on('console', (message) => {
      const own = message.location().url.startsWith(server.console);
      if (own && message.text().includes('Content Security Policy')) problems.push(message.text());
    });
    await use(new Console(page, server));
    expect(problems).toEqual([]);
  },
});
