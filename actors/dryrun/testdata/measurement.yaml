audience: checkout
when: {event: Checkout Started, within: 1h}
holdout: {percent: 99.99}
goal: {event: [Order Completed, "Order *"], where: {test: {neq: true}}, within: 7d, sum: items.price}
tests:
  - name: users are treated unless the test says otherwise, and convert after their exit
    timeline:
      - {at: 0s, track: Checkout Started}
      - {at: 2d, track: Order Completed, properties: {items: [{price: 0.1}, {price: "0.2"}, {price: free}]}}
      - {at: 3d, track: Order Completed, properties: {test: true, items: {price: 5}}}
      - {at: 4d, track: Order Completed, properties: {items: {price: 1e300}}}
    expect:
      - {at: 0s, entered: true}
      - {at: 1h, exited: true}
      - {at: 1d, converted: false, revenue: 0}
      - {at: 4d, converted: true, revenue: 0.3}
  - name: a held-out user has no transitions, and converts
    held_out: true
    timeline:
      - {at: 0s, track: Checkout Started}
      - {at: 1s, track: Order Completed}
    expect:
      - {at: 2h, converted: true}
  - name: the window excludes both ends, and a second entry does not move it
    held_out: true
    timeline:
      - {at: 0s, track: Checkout Started}
      - {at: 0s, track: Order Completed}
      - {at: 6d, track: Checkout Started}
      - {at: 7d, track: Order Completed}
    expect:
      - {at: 8d, converted: false}
  - name: a late order counts, and its retry does not
    held_out: true
    timeline:
      - {at: 0s, track: Checkout Started}
      - {at: 90d, track: Order Completed, timestamp: 1d, messageId: m, properties: {items: {price: 7}}}
      - {at: 91d, track: Order Completed, timestamp: 1d, messageId: m, properties: {items: {price: 7}}}
    expect:
      - {at: 89d, converted: false}
      - {at: 91d, converted: true, revenue: 7}
  - name: a merge counts the orders of both ids, also late ones
    held_out: true
    timeline:
      - {at: 0s, track: Checkout Started, anonymousId: a}
      - {at: 1d, track: Order Completed, userId: u, properties: {items: {price: 1}}}
      - {at: 2d, track: Order Completed, anonymousId: a, properties: {items: {price: 10}}}
      - {at: 30d, identify: {}, userId: u, anonymousId: a}
      - {at: 31d, track: Order Completed, anonymousId: a, timestamp: 3d, properties: {items: {price: 100}}}
    expect:
      - {at: 2d, converted: true, revenue: 10}
      - {at: 30d, converted: true, revenue: 11}
      - {at: 31d, converted: true, revenue: 111}
---
audience: follower
when: {audience: checkout}
tests:
  - name: nobody is held out of another audience
    timeline:
      - {at: 0s, track: Checkout Started}
    expect:
      - {at: 0s, entered: true}
