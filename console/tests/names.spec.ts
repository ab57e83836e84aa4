import { expect, markup, test } from './fixtures';

test('a public zone gets a record, and says that it is not served', async ({ ui, page }) => {
  await ui.open('/route53/zones');
  await ui.act('Create hosted zone');
  await ui.fill('Domain name', 'shop.test');
  await ui.submit('Create hosted zone', 'is created');
  await page.getByRole('link', { name: 'shop.test.' }).click();
  await expect(page.getByText('No. A public zone is served only')).toBeVisible();
  await ui.act('Create record');
  await ui.fill('Name', '*.shop.test');
  await ui.fill('Values', '192.0.2.1\n192.0.2.2');
  await ui.submit('Create record', 'is saved');
  await expect(page.getByText('192.0.2.1, 192.0.2.2')).toBeVisible();
});

test('a secret is created, shown on request and deleted', async ({ ui, page }) => {
  await ui.open('/secretsmanager/secrets');
  await ui.act('Create secret');
  await ui.fill('Name', 'shop/db');
  await ui.fill('Value', markup);
  await ui.submit('Create secret', 'is created');
  await page.getByRole('link', { name: 'shop/db' }).click();
  await page.getByRole('button', { name: 'Show the decrypted value' }).click();
  await expect(page.getByText(markup)).toBeVisible();
  await ui.confirm('Delete', 'Deleted');
});
