# What the rules of SPEC.md come to, one situation a test: late events, several
# devices, values as programs send them. r1 to r10 are of the list and of visits,
# the others of values and short forms, and then of both together.
audience: r1-since-late
when: {event: Cart, since: Order}
tests:
  - name: rule 1 example
    timeline:
      - {at: 20m, track: Order}
      - {at: 25m, track: Cart, timestamp: 10m}
    expect: []
---
audience: r2-seq-late
when: {sequence: [{event: View}, {event: Add}]}
tests:
  - name: view logged after add
    timeline:
      - {at: 8m, track: Add}
      - {at: 9m, track: View, timestamp: 3m}
    expect: [{at: 9m, entered: true}, {at: 38m, exited: true}]
  - name: equal times go by the log
    timeline:
      - {at: 8m, track: Add, timestamp: 5m}
      - {at: 9m, track: View, timestamp: 5m}
    expect: []
---
audience: r2-one-event-one-step
when: {sequence: [{event: View}, {event: View}]}
tests:
  - name: one event is one step
    timeline: [{at: 0s, track: View}, {at: 5m, track: View}]
    expect: [{at: 5m, entered: true}]
---
audience: r2-first
when: {first: color, of: View, eq: red}
tests:
  - name: first by occurrence
    timeline:
      - {at: 5m, track: View, properties: {color: blue}}
      - {at: 6m, track: View, timestamp: 1m, properties: {color: red}}
    expect: [{at: 6m, entered: true}]
---
audience: r2-last
when: {last: color, of: View, eq: red}
tests:
  - name: last by occurrence
    timeline:
      - {at: 5m, track: View, properties: {color: blue}}
      - {at: 6m, track: View, timestamp: 1m, properties: {color: red}}
    expect: []
---
audience: r2-context
when: {context: locale, eq: de}
tests:
  - name: latest event's context
    timeline:
      - {at: 5m, track: View, context: {locale: en}}
      - {at: 6m, track: View, timestamp: 1m, context: {locale: de}}
    expect: []
---
audience: r3
when: {sequence: [{event: Checkout}, {absent: Order, for: 15m}]}
tests:
  - name: rule 3 example
    timeline:
      - {at: 0s, track: Checkout}
      - {at: 20m, track: Order}
      - {at: 40m, track: Checkout}
      - {at: 1h, page: x}
    expect: [{at: 15m, entered: true}, {at: 20m, exited: true}, {at: 55m, entered: true}]
  - name: an E at exactly o + D
    timeline:
      - {at: 0s, track: Checkout}
      - {at: 15m, track: Order}
    expect: [{at: 15m, entered: true}, {at: 15m, exited: true}]
---
audience: r3-lasts
when: {sequence: [{event: Checkout}, {absent: Order, for: 15m}], lasts: 2d}
tests:
  - name: in a later visit too
    timeline:
      - {at: 0s, track: Checkout}
      - {at: 1d, track: Order}
      - {at: 3d, page: x}
    expect: [{at: 15m, entered: true}, {at: 1d, exited: true}]
  - name: late order takes it back
    timeline:
      - {at: 0s, track: Checkout}
      - {at: 1h, track: Order, timestamp: 5m}
      - {at: 3d, page: x}
    expect: [{at: 15m, entered: true}, {at: 1h, exited: true}]
---
audience: r4-visit
when: {sequence: [{event: A}, {event: B}]}
tests:
  - name: while visit open
    timeline: [{at: 0s, track: A}, {at: 1m, track: B}, {at: 20m, track: C}, {at: 2h, track: C}]
    expect: [{at: 1m, entered: true}, {at: 50m, exited: true}]
---
audience: r4-within
when: {sequence: [{event: A}, {event: B}], within: 5h}
tests:
  - name: until a visit ends after completion
    timeline: [{at: 0s, track: A}, {at: 4h, track: B}, {at: 4h10m, track: C}, {at: 9h, track: C}]
    expect: [{at: 4h, entered: true}, {at: 4h40m, exited: true}]
---
audience: r4-lasts
when: {sequence: [{event: A}, {event: B}], lasts: 3h}
tests:
  - name: for L from completion
    timeline: [{at: 0s, track: A}, {at: 10m, track: B}, {at: 9h, track: C}]
    expect: [{at: 10m, entered: true}, {at: 3h10m, exited: true}]
