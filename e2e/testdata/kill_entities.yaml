# The entities of the kill test. killEdit changes the events of accounts, a
# threshold and a filter, which is backfilled from the copies.
- {entity: account, id: context.groupId, events: [Product Viewed]}
- {entity: order, id: order_id, events: [Product Added, "Order *"], owned: true}
- audience: active-team
  scope: account
  when: {distinct: context.actor, of: Product Viewed, within: 4s, gte: 2}
  carry:
    views: {event: "*", within: lifetime, on_exit: true}
- audience: wealthy-team
  scope: account
  when: {event: Product Viewed, where: {price: {gte: 900}}, count: {gte: 2}, within: lifetime}
- audience: unpaid
  scope: order
  when:
    sequence: [{event: Product Added}, {absent: Order Completed, for: 2s}]
    within: lifetime
    lasts: 3s
- audience: paid
  scope: order
  when: {event: Order Completed, within: lifetime}
  carry:
    total: {sum: price, of: Product Added, within: lifetime}
