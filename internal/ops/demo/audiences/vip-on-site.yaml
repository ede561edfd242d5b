audience: vip-on-site
name: VIP on the site
description: A gold or platinum customer with an active session.
when:
  all:
    - trait: tier
      in: [gold, platinum]
    - any:
        - page: "*"
          within: session
        - event: "*"
          within: session
tests:
  - name: enters with the first page, whoever is gold
    traits: {tier: gold}
    timeline:
      - {at: 1s, page: Home}
    expect:
      - {at: 1s, entered: true}