---
audience: r5-dev
when: {session: age, gte: 35m}
tests:
  - name: phone laptop phone one visit since 10.00
    timeline:
      - {at: 0s, page: a, context: {sessionId: p, sessionStart: true}}
      - {at: 10m, page: a, context: {sessionId: l, sessionStart: true}}
      - {at: 35m, page: a, context: {sessionId: p}}
    expect: [{at: 35m, entered: true}]
---
audience: r5-joined
when: {event: View, count: 3}
tests:
  - name: two visits become one
    timeline:
      - {at: 0s, track: View}
      - {at: 40m, track: View}
      - {at: 41m, track: View, timestamp: 20m}
    expect: [{at: 41m, entered: true}]
---
audience: r6-window
when: {event: Order, within: 2h}
tests:
  - name: rule 6 example
    timeline:
      - {at: 0s, page: x}
      - {at: 50m, track: Order, timestamp: 6m}
      - {at: 9h, page: x}
    expect: [{at: 50m, entered: true}, {at: 2h6m, exited: true}]
---
audience: r6-visit
when: {session: events, gte: 1}
tests:
  - name: late event makes no visit
    timeline:
      - {at: 50m, track: Order, timestamp: 6m}
      - {at: 9h, page: x}
    expect: [{at: 9h, entered: true}]
  - name: just in time joins
    timeline:
      - {at: 0s, page: x}
      - {at: 35m59s, track: Order, timestamp: 6m}
      - {at: 36m, track: Order, timestamp: 6m}
    expect: [{at: 0s, entered: true}, {at: 30m, exited: true}, {at: 35m59s, entered: true}, {at: 36m, exited: true}]
---
audience: r6-counts-in-open
when: {event: Order, count: 1}
tests:
  - name: late but in the open visit counts
    timeline:
      - {at: 0s, page: x}
      - {at: 25m, page: x}
      - {at: 50m, page: x}
      - {at: 60m, track: Order, timestamp: 6m}
    expect: [{at: 60m, entered: true}, {at: 80m, exited: true}]
---
audience: r7-duration
when: {session: duration, gte: 5m}
tests:
  - name: bounced
    timeline: [{at: 0s, page: x}, {at: 29m, traits: {a: b}}, {at: 3h, page: x}]
    expect: []
---
audience: r7-idle
when: {session: idle, gte: 5m}
tests:
  - name: idle
    timeline: [{at: 0s, page: x}, {at: 4m, page: x}]
    expect: [{at: 9m, entered: true}, {at: 34m, exited: true}]
---
audience: r7-number
when: {session: number, gte: 2}
tests:
  - name: number
    timeline: [{at: 0s, page: x}, {at: 40m, page: x}, {at: 41m, page: x, timestamp: 20m}, {at: 3h, page: x}]
    expect: [{at: 40m, entered: true}, {at: 41m, exited: true}, {at: 3h, entered: true}, {at: 3h30m, exited: true}]
---
audience: r7-entry
when: {session: entry.page, eq: /land}
tests:
  - name: server event first
    timeline:
      - {at: 0s, track: Signed Up}
      - {at: 1s, page: L, properties: {path: /land}}
      - {at: 2s, page: L, properties: {path: /other}}
    expect: [{at: 1s, entered: true}]
  - name: earlier page comes late
    timeline:
      - {at: 5s, page: L, properties: {path: /other}}
      - {at: 9s, page: L, timestamp: 1s, properties: {path: /land}}
    expect: [{at: 9s, entered: true}]
---
audience: r7-campaign
when: {session: campaign.source, eq: mail}
tests:
  - name: of the landing page not the server event
    timeline:
      - {at: 0s, track: Signed Up, context: {campaign: {source: ads}}}
      - {at: 1s, track: X, context: {campaign: {source: mail}, page: {path: /land}}}
    expect: [{at: 1s, entered: true}]
  - name: server event if none names a page
    timeline:
      - {at: 0s, track: Signed Up, context: {campaign: {source: mail}}}
      - {at: 1s, track: X, context: {campaign: {source: ads}}}
    expect: [{at: 0s, entered: true}]
---
audience: r7-device
when: {session: device.type, eq: mobile}
tests:
  - name: device
    timeline:
      - {at: 0s, page: x, properties: {path: /}, context: {device: {type: mobile}}}
      - {at: 1s, page: x, properties: {path: /}, context: {device: {type: desktop}}}
    expect: [{at: 0s, entered: true}]
