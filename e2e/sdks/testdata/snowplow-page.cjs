const { open } = require('./browser.cjs')

/**
 * Runs a function in a page that has Snowplow's tracker and e-commerce plugin. The function gets their API, `stored`
 * and the argument. `stored(n)` waits until the gateway has acknowledged n events in all.
 */
module.exports = async function inPage(collector, visit, argument) {
  const { page, close } = await open(`<title>Hats</title>
<script src="/sdk/@snowplow/browser-tracker/dist/index.umd.min.js"></script>
<script src="/sdk/@snowplow/browser-plugin-snowplow-ecommerce/dist/index.umd.min.js"></script>
<script>
  const api = { ...snowplowBrowserTracking, ...snowplowEcommerceAccelerator }
  let acknowledged = 0
  api.newTracker('usher', '${collector}', {
    plugins: [api.SnowplowEcommercePlugin()],
    onRequestSuccess: (events) => (acknowledged += events.length),
  })
  async function stored(events) {
    while (acknowledged < events) {
      api.flushBuffer() // the tracker retries only when it next sends
      await new Promise((then) => setTimeout(then, 50))
    }
  }
</script>`)
  await page.evaluate(`(${visit})(api, stored, ${JSON.stringify(argument)})`)
  await close()
}
