audience: big-cart
when: {event: Product Added, where: {price: {gte: 90}}, since: Order Completed}
---
audience: abandoned-cart
when:
  all:
    - {event: Product Added, within: 14d}
    - not: {event: Order Completed, within: 14d}
---
audience: regulars
when: {event: Order Completed, within: 30d, count: {gte: 3}}
---
audience: subscribers
when: {trait: plan, eq: pro}