---
audience: r7-id
when: {session: id, eq: l}
tests:
  - name: id that came last
    timeline:
      - {at: 0s, page: a, context: {sessionId: p}}
      - {at: 10m, page: a, context: {sessionId: l}}
      - {at: 11m, track: a}
      - {at: 15m, page: a, context: {sessionId: p}}
    expect: [{at: 10m, entered: true}, {at: 15m, exited: true}]
---
audience: r8-neq
when: {trait: plan, neq: pro}
everyone: true
tests:
  - name: nothing known
    timeline: [{at: 0s, page: x}]
    expect: [{at: 0s, entered: true}]
---
audience: r8-session
when: {session: campaign.source, neq: mail}
tests:
  - name: not when the visit ends
    timeline: [{at: 0s, page: x, context: {campaign: {source: mail}}}]
    expect: []
  - name: traits only
    timeline: [{at: 0s, traits: {a: b}}]
    expect: []
---
audience: r8-context
when: {context: locale, neq: de}
tests:
  - name: before the first event false
    timeline: [{at: 0s, traits: {a: b}}, {at: 1m, page: x}]
    expect: [{at: 1m, entered: true}]
---
audience: r8-not-session
when: {not: {session: campaign.source, eq: mail}}
everyone: true
tests:
  - name: not of a session condition is a plain negation
    timeline: [{at: 0s, traits: {a: b}}]
    expect: [{at: 0s, entered: true}]
---
audience: r9
when: {trait: plan, eq: pro}
tests:
  - name: late free changes nothing
    timeline:
      - {at: 10m, traits: {plan: pro}}
      - {at: 15m, identify: {plan: free}, timestamp: 1m}
      - {at: 20m, identify: {plan: null}, timestamp: 2m}
      - {at: 25m, identify: {plan: null}, timestamp: 12m}
      - {at: 26m, identify: {plan: pro}, timestamp: 11m}
    expect: [{at: 10m, entered: true}, {at: 25m, exited: true}]
---
audience: r10
when: {event: Cart, since: Order}
hold_for: 10m
tests:
  - name: cart of 10.10 logged 10.25
    timeline:
      - {at: 0s, page: x}
      - {at: 25m, track: Cart, timestamp: 10m}
    expect: [{at: 35m, entered: true}, {at: 40m, exited: true}]
---
audience: n1
when: {trait: v, eq: 7}
tests:
  - {name: "7", traits: {v: 7}, timeline: [], expect: [{at: 0s, entered: true}]}
  - {name: "t7", traits: {v: "7"}, timeline: [], expect: [{at: 0s, entered: true}]}
  - {name: "t7.0", traits: {v: "7.0"}, timeline: [], expect: [{at: 0s, entered: true}]}
  - {name: "007", traits: {v: "007"}, timeline: [], expect: []}
  - {name: "sp", traits: {v: " 7"}, timeline: [], expect: []}
  - {name: "7e0", traits: {v: "7e0"}, timeline: [], expect: []}
  - {name: "+7", traits: {v: "+7"}, timeline: [], expect: []}
  - {name: "list", traits: {v: [1, "7"]}, timeline: [], expect: [{at: 0s, entered: true}]}
  - {name: "true", traits: {v: true}, timeline: [], expect: []}
---
audience: n2
when: {trait: v, eq: "007"}
tests:
  - {name: "7", traits: {v: 7}, timeline: [], expect: []}
  - {name: "007", traits: {v: "007"}, timeline: [], expect: [{at: 0s, entered: true}]}
---
audience: n4
when: {trait: v, eq: "0.1"}
tests:
  - {name: "shortest decimal", traits: {v: 0.10}, timeline: [], expect: [{at: 0s, entered: true}]}
---
audience: n4b
when: {trait: v, eq: "100000000000000000000000"}
tests:
  - {name: "1e23 whole", traits: {v: 1e23}, timeline: [], expect: [{at: 0s, entered: true}]}
---
audience: n5
when: {trait: v, eq: "true"}
tests:
  - {name: "true", traits: {v: true}, timeline: [], expect: [{at: 0s, entered: true}]}
---
audience: n6
when: {trait: v, eq: true}
tests:
  - {name: "ttrue", traits: {v: "true"}, timeline: [], expect: [{at: 0s, entered: true}]}
  - {name: "True", traits: {v: "True"}, timeline: [], expect: [{at: 0s, entered: true}]}
  - {name: "1", traits: {v: 1}, timeline: [], expect: [{at: 0s, entered: true}]}
