const inPage = require('./snowplow-page.cjs')
const [gateway, key] = process.argv.slice(2)

// Three people use one browser in turn. Each fills a cart as a guest, then signs in and checks out.
inPage(`${gateway}/${key}`, async (snowplow, stored) => {
  const hat = { id: 'hat', price: 20, quantity: 2, currency: 'EUR' }
  const scarf = { id: 'scarf', price: 25, currency: 'EUR' }
  let sent = 0
  // The visits lie back far enough for the checkout's wait to be over, and not for their sessions.
  const start = Date.now() - 16 * 60_000
  const send = (track, fields) => track({ ...fields, timestamp: { type: 'ttm', value: start + 1000 * ++sent } })
  const cart = (...products) => ({ products, total_value: 65, currency: 'EUR' })
  const endings = {
    abandons: () => send(snowplow.trackRemoveFromCart, cart(hat)),
    buys() {
      send(snowplow.trackTransaction, { transaction_id: 'A1', revenue: 65, currency: 'EUR', payment_method: 'card', products: [hat, scarf] })
      send(snowplow.trackCheckoutStep, { step: 4 })
    },
    empties: () => send(snowplow.trackRemoveFromCart, cart(hat, scarf)),
  }
  for (const [user, end] of Object.entries(endings)) {
    snowplow.setUserId(null)
    send(snowplow.trackPageView)
    send(snowplow.trackAddToCart, cart(hat, scarf))
    snowplow.setUserId(user)
    send(snowplow.trackCheckoutStep, { step: 1 })
    end()
    await stored(sent)
  }
  snowplow.enableAnonymousTracking({ options: { withServerAnonymisation: true } })
  send(snowplow.trackPageView)
  await stored(sent)
})
