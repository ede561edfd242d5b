# Each test must pass: see TestAttributeCases.
attribute: views
value: {event: Viewed, within: 10m}
tests:
  - name: counts a sliding window, and a late event as if it had been on time
    timeline:
      - {at: 1m, track: Viewed}
      - {at: 2m, track: Viewed}
      - {at: 3m, track: Viewed, timestamp: 30s}
    expect:
      - {at: 0s, attributes: {views: 0}}
      - {at: 3m, attributes: {views: 3}}
      - {at: 10m30s, attributes: {views: 2}}
      - {at: 12m, attributes: {views: 0}}
---
attribute: recent
value: {last: id, of: Viewed, keep: 3, within: 1h}
public: true
tests:
  - name: the newest distinct values, newest first
    timeline:
      - {at: 1s, track: Viewed, properties: {id: a}}
      - {at: 2s, track: Viewed, properties: {id: b}}
      - {at: 3s, track: Viewed, properties: {id: a}}
      - {at: 4s, track: Viewed, properties: {id: c}, timestamp: 2500ms}
      - {at: 5s, track: Viewed, properties: {id: b}, timestamp: 0s}
      - {at: 6s, track: Viewed, properties: {id: [x, null, y]}}
    expect:
      - {at: 0s, attributes: {recent: null}}
      - {at: 3s, attributes: {recent: [a, b]}}
      - {at: 5s, attributes: {recent: [a, c, b]}}
      - {at: 6s, attributes: {recent: [x, y, a]}}
      - {at: 1h3s, attributes: {recent: [x, y]}}
      - {at: 1h6s, attributes: {recent: null}}
  - name: a merge joins the histories
    timeline:
      - {at: 1s, track: Viewed, userId: u, properties: {id: a}}
      - {at: 2s, track: Viewed, anonymousId: d, properties: {id: b}}
      - {at: 3s, track: Viewed, userId: u, properties: {id: c}}
      - {at: 4s, identify: , userId: u, anonymousId: d}
    expect:
      - {at: 3s, attributes: {recent: [c, a], views: 2}}
      - {at: 4s, attributes: {recent: [c, b, a], views: 3}}
---
attribute: cart
value: {sum: price, of: Added, since: Ordered, within: lifetime}
tests:
  - name: aggregates
    timeline:
      - {at: 1s, track: Added, properties: {price: 33.3, id: 1}}
      - {at: 2s, track: Added, properties: {price: "66.7", id: "1"}}
      - {at: 3s, track: Ordered}
    expect:
      - {at: 0s, attributes: {cart: 0, mean: null, kinds: 0, first_id: null}}
      - {at: 2s, attributes: {cart: 100, mean: 50, kinds: 1, first_id: 1}}
      - {at: 3s, attributes: {cart: 0, mean: 50}}
      - {at: 30m3s, attributes: {mean: null, kinds: 0}}
---
- {attribute: mean, value: {avg: price, of: Added}}
- {attribute: kinds, value: {distinct: id, of: Added}}
- {attribute: first_id, value: {first: id, of: Added}}
- {attribute: device, value: {context: device.type}}
- {attribute: pages, value: {session: pages}}
- {attribute: duration, value: {session: duration}}
- {attribute: tier, value: {attribute: plan}}
- {attribute: ratio, value: {formula: cart / views}}
- {attribute: mean_or_zero, value: {formula: "mean == null ? 0.0 : mean"}}
---
attribute: plan
value: {trait: account.plan}
tests:
  - name: traits, context and session
    traits: {account: {plan: pro}}
    timeline:
      - {at: 1s, page: Home, context: {device: {type: mobile}}}
      - {at: 2500ms, page: Shop}
    expect:
      - {at: 0s, attributes: {plan: pro, tier: pro, device: null, pages: null}}
      - {at: 1s, attributes: {device: mobile, pages: 1}}
      - {at: 3s, attributes: {device: null, pages: 2, duration: 1.5}}
      - {at: 31m, attributes: {pages: null}}
---
attribute: score
value: {formula: views + 5.0 * cart}
tests:
  - name: errors and non-finite results are missing
    timeline:
      - {at: 1s, track: Added, properties: {price: 2}}
      - {at: 2s, track: Viewed}
    expect:
      - {at: 0s, attributes: {score: 0, ratio: null, mean_or_zero: 0}}
      - {at: 1s, attributes: {score: 10, ratio: null, mean_or_zero: 2}}
      - {at: 2s, attributes: {score: 11, ratio: 2}}
---
audience: hot
when: {attribute: score, gte: 12}
carry:
  seen: {attribute: recent}
  score: {attribute: score, on_exit: true}
  email: {trait: email}
  half: {formula: score / 2.0}
tests:
  - name: an attribute condition has deadlines, and data is as of each transition
    timeline:
      - {at: 1s, track: Added, properties: {price: 2}}
      - {at: 2s, track: Viewed, properties: {id: a}}
      - {at: 3s, track: Viewed, properties: {id: b}}
      - {at: 4s, track: Viewed, properties: {id: c}}
    expect:
      - {at: 3s, entered: true, data: {seen: [b, a], score: 12, half: 6}}
      - {at: 10m3s, exited: true, data: {score: 11}}
---
audience: reading
when: {attribute: pages, gte: 2}
tests:
  - name: a session value ends with the session
    timeline: [{at: 1s, page: A}, {at: 2s, page: B}, {at: 10m, track: Other}]
    expect: [{at: 2s, entered: true, data: {}}, {at: 40m, exited: true}]