---
audience: n7
when: {trait: v, gte: "100"}
tests:
  - {name: "120.00", traits: {v: "120.00"}, timeline: [], expect: [{at: 0s, entered: true}]}
  - {name: "99", traits: {v: 99}, timeline: [], expect: []}
  - {name: "120", traits: {v: 120}, timeline: [], expect: [{at: 0s, entered: true}]}
---
audience: n8
when: {trait: v, between: ["10", "20"]}
tests:
  - {name: "9", traits: {v: "9"}, timeline: [], expect: []}
  - {name: "15", traits: {v: 15}, timeline: [], expect: [{at: 0s, entered: true}]}
---
audience: n9
when: {distinct: id, of: V, gte: 2}
tests:
  - name: 12 and "12" are one
    timeline: [{at: 0s, track: V, properties: {id: 12}}, {at: 1s, track: V, properties: {id: "12"}}]
    expect: []
  - name: 120 and 120.00 two
    timeline: [{at: 0s, track: V, properties: {id: 120}}, {at: 1s, track: V, properties: {id: "120.00"}}]
    expect: [{at: 1s, entered: true}]
  - name: list
    timeline: [{at: 0s, track: V, properties: {id: [1, 2]}}]
    expect: [{at: 0s, entered: true}]
---
audience: n10
when: {sequence: [{as: a, event: A}, {event: B, where: {p: {gt: {ref: a.p}}}}]}
tests:
  - name: as numbers if both are
    timeline: [{at: 0s, track: A, properties: {p: "9.5"}}, {at: 1s, track: B, properties: {p: 10}}]
    expect: [{at: 1s, entered: true}]
---
audience: n11
when: {sequence: [{as: a, event: A}, {event: B, where: {p: {ref: a.p}}}]}
tests:
  - name: 12 is "12"
    timeline: [{at: 0s, track: A, properties: {p: "12"}}, {at: 1s, track: B, properties: {p: 12}}]
    expect: [{at: 1s, entered: true}]
---
audience: n12
when: {sequence: [{as: a, event: A}, {event: B, where: {p: {neq: {ref: a.p}}}}]}
tests:
  - name: missing is unequal
    timeline: [{at: 0s, track: A}, {at: 1s, track: B, properties: {p: 12}}]
    expect: [{at: 1s, entered: true}]
  - name: both missing
    timeline: [{at: 0s, track: A}, {at: 1s, track: B}]
    expect: [{at: 1s, entered: true}]
---
audience: d1
when: {trait: v, before: 2026-06-01}
tests:
  - {name: "bare", traits: {v: 2026-05-31}, timeline: [], expect: [{at: 0s, entered: true}]}
  - {name: "blank", traits: {v: "2026-05-31 10:00:00"}, timeline: [], expect: [{at: 0s, entered: true}]}
  - {name: "sec", traits: {v: 1767225600}, timeline: [], expect: [{at: 0s, entered: true}]}
  - {name: "tsec", traits: {v: "1767225600"}, timeline: [], expect: [{at: 0s, entered: true}]}
  - {name: "ms", traits: {v: 1767225600000}, timeline: [], expect: [{at: 0s, entered: true}]}
  - {name: "off", traits: {v: "2026-05-31T10:00:00+0200"}, timeline: [], expect: [{at: 0s, entered: true}]}
  - {name: "utc", traits: {v: "2026-05-31 10:00:00 UTC"}, timeline: [], expect: [{at: 0s, entered: true}]}
  - {name: "usec", traits: {v: 1893456000}, timeline: [], expect: []}
  - {name: "bad", traits: {v: "31.05.2026"}, timeline: [], expect: []}
---
audience: l1
when: {trait: v, in: [blocked]}
tests:
  - {name: in, traits: {v: [eu, blocked]}, timeline: [], expect: [{at: 0s, entered: true}]}
---
audience: l2
when: {trait: v, not_in: [blocked]}
everyone: true
tests:
  - {name: in, traits: {v: [eu, blocked]}, timeline: [], expect: []}
  - {name: empty, traits: {v: []}, timeline: [], expect: [{at: 0s, entered: true}]}
---
audience: l3
when: {trait: v, neq: eu}
everyone: true
tests:
  - {name: in, traits: {v: [eu, blocked]}, timeline: [], expect: []}
