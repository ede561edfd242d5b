audience: comparing-laptops
name: Comparing laptops
description: Viewed three or more laptops within 10 seconds and has not bought one since.
when:
  event: Product Viewed
  where: {category: laptops}
  count: {gte: 3}
  within: 10s
  since: {event: Order Completed}
tests:
  - name: enters on the third view, leaves when the first is ten seconds old
    timeline:
      - {at: 0s, track: Product Viewed, properties: {category: laptops}}
      - {at: 2s, track: Product Viewed, properties: {category: laptops}}
      - {at: 3s, track: Product Viewed, properties: {category: phones}}
      - {at: 4s, track: Product Viewed, properties: {category: laptops}}
    expect:
      - {at: 4s, entered: true}
      - {at: 10s, exited: true}
