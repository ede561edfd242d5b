// A site whose SDK sends to its vendor's collector, with Usher's plugin beside it.
const { send } = require('./browser.cjs')
const [sdk, vendor, gateway, key, calls] = process.argv.slice(2)
const setup = {
  segment: `
    const analytics = AnalyticsNext.AnalyticsBrowser.load({ writeKey: 'vendor-key', cdnURL: '${vendor}' })
    if (window.usherPlugin) analytics.register(usherPlugin.segment)`,
  rudderstack: `
    import { RudderAnalytics } from '/sdk/@rudderstack/analytics-js/dist/npm/modern/bundled/esm/index.mjs'
    const analytics = new RudderAnalytics()
    if (window.usherPlugin) analytics.addCustomIntegration('usher-destination', usherPlugin.rudderstack)
    analytics.load('vendor-key', '${vendor}', { configUrl: '${vendor}' })`,
}[sdk]
send(`<script src="/sdk/@segment/analytics-next/dist/umd/index.js"></script>
<script src="${gateway}/v1/plugin.js?writeKey=${key}"></script>
<script type="module">${setup}
  await analytics.page()
  await analytics.track('Tick')
  await analytics.identify('${sdk}', { plan: 'pro' })
  await analytics.track('Tick')
  await analytics.track('Tick')
</script>`, 2 * calls)
