import { expect, test } from './fixtures';
import { move, navigationURLs, patterns } from './views';

/** Views that make no call until the user asks for something. */
const forms = /simulator|uploads/;

test('every list tells a user without access what is not allowed', async ({ ui, page, server }) => {
  const [request] = await Promise.all([page.waitForRequest(/v1\/access/), ui.open('/')]);
  const checks = new URL(request.url()).searchParams.get('checks')?.split(',');
  const urls = await navigationURLs(page);
  await ui.open('/', await server.user('nobody'));
  await expect(ui.region('Welcome')).toContainText('aureole:GetAccountUsage');
  await expect(page.getByRole('heading', { name: /Running instances|Recent events/ })).toHaveCount(0);
  await expect(page.getByText('You are not allowed')).toHaveCount(0);
  for (const url of urls.filter((url) => url !== '/' && url !== '/s3/buckets' && !forms.test(url))) {
    await move(page, url);
    const refusal = page.getByRole('alert').filter({ hasText: 'You are not allowed to do this' }).first();
    await expect(refusal.getByRole('link', { name: 'why?' }), url).toBeVisible();
    await expect(refusal, url).toContainText(/request ID \S+/);
    await ui.loaded(); // a lower part of the page may have been refused first
    const [, action, arn] = (await refusal.innerText()).match(/perform: (\S+)(?: on resource: (arn:\S+))?/) ?? [];
    if (!url.startsWith('/operator/')) expect(checks, `what ${url} needs`).toContain(arn ? `${action} ${arn}` : action);
    await expect(page.getByRole('heading', { level: 1 }), url).toBeVisible();
  }
  await expect(page.getByRole('navigation', { name: 'Services' }).locator('a:not([href="/"])')).toHaveCount(0);
});

test('the page of every resource says when the resource has gone @long', async ({ ui, page, server }) => {
  const prefixes = `instances:i key-pairs:key launch-templates:lt templates:lt images:ami volumes:vol snapshots:snap
    security-groups:sg addresses:eipalloc vpcs:vpc subnets:subnet route-tables:rtb internet-gateways:igw
    network-acls:acl network-interfaces:eni interfaces:eni egress-only-gateways:eigw nat-gateways:nat peerings:pcx
    endpoints:vpce prefix-lists:pl dhcp-options:dopt flow-logs:fl reachability:nip spot-requests:sir fleets:fleet
    spot-fleets:sfr balancers:web classic:web target-groups:web zones:Z`;
  await ui.open('/');
  const { account } = await server.signIn();
  const arns: Record<string, string> = {
    topics: `arn:aws:sns:us-east-1:${account}:gone`,
    'change-sets': `arn:aws:cloudformation:us-east-1:${account}:changeSet/gone/1`,
  };
  for (const pattern of patterns.filter((p) => /^\/[^/]+\/[^/]+\/:\w+$/.test(p))) {
    const kind = pattern.split('/')[2];
    const prefix = prefixes.match(`(?:^|\\s)${kind}:(\\w+)`)?.[1];
    const uuid = '01234567-89ab-cdef-0123-456789abcdef';
    const id = prefix ? `${prefix}-${kind?.endsWith('fleets') ? uuid : '0123456789abcdef0'}` : uuid;
    await move(page, pattern.replace(/:\w+/, encodeURIComponent(arns[kind ?? ''] ?? id)));
    await expect(page.getByRole('main'), pattern).toContainText(/does not exist|no longer/);
  }
  await move(page, '/nowhere');
  await expect(page.getByRole('heading', { name: 'Page not found' })).toBeVisible();
});

test('every list says when the server is down, and works again when it is back @long', async ({ ui, page, server }) => {
  await ui.open('/');
  const urls = (await navigationURLs(page)).filter((url) => !forms.test(url));
  // The first half of the views has its code in the browser, and shows the failure of a call.
  for (const url of urls.slice(0, urls.length / 2)) {
    await move(page, url);
    await expect(page.getByRole('heading', { level: 1 }), url).toBeVisible();
  }
  await server.stop();
  for (const url of urls) {
    await move(page, url);
    await expect(page.getByRole('alert').first(), url).toContainText('The server does not respond');
  }
  await server.start();
  await page.getByRole('button', { name: 'Try again' }).first().click();
  await expect(page.getByRole('heading', { level: 1 })).toBeVisible();
  await expect(page.getByText('The server does not respond')).toHaveCount(0);
});

test('a page does not wait for ever for a server that hangs @long', async ({ ui, page, server }) => {
  await ui.open('/ec2/key-pairs');
  await expect(page.getByText('There are none.')).toBeVisible();
  server.process?.kill('SIGSTOP');
  await ui.act('Reload');
  await expect(page.getByRole('alert')).toContainText('The request timed out');
  await move(page, '/iam/users'); // whose code has to be loaded
  await expect(page.getByRole('heading', { name: 'Key pairs' })).toHaveCount(0);
  await expect(page.getByRole('alert')).toContainText('The request timed out');
});

test('every list passes axe-core @long', async ({ ui, page }) => {
  test.slow();
  await ui.open('/');
  for (const url of await navigationURLs(page)) {
    await move(page, url);
    await expect(page.getByRole('heading', { level: 1 }), url).toBeVisible();
    await ui.inspect(`list${url.replaceAll('/', '-')}`);
    await expect(page.getByRole('alert').filter({ hasText: /\S/ }), url).toHaveCount(0);
  }
});

test('the page runs no inline script and reaches no other site', async ({ page, server }) => {
  await page.goto(server.endpoint);
  await expect(page).toHaveURL(`${server.console}/`);
  const refused = await page.evaluate(
    async (elsewhere) => {
      const directives: string[] = [];
      const all = new Promise((resolve) => {
        document.addEventListener(
          'securitypolicyviolation',
          (e) => directives.push(e.effectiveDirective) === 3 && resolve(0),
        );
      });
      document.body.append(Object.assign(document.createElement('script'), { textContent: 'document.title = "ran"' }));
      document.body.append(Object.assign(new Image(), { src: elsewhere }));
      await fetch(elsewhere).catch(Boolean);
      await all;
      return directives.sort();
    },
    server.endpoint.replace('127.0.0.1', 'elsewhere.test'),
  );
  expect(refused).toEqual(['connect-src', 'img-src', 'script-src-elem']);
  expect(await page.title()).not.toBe('ran');
});
