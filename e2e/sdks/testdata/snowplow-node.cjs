const { setTimeout: sleep } = require('node:timers/promises')
const { newTracker, buildSelfDescribingEvent } = require('@snowplow/node-tracker')
const [gateway, key, user, events] = process.argv.slice(2)

let stored = 0
const tracker = newTracker(
  { namespace: 'usher', appId: 'test' },
  { endpoint: `${gateway}/${key}`, bufferSize: 5, onRequestSuccess: (batch) => (stored += batch.length) },
)
tracker.setUserId(user)

async function send() {
  for (let i = 1; i <= +events; i++) {
    tracker.track(buildSelfDescribingEvent({ event: { schema: 'iglu:com.example/Tick/jsonschema/1-0-0', data: { i } } }))
    while (i % 5 === 0 && stored < i) {
      await tracker.flush() // the tracker retries only when it next sends
      await sleep(50)
    }
  }
}
send()
