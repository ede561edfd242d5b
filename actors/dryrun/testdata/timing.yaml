# Sales, announcements and quiet hours. The causes of their transitions are tested in package session.
audience: sale-banner
when: {event: Product Viewed, within: 30d}
linger: 2d
schedule: {start: 2027-11-26, end: 2027-11-30, tz: Europe/Paris}
tests:
  - name: an earlier viewer is a member from the first day through the last, without linger
    start: "2027-11-20T00:00:00Z"
    timeline: [{at: 0s, track: Product Viewed}, {at: 40d}]
    expect: [{at: 5d23h, entered: true}, {at: 10d23h, exited: true}]
  - name: a new viewer enters at once
    start: "2027-11-27T00:00:00Z"
    timeline: [{at: 1h, track: Product Viewed}]
    expect: [{at: 1h, entered: true}, {at: 3d23h, exited: true}]
  - name: nobody enters at the end
    start: "2027-11-30T23:00:00Z"
    timeline: [{at: 0s, track: Product Viewed}, {at: 2d}]
    expect: []
---
audience: sale-announcement
follow: true
when: {audience: sale-banner}
schedule: {start: 2027-11-26, tz: Europe/Paris, announce: true}
enter_during: {hour: {gte: 9, lt: 21}, tz: {trait: timezone, else: Europe/Paris}}
max_entries: {count: 1, per: lifetime, new_entries_only: true}
tests:
  - name: Paris waits for the morning
    start: "2027-11-25T00:00:00Z"
    timeline: [{at: 0s, track: Product Viewed}]
    expect: [{at: 1d8h, entered: true}, {at: 5d23h, exited: true}]
  - name: New York does not
    start: "2027-11-25T00:00:00Z"
    traits: {timezone: America/New_York}
    timeline: [{at: 0s, track: Product Viewed}]
    expect: [{at: 23h, entered: true}]
---
audience: boot-price-drop
when: {event: Product Viewed, where: {product_id: boot, price: {gt: 79}}, since: Order Completed, within: 30d}
schedule: {start: 2026-01-05T10:00, end: 2026-01-06, announce: true}
max_entries: {count: 1, per: lifetime, new_entries_only: true}
tests:
  - name: a view before the sign-in counts
    timeline:
      - {at: 0s, track: Product Viewed, anonymousId: a1, properties: {product_id: boot, price: 99}}
      - {at: 1d, identify: {}, userId: ann, anonymousId: a1}
    expect: [{at: 4d10h, key: ann, entered: true}, {at: 6d, key: ann, exited: true}]
  - name: the announcement is a new entry, so it uses up the limit
    timeline:
      - {at: 0s, track: Product Viewed, properties: {product_id: boot, price: 99}}
      - {at: 4d11h, track: Order Completed}
      - {at: 4d12h, track: Product Viewed, properties: {product_id: boot, price: 99}}
      - {at: 7d}
    expect: [{at: 4d10h, entered: true}, {at: 4d11h, exited: true}]
  - name: a viewer of the new price is not told
    timeline: [{at: 4d11h, track: Product Viewed, properties: {product_id: boot, price: 79}}, {at: 7d}]
    expect: []
---
audience: silent-start
when: {event: Product Added, since: Order Completed, within: 30d}
schedule: {start: 2026-01-05}
max_entries: {count: 1, per: lifetime, new_entries_only: true}
tests:
  - name: without announce the first entry is not new, so the limit allows another
    timeline: [{at: 1d, track: Product Added}, {at: 5d, track: Order Completed}, {at: 6d, track: Product Added}]
    expect: [{at: 4d, entered: true}, {at: 5d, exited: true}, {at: 6d, entered: true}]
---
audience: next-day-reminder
when: {event: Product Added, since: Order Completed, within: 3d}
hold_for: 1d
enter_during: {hour: {gte: 9, lt: 21}, tz: {trait: timezone, else: UTC}}
tests:
  - name: a night neither restarts the wait nor ends the membership
    timeline: [{at: 15h, track: Product Added}]
    expect: [{at: 1d15h, entered: true}, {at: 3d15h, exited: true}]
  - name: an order at night cancels the entry
    timeline: [{at: 22h, track: Product Added}, {at: 2d3h, track: Order Completed}, {at: 5d}]
    expect: []
  - name: the clocks go forward
    start: "2027-03-26T00:00:00Z"
    traits: {timezone: Europe/Paris}
    timeline: [{at: 22h, track: Product Added}]
    expect: [{at: 2d7h, entered: true}]
  - name: a sign-in at night keeps the wait
    timeline: [{at: 22h, track: Product Added, anonymousId: a1}, {at: 2d1h, identify: {}, userId: ann, anonymousId: a1}]
    expect: [{at: 2d9h, key: ann, entered: true}]
  - name: a zone that arrives during the wait moves the morning
    timeline: [{at: 22h, track: Product Added}, {at: 1d23h, traits: {timezone: Asia/Tokyo}}]
    expect: [{at: 2d, entered: true}]
---
audience: checkout-reminder
when: {all: [{event: Checkout Started, within: 1d}, {not: {session: events, gte: 1}}]}
hold_for: 30m
max_entries: {count: 1, within: 7d, new_entries_only: true}
enter_during: {hour: {gte: 9, lt: 21}}
tests:
  - name: a visit at night does not use up the only entry
    timeline: [{at: 21h, track: Checkout Started}, {at: 23h, page: Home}]
    expect: [{at: 1d9h, entered: true}, {at: 1d21h, exited: true}]
---
audience: short-window
when: {event: Search Failed, within: 2h}
enter_during: {hour: {gte: 9, lt: 21}}
tests:
  - name: a rule that ends before the morning admits nobody, of which validate warns
    timeline: [{at: 22h, track: Search Failed}, {at: 3d}]
    expect: []
---
audience: outdated-app
when: {last: context.app.version, of: {type: screen}, within: 30d, lt: "1.10.0", version: true}
tests:
  - name: a server's event does not hide the device
    timeline:
      - {at: 0s, screen: Home, context: {app: {version: 1.9.3}}}
      - {at: 1m, track: Email Delivered}
      - {at: 5m, screen: Home, context: {app: {version: 1.10.0}}}
    expect: [{at: 0s, entered: true}, {at: 5m, exited: true}]
