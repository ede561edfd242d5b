attribute: recent_products
value: {last: product_id, of: Product Viewed, keep: 3, within: 1h}
public: true
---
# The view reads the column "similar" of its product. The value lists the rows of those ids as they are now.
attribute: recommended
value:
  model: product
  id: {last: product_id.similar, of: Product Viewed, within: 1h}
  where: {in_stock: true}
  columns: [id, name, price]
public: true
---
# The shop page reads its cart and its count from the visitor's actor, so they show what a failover keeps.
attribute: cart
value:
  last: {formula: "{'id': properties.product_id, 'at': time}"} # the time keeps a repeated product in the list
  of: Product Added
  keep: 100
  within: 1h
  since: Order Completed
public: true
---
attribute: pricing_views
value: {page: Pricing, within: 2m, since: Order Completed}
public: true
