import { defineConfig } from '@playwright/test'

// The browser reaches loopback only.
const args = ['--no-sandbox', '--disable-background-networking', '--no-proxy-server', '--host-resolver-rules=MAP *.shop.test 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1']

// Chromium's headless shell needs less CPU than the whole browser, and neither should emulate a GPU.
const executablePath = process.env.CHROMIUM_SHELL || (process.env.CHROMIUM ?? '/usr/bin/chromium')
args.push('--disable-gpu')

// The browser is the system's own. Every wait is for something that happens;
// the limits are only reached when it does not.
export default defineConfig({
  testDir: 'tests',
  testMatch: process.env.PICTURES ? ['pictures.ts', 'tutorial.spec.ts', 'sale.spec.ts'] : process.env.NEXTJS ? 'nextjs.ts' : '*.spec.ts',
  timeout: 180_000,
  expect: { timeout: 60_000 },
  workers: process.env.PICTURES ? 1 : 2,
  reporter: 'list',
  use: {
    launchOptions: { executablePath, args },
    viewport: { width: 1440, height: 900 },
  },
})