---
audience: l4
when: {trait: v, gte: 3, lt: 5}
tests:
  - {name: one member must fit all, traits: {v: [1, 10]}, timeline: [], expect: []}
  - {name: does, traits: {v: [1, 4]}, timeline: [], expect: [{at: 0s, entered: true}]}
---
audience: l5
when: {event: E, where: {v: {gte: 3, lt: 5}}}
tests:
  - {name: one member must fit all, timeline: [{at: 0s, track: E, properties: {v: [1, 10]}}], expect: []}
---
audience: l6
when: {sum: v, of: E, eq: 11}
tests:
  - {name: members, timeline: [{at: 0s, track: E, properties: {v: [1, "10"]}}], expect: [{at: 0s, entered: true}]}
---
audience: l7
when: {trait: v, includes_any: [a, b]}
tests:
  - {name: single is a list of one, traits: {v: a}, timeline: [], expect: [{at: 0s, entered: true}]}
---
audience: l8
when: {trait: v, includes: a}
tests:
  - {name: single is a list of one, traits: {v: a}, timeline: [], expect: [{at: 0s, entered: true}]}
---
audience: l9
when: {trait: v, not_contains: x}
everyone: true
tests:
  - {name: list, traits: {v: [ax, b]}, timeline: [], expect: []}
  - {name: nothing, timeline: [{at: 0s, page: a}], expect: [{at: 0s, entered: true}]}
---
audience: l10
when: {trait: v, eq: a, neq: b}
tests:
  - {name: mixed positive and negative, traits: {v: [a, b]}, timeline: [], expect: []}
---
audience: l11
when: {trait: v, neq: a, not_in: [b]}
everyone: true
tests:
  - {name: negs, traits: {v: [c]}, timeline: [], expect: [{at: 0s, entered: true}]}
  - {name: negs2, traits: {v: [c, b]}, timeline: [], expect: []}
---
audience: s1
when: {event: "Product *", count: {eq: 3}, within: 1d}
tests:
  - {name: exactly, timeline: [{at: 0s, track: Product A}, {at: 1s, track: "Product "}, {at: 2s, track: Product}, {at: 3s, track: Product B}, {at: 4s, track: Product B}], expect: [{at: 3s, entered: true}, {at: 4s, exited: true}]}
---
audience: s2
when: {event: X, count: 0}
everyone: true
tests:
  - {name: none, timeline: [{at: 0s, track: Y}, {at: 1s, track: X}], expect: [{at: 0s, entered: true}, {at: 1s, exited: true}]}
---
audience: s3
when: {event: X, where: {a.b: 1}}
tests:
  - {name: flat, timeline: [{at: 0s, track: X, properties: {a.b: 1}}], expect: [{at: 0s, entered: true}]}
  - {name: nested, timeline: [{at: 0s, track: X, properties: {a: {b: 1}}}], expect: [{at: 0s, entered: true}]}
  - {name: both flat first, timeline: [{at: 0s, track: X, properties: {a: {b: 1}, a.b: 2}}], expect: []}
---
audience: s4
when: {trait: a.b.c, eq: 1}
tests:
  - {name: "nested, then a flat rest", traits: {a: {b.c: 1}}, timeline: [], expect: []}
---
audience: s5
when: {context: "page.path", eq: /a}
tests:
  - {name: ctx, timeline: [{at: 0s, track: X, context: {page.path: /a}}], expect: [{at: 0s, entered: true}]}
---
audience: s6
when: {sum: "cart.total", of: X, gte: 5}
tests:
  - {name: aggregate dotted, timeline: [{at: 0s, track: X, properties: {cart.total: "5.0"}}], expect: [{at: 0s, entered: true}]}
---
audience: m1
when: {max: v, of: X, gte: 5, within: 1h}
tests:
  - {name: max late, timeline: [{at: 0s, page: x}, {at: 50m, track: X, timestamp: 10m, properties: {v: "7"}}, {at: 2h, page: x}], expect: [{at: 50m, entered: true}, {at: 70m, exited: true}]}
---
audience: a1
when: {avg: v, of: X, lt: 5, since: R}
tests:
  - {name: late reset, timeline: [{at: 0s, track: X, properties: {v: 9}}, {at: 2m, track: X, properties: {v: 1}}, {at: 3m, track: R, timestamp: 1m}], expect: [{at: 3m, entered: true}]}
