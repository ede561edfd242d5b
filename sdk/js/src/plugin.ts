// The entry point of /v1/plugin.js, which copies the events of Segment's or RudderStack's SDK to its gateway.

import { followLife } from './life.js'
import { createQueue } from './queue.js'

const script = new URL((document.currentScript as HTMLScriptElement).src)
const life = followLife()
// The events of a prerendered page happen when the visitor opens it. The queue holds them until then.
life.on((before) => before === 'prerendered' && queue.update((event) => ({ ...event, timestamp: new Date() })))
const queue = createQueue(new URL('batch' + script.search, script).href, life)

let analytics: { user(): { id(): unknown; anonymousId(): unknown } }
const segment: Record<string, unknown> = {
  name: 'Usher',
  type: 'destination',
  version: '1.0.0',
  isLoaded: () => true,
  load: async (_: unknown, instance: typeof analytics) => void (analytics = instance),
}
const rudderstack: Record<string, unknown> = { isReady: () => true }
for (const type of ['track', 'page', 'screen', 'identify', 'group', 'alias']) {
  segment[type] = (context: { event: Record<string, unknown> }) => {
    // These are the ids that Segment's own destination fills in.
    const user = analytics.user()
    const event = { ...context.event }
    event.userId ||= user.id()
    event.anonymousId ||= user.anonymousId()
    if (type === 'alias') event.previousId ||= user.id() || event.anonymousId
    queue.add(event)
    return context
  }
  rudderstack[type] = (_analytics: unknown, _logger: unknown, event: { message: object }) => queue.add(event.message)
}
Object.assign(window, { usherPlugin: { segment, rudderstack } })
