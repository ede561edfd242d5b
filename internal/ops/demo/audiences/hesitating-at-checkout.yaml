audience: hesitating-at-checkout
name: Hesitating at the checkout
description: Started checkout and did not order within 10 seconds.
when:
  sequence:
    - {event: Checkout Started}
    - {absent: Order Completed, for: 10s}
  lasts: 2m
tests:
  - name: enters by itself after ten seconds, leaves on paying
    timeline:
      - {at: 0s, track: Checkout Started}
      - {at: 30s, track: Order Completed}
    expect:
      - {at: 10s, entered: true}
      - {at: 30s, exited: true}
  - name: who pays at once is never in it
    timeline:
      - {at: 0s, track: Checkout Started}
      - {at: 9s, track: Order Completed}
    expect: []
