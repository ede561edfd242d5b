const inPage = require('./snowplow-page.cjs')
const [gateway, key, user, events] = process.argv.slice(2)

inPage(`${gateway}/${key}`, async (snowplow, stored, { user, events }) => {
  const products = ['hat', 'scarf'].map((id) => ({ id, price: 20, currency: 'EUR' }))
  for (let i = 1; i <= events; i++) {
    if (i > events / 2) snowplow.setUserId(user)
    snowplow.trackStructEvent({ category: 'test', action: 'Tick', value: i })
    snowplow.trackAddToCart({ products, total_value: 40 * i, currency: 'EUR' })
    if (i % 5 === 0) await stored(2 * i)
  }
}, { user, events: +events })
