/** What the server writes into the page. The endpoint is an origin, such as http://127.0.0.1:9000. */
export const settings: { endpoint: string; region: string } = JSON.parse(
  // Tests import modules without a page.
  globalThis.document?.querySelector<HTMLMetaElement>('meta[name=settings]')?.content ?? '{}',
);
