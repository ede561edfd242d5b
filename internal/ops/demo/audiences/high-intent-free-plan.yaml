audience: high-intent-free-plan
name: High intent, free plan
description: On a free or trial plan and viewed Pricing three times within 2 minutes.
when:
  all:
    - page: Pricing
      count: {gte: 3}
      within: 2m
      since: {event: Order Completed}
    - trait: plan
      in: [free, trial]
tests:
  - name: enters on the third look, leaves on upgrading
    traits: {plan: free}
    timeline:
      - {at: 0s, page: Pricing}
      - {at: 3s, page: Pricing}
      - {at: 5s, page: Pricing}
      - {at: 9s, traits: {plan: pro}}
    expect:
      - {at: 5s, entered: true}
      - {at: 9s, exited: true}
  - name: leaves when the first look is two minutes old
    traits: {plan: trial}
    timeline:
      - {at: 0s, page: Pricing}
      - {at: 3s, page: Pricing}
      - {at: 30s, page: Pricing}
    expect:
      - {at: 30s, entered: true}
      - {at: 2m, exited: true}
