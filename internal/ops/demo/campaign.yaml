# The shop page's visitors. Nobody is held out, so everybody who tries the demo gets the reminder.
audience: cart-reminder
name: Cart reminder
description: Visitors of the shop page who left a checkout unpaid for 10 seconds.
public: false
when:
  sequence:
    - {event: Checkout Started, where: {products: {exists: true}, simulated: {exists: false}}}
    - {absent: Order Completed, for: 1s}
  lasts: 29s
hold_for: 9s
carry:
  cart: {last: products, of: Checkout Started, within: 1h}
---
destination: cart-reminder
description: Sends the reminder to the inbox on the shop page.
audience: cart-reminder
url: INBOX_URL
mode: trigger
map:
  to: {formula: key}
  subject: {formula: '"Still thinking about " + data.cart.map(p, p.name).join(" and ") + "?"'}
  cart: {formula: data.cart}
---
# The same campaign, measured. A simulated visitor is more likely to order after a reminder.
audience: cart-reminder-simulated
name: Cart reminder (simulated visitors)
description: Simulated data. The demo's scripted visitors order more often once a reminder has reached their inbox.
public: false
when:
  sequence:
    - {event: Checkout Started, where: {simulated: true}}
    - {absent: Order Completed, for: 1s}
  lasts: 29s
hold_for: 9s
carry:
  cart: {last: products, of: Checkout Started, within: 1h}
holdout: {percent: 50}
goal: {event: Order Completed, within: 10s, sum: total}
---
destination: cart-reminder-simulated
description: Sends the reminder to the simulated visitors.
audience: cart-reminder-simulated
url: INBOX_URL
mode: trigger
map:
  to: {formula: key}
  subject: Your cart is waiting
  cart: {formula: data.cart}
---
consent: newsletter
resubscribe: explicit
---
# For the campaigns that you launch in the console.
channel: inbox
description: The inbox on the shop page. Tests appear there too.
url: INBOX_URL
address: {trait: email}
consent: newsletter
limit: {count: 3, within: 1m}
test_addresses: [team@shop.example]
