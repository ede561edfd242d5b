// Code that sends a site's events to a gateway.

export interface Snippet {
  title: string
  hint: string
  code: string
}

const analyticsScript = 'https://cdn.jsdelivr.net/npm/@segment/analytics-next@1.84.3/dist/umd/index.js'

/** Returns the snippets, or none if the URL or key has a character that HTML, JavaScript or a shell would interpret. */
export function snippets(gateway: string, key: string): Snippet[] {
  const url = gateway.replace(/\/+$/, '')
  if (!/^https?:\/\/[\w.:[\]-]+(\/[\w.~%/-]*)?$/.test(url) || !/^[\w-]+$/.test(key)) return []
  return [
    {
      title: 'Website',
      hint: 'Paste this into every page of a site without Segment. It records page views; call analytics.track("Order Completed") for your own events.',
      code: `<script src="${analyticsScript}"></script>
<script src="${url}/v1/usher.js?writeKey=${key}"></script>
<script>
  window.analytics = AnalyticsNext.AnalyticsBrowser.load({ writeKey: "${key}", cdnURL: "${url}" });
  analytics.page();
</script>`,
    },
    {
      title: 'Website with Segment',
      hint: 'Paste this after the Segment snippet, and move its analytics.page() call below. Your destinations keep working.',
      code: `<script src="${url}/v1/plugin.js?writeKey=${key}"></script>
<script>
  if (window.usherPlugin) analytics.register(usherPlugin.segment);
</script>`,
    },
    {
      title: 'Website with Snowplow',
      hint: 'Add this after your own newTracker call, with the same options except postPath and eventMethod. On a prerendered page, start both after prerenderingchange. Your pipeline keeps working.',
      code: `snowplow("newTracker", "usher", "${url}/${key}", { /* your options */ });`,
    },
    {
      title: 'Terminal',
      hint: 'Run this to send one test event.',
      code: `curl -u ${key}: '${url}/v1/track' \\
  -d '{"event": "Product Viewed", "anonymousId": "test-visitor"}'`,
    },
  ]
}
