entity: account
id: account
events: [Worked]
---
audience: team
scope: account
when: {distinct: context.actor, of: Worked, within: 1d, eq: 2}
---
entity: order
id: order
events: [Ordered, Shipped]
owned: true
---
audience: placed
scope: order
when: {event: Ordered, within: 1d}
---
audience: shipped
scope: order
when: {all: [{event: Ordered, within: 1d}, {event: Shipped, within: 1d}]}
---
destination: mail
audience: shipped
mode: trigger
url: RECEIVER
headers: {Authorization: "${secret:mail}"}
---
cap: marketing
audiences: [cart, browse]
max_entries: {count: 1, within: 7d}
---
audience: cart
when: {event: Added, within: 1d}
---
audience: browse
when: {event: Browsed, within: 1d}
---
audience: uncapped
when: {event: Browsed, within: 1d}
