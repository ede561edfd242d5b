audience: unpaid-cart
name: Unpaid cart
description: Added an item worth 50 or more in the last 10 minutes and has not ordered since.
when:
  event: Product Added
  where: {price: {gte: 50}}
  within: 10m
  since: {event: Order Completed}
tests:
  - name: enters with the cart, leaves with the order
    timeline:
      - {at: 0s, track: Product Added, properties: {price: 49.99}}
      - {at: 1s, track: Product Added, properties: {price: 50}}
      - {at: 9s, track: Order Completed}
    expect:
      - {at: 1s, entered: true}
      - {at: 9s, exited: true}
