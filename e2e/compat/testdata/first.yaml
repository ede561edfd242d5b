# Definitions in the language of commit 098f7d5. Random events reach the first group.
- {audience: exactly-three, when: {event: A, count: 3, within: lifetime}}
- {audience: session-count, when: {event: [B, A], count: {between: [4, 6]}}}
- {audience: window, when: {event: B, where: {sku: [hat]}, count: {gte: 2}, within: 1h}}
- {audience: since, when: {event: A, count: {gte: 2}, within: lifetime, since: C}}
- {audience: not-hat, when: {event: C, where: {color: {neq: red}}, count: {gte: 2}}}
- {audience: not-free, when: {trait: plan, not_in: [free, trial]}}
- {audience: literal-star, when: {event: "A*", count: {gte: 2}, within: lifetime}}
- {audience: literal-star-where, when: {event: ["A*", C], where: {sku: hat}, count: {gte: 2}}}
- {audience: lifetime-sum, when: {sum: price, of: A, within: lifetime, gte: 150}}
- {audience: session-sum, when: {sum: price, of: B, gte: 150}}
- {audience: session-average, when: {avg: price, of: B, gt: 50}}
- {audience: average-since, when: {avg: price, of: A, within: lifetime, since: C, lt: 40}}
- {audience: window-sum, when: {sum: price, of: C, within: 2h, gte: 120}}
- {audience: minimum, when: {min: price, of: A, within: 1h, neq: 10}}
- {audience: maximum, when: {all: [{max: price, of: B, gte: 80}, {event: C, count: {gte: 3}}]}}
- {audience: first, when: {all: [{first: sku, of: A, within: lifetime, eq: hat}, {event: B, count: {gte: 3}}]}}
- {audience: last, when: {last: sku, of: "*", neq: hat}}
- {audience: distinct-text, when: {distinct: sku, of: A, within: lifetime, gte: 3}}
- {audience: distinct-number, when: {distinct: price, of: B, within: 1h, eq: 3}}
- {audience: funnel, when: {sequence: [{event: A}, {event: B, within: 1h}, {event: C}], within: 2h}}
- {audience: thrice, when: {sequence: [{event: C}, {event: C}, {event: C}], lasts: 1h}}
- audience: same-sku
  when:
    sequence:
      - {as: a, event: A}
      - {event: B, where: {sku: {ref: a.sku}}}
      - {event: C, where: {sku: {ref: a.sku}}}
    within: lifetime
- audience: rising
  when:
    sequence:
      - {as: a, event: A}
      - {as: b, event: B, where: {price: {gt: {ref: a.price}}}}
      - {event: C, where: {price: {gt: {ref: b.price}}}}
- {audience: mobile, when: {all: [{context: device.type, neq: desktop}, {event: C}]}}
- {audience: no-device, everyone: true, when: {context: device.type, exists: false}}
- {audience: long-session, when: {all: [{session: events, gte: 14}, {session: number, eq: 1}, {session: device.type, eq: mobile}]}}
- {audience: twice-ever, when: {last: price, of: "*", gte: 50}, max_entries: {count: 3, per: lifetime}}
- {audience: twice-a-session, when: {last: price, of: "*", lt: 50}, max_entries: {count: 3, per: session}}
- {audience: cooling, when: {last: sku, of: A, eq: hat}, cooldown: 1h}
- {audience: derived, status: shadow, when: {all: [{audience: window}, {audience: since, is: not_member}]}}
- audience: never-held
  when:
    held:
      any:
        - {not: {not: {event: A, where: {at: {after: "2020-01-01T01:00:00+01:00"}}}}}
        - {time: {weekday: [sun, mon, tue, wed, thu, fri, sat], hour: {gte: 0}, tz: UTC}}
        - {none: [{bucket: {percent: 10.001}}]}
    for: 1d
  everyone: true
- {audience: done, when: {event: Done, within: lifetime}}
# Timers that start before the migration and fire after it.
- {audience: timer-window, when: {event: Timer, within: 12s}}
- {audience: timer-hold, when: {event: Timer}, hold_for: 12s}
- {audience: timer-held, when: {held: {event: Timer, where: {sku: {neq: sock}}}, for: 12s}}
- {audience: timer-linger, when: {event: Timer, within: 1ms}, linger: 12s}
- {audience: timer-age, when: {all: [{event: Timer}, {session: duration, gte: 12s}]}}
- {audience: timer-absent, when: {sequence: [{as: t, event: Timer}, {absent: Stop, where: {sku: {ref: t.sku}}, for: 12s}]}}
- {audience: timer-lasts, when: {sequence: [{as: t, event: Timer}, {absent: Stop, where: {sku: {ref: t.sku}}, for: 1ms}], lasts: 12s}}