---
audience: q1
when: {sequence: [{event: A}, {event: B, within: 1m}, {absent: C, for: 2m}], within: 10m}
tests:
  - {name: step within, timeline: [{at: 0s, track: A}, {at: 1m, track: B}, {at: 10m, track: Z}], expect: []}
  - {name: step within2, timeline: [{at: 0s, track: A}, {at: 59s, track: B}, {at: 10m, track: Z}], expect: [{at: 2m59s, entered: true}]}
  - {name: late mid, timeline: [{at: 0s, track: A}, {at: 30s, track: B}, {at: 3m, track: C, timestamp: 1m}, {at: 10m, track: Z}], expect: [{at: 2m30s, entered: true}, {at: 3m, exited: true}]}
---
audience: t-identify-context-traits
when: {trait: plan, eq: free}
tests:
  - {name: ctx, timeline: [{at: 0s, identify: {}, context: {traits: {plan: free}}}], expect: [{at: 0s, entered: true}]}
  - {name: track ctx traits do not set, timeline: [{at: 0s, track: X, context: {traits: {plan: free}}}], expect: []}
---
audience: id-last
when: {session: id, eq: l}
tests:
  - name: a late event of the phone does not make it the device in use
    timeline:
      - {at: 0s, page: a, context: {sessionId: p}}
      - {at: 10m, page: a, context: {sessionId: l}}
      - {at: 11m, page: a, timestamp: 5m, context: {sessionId: p}}
      - {at: 12m, page: a}
    expect: [{at: 10m, entered: true}]
---
audience: abs-after-visit
when: {sequence: [{event: C}, {absent: O, for: 2h}], within: 3h}
tests:
  - name: holds until next visit ends
    timeline:
      - {at: 0s, track: C}
      - {at: 9h, track: X}
      - {at: 20h, track: X}
    expect: [{at: 2h, entered: true}, {at: 9h30m, exited: true}]
---
audience: inc-all
when: {trait: t, includes_all: [a]}
tests:
  - {name: single, traits: {t: a}, timeline: [], expect: [{at: 0s, entered: true}]}
---
audience: max-per-session
when: {event: Buy, since: Back}
max_entries: {count: 1, per: session}
tests:
  - name: two devices, one visit
    timeline:
      - {at: 0s, track: Buy, context: {sessionId: p}}
      - {at: 1m, track: Back, context: {sessionId: l}}
      - {at: 2m, track: Buy, context: {sessionId: l}}
    expect: [{at: 0s, entered: true}, {at: 1m, exited: true}]
---
audience: ref-abs
when: {sequence: [{as: c, event: Checkout}, {absent: Order, where: {cart: {ref: c.cart}}, for: 10m}], lasts: 1d}
tests:
  - name: another cart's order does not count
    timeline:
      - {at: 0s, track: Checkout, properties: {cart: 1}}
      - {at: 5m, track: Order, properties: {cart: 2}}
      - {at: 20m, track: Order, properties: {cart: "1"}}
    expect: [{at: 10m, entered: true}, {at: 20m, exited: true}]
---
audience: since-agg
when: {sum: price, of: Cart, since: Order, gte: 100}
tests:
  - name: order logged late but earlier than cart
    timeline:
      - {at: 10m, track: Cart, properties: {price: "120.00"}}
      - {at: 11m, track: Order, timestamp: 5m}
    expect: [{at: 10m, entered: true}]
  - name: order logged late, later than cart
    timeline:
      - {at: 10m, track: Cart, properties: {price: "120.00"}}
      - {at: 12m, track: Cart, properties: {price: "20"}}
      - {at: 13m, track: Order, timestamp: 11m}
    expect: [{at: 10m, entered: true}, {at: 13m, exited: true}]
---
audience: none-count-since
when: {all: [{event: View}, {event: Order, count: 0, within: 1d}]}
tests:
  - name: late order
    timeline:
      - {at: 0s, track: View}
      - {at: 5m, track: Order, timestamp: 0s}
    expect: [{at: 0s, entered: true}, {at: 5m, exited: true}]
---
audience: entry-url
when: {session: entry.page, eq: "https://x.test/pricing"}
tests:
  - {name: url, timeline: [{at: 0s, track: V, context: {page: {url: "https://x.test/pricing"}}}], expect: [{at: 0s, entered: true}]}
  - {name: purl, timeline: [{at: 0s, page: V, properties: {url: "https://x.test/pricing"}}], expect: [{at: 0s, entered: true}]}
