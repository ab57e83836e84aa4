import { existsSync } from 'node:fs';
import { defineConfig } from '@playwright/test';

const onPath = (name: string) =>
  process.env.PATH?.split(':')
    .map((dir) => `${dir}/${name}`)
    .find(existsSync);

// Flows with a tag run only if TAGS names it: see README.md.
const tags = process.env.TAGS;

// The SDK warns in every worker that its later versions need a newer Node.js.
process.env.AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED = 'true';

export default defineConfig({
  testDir: 'tests',
  ...(tags ? { grep: new RegExp(tags) } : { grepInvert: /@long|@guest|@bench/ }),
  workers: Number(process.env.WORKERS ?? 1),
  forbidOnly: true,
  timeout: 180_000,
  expect: { timeout: 30_000 },
  reporter: 'list',
  use: {
    actionTimeout: 30_000,
    viewport: { width: 1440, height: 900 },
    reducedMotion: 'reduce',
    screenshot: 'only-on-failure',
    launchOptions: {
      executablePath: process.env.CHROMIUM ?? onPath('chromium-headless-shell') ?? onPath('chromium'),
      args: ['--disable-gpu', '--disable-quic', '--host-resolver-rules=MAP *.test 127.0.0.1'],
    },
  },
});
