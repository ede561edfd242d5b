// Three people of one account each complete a task. setup is code that the page runs first.
const { open } = require('./browser.cjs')
const [url, key, sdk, setup] = process.argv.slice(2)

const load = {
  segment: `const analytics = AnalyticsNext.AnalyticsBrowser.load({ writeKey: '${key}', cdnURL: '${url}' })`,
  jitsu: `const { jitsuAnalytics } = await import('/sdk/@jitsu/js/dist/jitsu.es.js')
    const analytics = jitsuAnalytics({ host: '${url}', writeKey: '${key}:x' })`,
}

async function main() {
  const { page, close } = await open('<script src="/sdk/@segment/analytics-next/dist/umd/index.js"></script>')
  page.on('pageerror', () => (process.exitCode = 1))
  await page.evaluate(`(async () => {
    ${load[sdk]}
    ${setup}
    for (const user of ['ann', 'bob', 'cy']) {
      await analytics.identify(user)
      await analytics.group('acme', { plan: 'free' })
      await analytics.track('Task Completed')
      await analytics.reset()
    }
  })()`)
  await close()
}
main()
