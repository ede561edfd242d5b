# The audiences of the kill test: every form of window, both ways of ending by
# time, and conditions over a user's whole life. The windows are shorter than
# a restart takes, so that many deadlines pass while nobody is there.
audience: repeat-viewers
when: {event: Product Viewed, count: {gte: 2}, within: 3s}
carry:
  seen: {attribute: recent_brands}
  views: {event: Product Viewed, within: lifetime, on_exit: true}
  score: {attribute: score, on_exit: true}
---
- {attribute: recent_brands, public: true, value: {last: brand, of: Product Viewed, keep: 3, within: lifetime}}
- {attribute: recent_views, value: {event: Product Viewed, within: 4s}}
- {attribute: cart_total, value: {sum: price, of: Product Added, since: Order Completed, within: lifetime}}
- {attribute: score, value: {formula: recent_views + cart_total / 100.0}}
- {audience: high-score, when: {attribute: score, gte: 3}, carry: {price: {last: price, of: Product Viewed, within: lifetime}}}
---
audience: expensive-taste
when: {event: Product Viewed, where: {price: {gte: 700}}, within: 5s}
---
audience: brand-lovers
when: {event: Product Viewed, where: {brand: [samsung, apple]}, count: {gte: 3}, within: session}
---
audience: open-cart
when: {event: Product Added, within: session, since: {event: Order Completed}}
---
audience: buyers
when: {event: Order Completed, within: lifetime}
---
audience: window-shoppers
when:
  all:
    - {event: Product Viewed, count: {gte: 4}, within: lifetime}
    - none:
        - {event: Order Completed, within: lifetime}
        - {event: Product Added, within: 4s}
---
audience: recent-in-session
when: {event: Product Viewed, where: {category: {starts_with: electronics}}, count: {gte: 2}, within: {session: true, last: 4s}}
---
audience: gone-quiet
when:
  all:
    - {event: Product Viewed, where: {brand: apple}, within: lifetime}
    - none: [{event: "*", within: 5s}]
---
audience: busy
when:
  any:
    - {event: "*", count: {gte: 8}, within: session}
    - all:
        - {event: "*", count: {gte: 12}, within: lifetime}
        - {event: "*", within: 2s}
