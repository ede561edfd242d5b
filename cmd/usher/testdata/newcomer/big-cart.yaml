audience: big-cart
when: {event: Product Added, where: {price: {gte: 100}}, since: Order Completed}
