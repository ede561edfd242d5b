- {consent: newsletter}
- {cap: mail, audiences: [reminder], max_entries: {count: 1, within: 7d}}
- {entity: order, id: order_id, events: ["Order *"], owned: true, created_by: Order Completed}
- {attribute: email, value: {trait: email}}
- {audience: subscribed, when: {trait: newsletter, eq: true}}
- {audience: wishing, when: {event: Product Wished, within: lifetime}}
- {audience: comparing, when: {event: Comparison Opened, since: Comparison Closed, within: 1d}}
- {audience: hesitating, when: {event: Cart Viewed, within: 12h, count: {gte: 2}}}
- audience: reminder
  when: {event: Checkout Started, since: Order Completed, within: 2d}
  hold_for: 15m
  holdout: {percent: 10, new_entries_only: true}
  goal: {event: Order Completed, within: 7d, sum: total}
  tests:
    - timeline: [{at: 0s, track: Checkout Started}]
      expect: [{at: 15m, entered: true}]
- audience: review
  scope: order
  when: {all: [{event: Order Delivered, within: 10d}, {event: Order Refunded, within: lifetime, count: 0}]}
  hold_for: 96h30m # longer than the log's retention
- {sync: customers, directory: exports, path: customers.jsonl, key: id, every: 12h}
- destination: reminder
  audience: reminder
  mode: trigger
  require: subscribed
  url: RECEIVER/mail
  map: {to: {formula: user.email}, about: checkout}
- {channel: letters, url: RECEIVER/mail, address: {trait: email}, consent: newsletter, limit: {count: 1, within: 7d}}
- {destination: review, audience: review, channel: letters, map: {about: {formula: key}}}
- {destination: crm, audience: loyal, url: RECEIVER/mirror, on_erasure: remove}
