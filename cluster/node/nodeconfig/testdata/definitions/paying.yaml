audience: paying
when: {trait: plan, eq: pro}
---
sync: customers
directory: exports
path: customers.csv
key: id
columns: [plan]
every: 1h