---
audience: entry-ref
when: {session: entry.referrer, contains: google}
tests:
  - {name: ref, timeline: [{at: 0s, page: V, context: {page: {path: /, referrer: "https://google.com"}}}], expect: [{at: 0s, entered: true}]}
---
audience: entry-both
when: {session: entry.page, eq: /pricing}
tests:
  - {name: empty path then url?, timeline: [{at: 0s, page: V, properties: {title: x}, context: {page: {path: /pricing}}}], expect: [{at: 0s, entered: true}]}
---
audience: within-last-prop
when: {event: R, where: {due: {within_last: 2d}}, within: lifetime}
tests:
  - {name: ms, timeline: [{at: 0s, track: R, properties: {due: "1767139200000"}}], expect: [{at: 0s, entered: true}]}
---
audience: late-trait-nested
when: {trait: billing.plan, eq: pro}
tests:
  - name: late
    timeline:
      - {at: 10m, identify: {billing: {plan: pro}}}
      - {at: 11m, identify: {billing: {plan: free}}, timestamp: 1m}
      - {at: 12m, identify: {billing: {seats: 4}}}
    expect: [{at: 10m, entered: true}, {at: 12m, exited: true}]
---
audience: late-first-visit
when: {session: number, eq: 1}
tests:
  - name: swapped
    timeline:
      - {at: 10m, page: a, timestamp: 9m}
      - {at: 10m, page: a, timestamp: 1m}
      - {at: 11m, page: a, context: {sessionStart: true, sessionId: z}}
    expect: [{at: 10m, entered: true}]
---
audience: future
when: {event: A, within: 5m}
tests:
  - name: a future timestamp counts as now
    timeline: [{at: 0s, track: A, timestamp: 1d}, {at: 10m, track: B}]
    expect: [{at: 0s, entered: true}, {at: 5m, exited: true}]
---
audience: held-late
when: {held: {event: Cart, since: Order}, for: 10m}
tests:
  - name: held runs in log time
    timeline:
      - {at: 0s, page: x}
      - {at: 20m, track: Cart, timestamp: 1m}
      - {at: 40m, page: x}
    expect: [{at: 30m, entered: true}, {at: 31m, exited: true}]
---
audience: cooldown-taken-back
when: {event: Cart, since: Order}
cooldown: 1h
tests:
  - name: an entry taken back counts
    timeline:
      - {at: 0s, track: Cart}
      - {at: 1m, track: Order, timestamp: 30s}
      - {at: 2m, track: Cart}
      - {at: 25m, track: x}
      - {at: 50m, track: x}
      - {at: 70m, track: x}
    expect: [{at: 0s, entered: true}, {at: 1m, exited: true}, {at: 1h1m, entered: true}]
---
audience: w-ctx-flat
when: {event: A, where: {context.app.version: "1"}}
tests:
  - {name: flat in context, timeline: [{at: 0s, track: A, context: {app.version: "1"}}], expect: [{at: 0s, entered: true}]}
  - {name: nested, timeline: [{at: 0s, track: A, context: {app: {version: 1}}}], expect: [{at: 0s, entered: true}]}
---
audience: w-traits-flat
when: {type: identify, where: {traits.billing.plan: pro}}
tests:
  - {name: flat, timeline: [{at: 0s, identify: {billing.plan: pro}}], expect: [{at: 0s, entered: true}]}
---
audience: w-traits-ctx
when: {type: identify, where: {traits.plan: pro}}
tests:
  - {name: only in context.traits, timeline: [{at: 0s, identify: {}, context: {traits: {plan: pro}}}], expect: [{at: 0s, entered: true}]}
  - {name: no traits member, timeline: [{at: 0s, identify: , context: {traits: {plan: pro}}}], expect: [{at: 0s, entered: true}]}
---
audience: w-traits-cel
when: {type: identify, where: "traits.plan == 'pro'"}
tests:
  - {name: only in context.traits, timeline: [{at: 0s, identify: , context: {traits: {plan: pro}}}], expect: [{at: 0s, entered: true}]}
---
audience: prop-context-dot
when: {event: A, where: {page.path: /a}}
tests:
  - {name: flat prop, timeline: [{at: 0s, track: A, properties: {page.path: /a}}], expect: [{at: 0s, entered: true}]}
