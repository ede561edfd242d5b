# Each product is an actor of its own, which gets a copy of every view.
entity: product
id: product_id
events: [Product Viewed]
---
audience: popular-product
name: Popular product
description: Products that five or more people viewed in the last 10 seconds.
scope: product
when: {distinct: context.actor, of: Product Viewed, within: 10s, gte: 5}
---
cap: reminders
audiences: [cart-reminder, cart-reminder-simulated]
max_entries: {count: 3, within: 1m}
---
sync: customers
description: The shop's customer list, a CSV file.
directory: shop
path: customers.csv
key: id
columns: [name, email, newsletter]
every: 30s
---
# The product table. Every node holds it in memory, and an event's product_id finds its row.
model: product
id: product_id
---
sync: products
description: The shop's product table, a CSV file. The shop page sells products out and restocks them.
model: product
directory: shop
path: products.csv
key: id
types: {price: number, in_stock: boolean, similar: json}
every: 30s
