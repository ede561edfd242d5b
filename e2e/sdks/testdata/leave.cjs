// A visitor leaves the page while the plugin waits to retry an event.
const { open } = require('./browser.cjs')
const [gateway] = process.argv.slice(2)
open(`<script src="${gateway}/v1/plugin.js"></script>`).then(async ({ page }) => {
  const refused = page.waitForResponse((response) => response.status() === 429)
  await page.evaluate(() => usherPlugin.rudderstack.track(null, null, { message: { event: 'Left', userId: 'u' } }))
  await refused
  await page.goto('about:blank') // the test stops the browser
})