---
audience: flat-null
when: {trait: a.b, eq: 1}
tests:
  - {name: flat null then nested, traits: {a.b: null, a: {b: 1}}, timeline: [], expect: [{at: 0s, entered: true}]}
  - name: flat set later takes over
    traits: {a: {b: 1}}
    timeline: [{at: 1m, traits: {a.b: 2}}, {at: 2m, traits: {a.b: null}}]
    expect: [{at: 0s, entered: true}, {at: 1m, exited: true}, {at: 2m, entered: true}]
---
audience: cart-list
when: {event: Cart, where: {products: shoes}}
tests:
  - {name: list member, timeline: [{at: 0s, track: Cart, properties: {products: [hats, shoes]}}], expect: [{at: 0s, entered: true}]}
---
audience: not-cart-list
when: {event: Cart, where: {products: {not_in: [shoes]}}}
tests:
  - {name: list member, timeline: [{at: 0s, track: Cart, properties: {products: [hats, shoes]}}], expect: []}
  - {name: missing, timeline: [{at: 0s, track: Cart}], expect: [{at: 0s, entered: true}]}
---
audience: more-ago
when: {trait: d, more_than_ago: 2d}
tests:
  - {name: bare day, traits: {d: 2025-12-31}, timeline: [{at: 5d, page: x}], expect: [{at: 1d, entered: true}]}
  - {name: future, traits: {d: "2026-01-02"}, timeline: [{at: 5d, page: x}], expect: [{at: 3d, entered: true}]}
---
audience: first-order-late
when: {first: total, of: Order, within: lifetime, gte: 100}
tests:
  - name: earlier one comes late
    timeline:
      - {at: 10m, track: Order, properties: {total: "150"}}
      - {at: 11m, track: Order, timestamp: 1m, properties: {total: "20.5"}}
    expect: [{at: 10m, entered: true}, {at: 11m, exited: true}]
---
audience: absent-mid-visit-late-step
when: {sequence: [{event: View}, {event: Cart}, {absent: Order, for: 10m}]}
tests:
  - name: first step late completes at once
    timeline:
      - {at: 5m, track: Cart}
      - {at: 20m, track: View, timestamp: 1m}
    expect: [{at: 20m, entered: true}, {at: 35m, exited: true}]
---
audience: every-day
when: {event: Login, count: 3, within: 3d}
max_entries: {count: 1, per: day}
tests:
  - {name: x, timeline: [{at: 0s, track: Login}, {at: 1d, track: Login}, {at: 2d, track: Login}], expect: [{at: 2d, entered: true}]}
---
audience: group-traits
when: {trait: plan, eq: pro}
tests:
  - {name: group traits are the group's, timeline: [{at: 0s, group: {plan: pro}, groupId: g}], expect: []}
---
audience: screen-not-page
when: {session: pages, gte: 1}
tests:
  - {name: screen, timeline: [{at: 0s, screen: Home}], expect: []}
---
audience: order-then-refund
when: {event: Order, since: Refund, within: 7d}
tests:
  - name: refund logged before its order
    timeline:
      - {at: 10m, track: Refund, timestamp: 9m}
      - {at: 11m, track: Order, timestamp: 5m}
    expect: []
---
audience: idle-late
when: {all: [{page: Checkout}, {session: idle, gte: 5m}]}
tests:
  - name: a late sign of activity shortens idle
    timeline:
      - {at: 0s, page: Checkout}
      - {at: 6m, track: Typing, timestamp: 4m}
    expect: [{at: 5m, entered: true}, {at: 6m, exited: true}, {at: 9m, entered: true}]
---
audience: merge-first-order-coupon
when: {all: [{trait: plan, eq: free}, {none: [{event: Order, within: lifetime}]}]}
tests:
  - name: a guest orders and signs up
    timeline:
      - {at: 0s, track: Order, anonymousId: a1}
      - {at: 1m, identify: {plan: free}, userId: u1, anonymousId: a1}
    expect: []
  - name: a visitor without history signs up
    timeline:
      - {at: 1m, identify: {plan: free}, userId: u1, anonymousId: a1}
    expect: [{at: 1m, entered: true}]
  - name: an order under the old id
    timeline:
      - {at: 0s, alias: {}, userId: u1, previousId: old}
      - {at: 1m, identify: {plan: free}, userId: u1}
      - {at: 2m, track: Order, userId: old}
    expect: [{at: 1m, entered: true}, {at: 2m, exited: true}]
