# Further definitions of TestKillMixed, whose results depend on a gate. Add one for each gate of the evaluator.
# Those of released gates show that both builds open them alike, and that finalizing does not repeat a correction.

# In every season, one of these zones has moved by an hour.
- audience: even-in-vancouver
  when:
    all:
      - {event: Order Completed, within: lifetime}
      - time: {hour: [0, 2, 4, 6, 8, 10, 12, 14, 16, 18, 20, 22], tz: America/Vancouver}
- audience: odd-in-casablanca
  when:
    all:
      - {event: Product Added, within: lifetime}
      - time: {hour: [1, 3, 5, 7, 9, 11, 13, 15, 17, 19, 21, 23], tz: Africa/Casablanca}

- {attribute: sale_ends, value: {formula: "'NEXT_WEEK'"}}
- {audience: before-sale-ends, when: {attribute: sale_ends, within_next: 30d}}

# A sale that is running when the installation is finalized. Tokyo's hours are odd when those of UTC are even, so
# some entries wait.
- audience: sale-mail
  when: {any: [{event: Product Viewed, within: lifetime}, {trait: tier, exists: true}]}
  schedule: {start: 2020-01-01, end: NEXT_WEEK, announce: true}
  enter_during: {hour: [0, 2, 4, 6, 8, 10, 12, 14, 16, 18, 20, 22], tz: {trait: timezone, else: UTC}}
  max_entries: {count: 1, per: lifetime, new_entries_only: true}

# A page's zone stands in for a server's blank.
- {audience: in-tokyo, when: {trait: timezone, eq: Asia/Tokyo}}

# A key's first trait.
- {audience: got-tier, when: {changed: tier, from: {exists: false}, within: 1d}}
- {audience: shipped, scope: order, when: {changed: tracking, from: {exists: false}, within: 1d}}

# These show whether a guest's history and stored traits survive.
- {audience: buying-again, when: {event: Order Completed, count: 2, within: lifetime}}
- audience: gold-viewers
  when: {all: [{trait: tier, eq: gold}, {event: Product Viewed, within: 3s}]}
