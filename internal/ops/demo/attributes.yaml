attribute: recent_products
value: {last: product_id, of: Product Viewed, keep: 3, within: 1h}
public: true
---
attribute: favorite_category
value: {event: Product Viewed, per: category, keep: 1, within: 1h}
public: true
