# The benchmark set: 100 audiences over a shop's events.
audience: brand-samsung-premium
name: Looking at samsung's expensive models
when:
  event: Product Viewed
  where: {brand: samsung, price: {gte: 960}}
  within: 2m
---
audience: brand-apple-premium
name: Looking at apple's expensive models
when:
  event: Product Viewed
  where: {brand: apple, price: {gte: 920}}
  within: 5m
---
audience: brand-xiaomi-premium
name: Looking at xiaomi's expensive models
when:
  event: Product Viewed
  where: {brand: xiaomi, price: {gte: 880}}
  within: 2m
---
audience: brand-huawei-premium
name: Looking at huawei's expensive models
when:
  event: Product Viewed
  where: {brand: huawei, price: {gte: 840}}
  within: 5m
---
audience: brand-bosch-premium
name: Looking at bosch's expensive models
when:
  event: Product Viewed
  where: {brand: bosch, price: {gte: 800}}
  within: 2m
---
audience: brand-lenovo-premium
name: Looking at lenovo's expensive models
when:
  event: Product Viewed
  where: {brand: lenovo, price: {gte: 760}}
  within: 5m
---
audience: brand-lucente-premium
name: Looking at lucente's expensive models
when:
  event: Product Viewed
  where: {brand: lucente, price: {gte: 720}}
  within: 2m
---
audience: brand-hp-premium
name: Looking at hp's expensive models
when:
  event: Product Viewed
  where: {brand: hp, price: {gte: 680}}
  within: 5m
---
audience: brand-artel-premium
name: Looking at artel's expensive models
when:
  event: Product Viewed
  where: {brand: artel, price: {gte: 640}}
  within: 2m
---
audience: brand-casio-premium
name: Looking at casio's expensive models
when:
  event: Product Viewed
  where: {brand: casio, price: {gte: 600}}
  within: 5m
---
audience: brand-cordiant-premium
name: Looking at cordiant's expensive models
when:
  event: Product Viewed
  where: {brand: cordiant, price: {gte: 560}}
  within: 2m
---
audience: brand-acer-premium
name: Looking at acer's expensive models
when:
  event: Product Viewed
  where: {brand: acer, price: {gte: 520}}
  within: 5m
---
audience: brand-redmond-premium
name: Looking at redmond's expensive models
when:
  event: Product Viewed
  where: {brand: redmond, price: {gte: 480}}
  within: 2m
---
audience: brand-nokia-premium
name: Looking at nokia's expensive models
when:
  event: Product Viewed
  where: {brand: nokia, price: {gte: 440}}
  within: 5m
---
audience: brand-lg-premium
name: Looking at lg's expensive models
when:
  event: Product Viewed
  where: {brand: lg, price: {gte: 400}}
  within: 2m
---
audience: brand-sony-premium
name: Looking at sony's expensive models
when:
  event: Product Viewed
  where: {brand: sony, price: {gte: 360}}
  within: 5m
---
audience: category-electronics-smartphone
name: Interested in the better electronics.smartphone
when:
  event: Product Viewed
  where: {category: electronics.smartphone, price: {gte: 850}}
  count: {gte: 2}
  within: session
---
audience: category-electronics-clocks
name: Interested in the better electronics.clocks
when:
  event: Product Viewed
  where: {category: electronics.clocks, price: {gte: 780}}
  count: {gte: 2}
  within: session
---
audience: category-computers-notebook
name: Interested in the better computers.notebook
when:
  event: Product Viewed
  where: {category: computers.notebook, price: {gte: 720}}
  count: {gte: 2}
  within: session
---
audience: category-electronics-audio-headphone
name: Interested in the better electronics.audio.headphone
when:
  event: Product Viewed
  where: {category: electronics.audio.headphone, price: {gte: 650}}
  count: {gte: 2}
  within: session
---
audience: category-appliances-environment-vacuum
name: Interested in the better appliances.environment.vacuum
when:
  event: Product Viewed
  where: {category: appliances.environment.vacuum, price: {gte: 580}}
  count: {gte: 2}
  within: session
---
audience: category-apparel-shoes-keds
name: Interested in the better apparel.shoes.keds
when:
  event: Product Viewed
  where: {category: apparel.shoes.keds, price: {gte: 520}}
  count: {gte: 2}
  within: session
---
audience: category-electronics-video-tv
name: Interested in the better electronics.video.tv
when:
  event: Product Viewed
  where: {category: electronics.video.tv, price: {gte: 450}}
  count: {gte: 2}
  within: session
---
audience: category-appliances-kitchen-washer
name: Interested in the better appliances.kitchen.washer
when:
  event: Product Viewed
  where: {category: appliances.kitchen.washer, price: {gte: 380}}
  count: {gte: 2}
  within: session
---
audience: category-apparel-shoes
name: Interested in the better apparel.shoes
when:
  event: Product Viewed
  where: {category: apparel.shoes, price: {gte: 320}}
  count: {gte: 2}
  within: session
---
audience: category-appliances-kitchen-refrigerators
name: Interested in the better appliances.kitchen.refrigerators
when:
  event: Product Viewed
  where: {category: appliances.kitchen.refrigerators, price: {gte: 250}}
  count: {gte: 2}
  within: session
---
audience: category-auto-accessories-player
name: Interested in the better auto.accessories.player
when:
  event: Product Viewed
  where: {category: auto.accessories.player, price: {gte: 190}}
  count: {gte: 2}
  within: session
---
audience: category-furniture-living-room-cabinet
name: Interested in the better furniture.living_room.cabinet
when:
  event: Product Viewed
  where: {category: furniture.living_room.cabinet, price: {gte: 120}}
  count: {gte: 2}
  within: session
---
audience: now-electronics-smartphone
name: Browsing electronics.smartphone of nokia right now
when:
  event: Product Viewed
  where: {category: electronics.smartphone, brand: nokia, price: {lt: 250}}
  within: {session: true, last: 60s}
---
audience: now-electronics-clocks
name: Browsing electronics.clocks of redmond right now
when:
  event: Product Viewed
  where: {category: electronics.clocks, brand: redmond, price: {lt: 250}}
  within: {session: true, last: 75s}
---
audience: now-computers-notebook
name: Browsing computers.notebook of acer right now
when:
  event: Product Viewed
  where: {category: computers.notebook, brand: acer, price: {lt: 250}}
  within: {session: true, last: 90s}
---
audience: now-electronics-audio-headphone
name: Browsing electronics.audio.headphone of cordiant right now
when:
  event: Product Viewed
  where: {category: electronics.audio.headphone, brand: cordiant, price: {lt: 250}}
  within: {session: true, last: 105s}
---
audience: now-appliances-environment-vacuum
name: Browsing appliances.environment.vacuum of casio right now
when:
  event: Product Viewed
  where: {category: appliances.environment.vacuum, brand: casio, price: {lt: 250}}
  within: {session: true, last: 120s}
---
audience: now-apparel-shoes-keds
name: Browsing apparel.shoes.keds of artel right now
when:
  event: Product Viewed
  where: {category: apparel.shoes.keds, brand: artel, price: {lt: 250}}
  within: {session: true, last: 135s}
---
audience: now-electronics-video-tv
name: Browsing electronics.video.tv of hp right now
when:
  event: Product Viewed
  where: {category: electronics.video.tv, brand: hp, price: {lt: 250}}
  within: {session: true, last: 150s}
---
audience: now-appliances-kitchen-washer
name: Browsing appliances.kitchen.washer of lucente right now
when:
  event: Product Viewed
  where: {category: appliances.kitchen.washer, brand: lucente, price: {lt: 250}}
  within: {session: true, last: 165s}
---
audience: now-apparel-shoes
name: Browsing apparel.shoes of lenovo right now
when:
  event: Product Viewed
  where: {category: apparel.shoes, brand: lenovo, price: {lt: 100000}}
  within: {session: true, last: 180s}
---
audience: now-appliances-kitchen-refrigerators
name: Browsing appliances.kitchen.refrigerators of bosch right now
when:
  event: Product Viewed
  where: {category: appliances.kitchen.refrigerators, brand: bosch, price: {lt: 100000}}
  within: {session: true, last: 195s}
---
audience: now-auto-accessories-player
name: Browsing auto.accessories.player of huawei right now
when:
  event: Product Viewed
  where: {category: auto.accessories.player, brand: huawei, price: {lt: 100000}}
  within: {session: true, last: 210s}
---
audience: now-furniture-living-room-cabinet
name: Browsing furniture.living_room.cabinet of xiaomi right now
when:
  event: Product Viewed
  where: {category: furniture.living_room.cabinet, brand: xiaomi, price: {lt: 100000}}
  within: {session: true, last: 225s}
---
audience: price-from-1250
name: Viewed something for 1250 or more
when:
  event: Product Viewed
  where: {price: {gte: 1250}}
  within: 30s
---
audience: price-from-1300
name: Viewed something for 1300 or more
when:
  event: Product Viewed
  where: {price: {gte: 1300}}
  within: 60s
---
audience: price-from-1350
name: Viewed something for 1350 or more
when:
  event: Product Viewed
  where: {price: {gte: 1350}}
  within: 90s
---
audience: price-from-1400
name: Viewed something for 1400 or more
when:
  event: Product Viewed
  where: {price: {gte: 1400}}
  within: 120s
---
audience: price-from-1450
name: Viewed something for 1450 or more
when:
  event: Product Viewed
  where: {price: {gte: 1450}}
  within: 150s
---
audience: price-from-1500
name: Viewed something for 1500 or more
when:
  event: Product Viewed
  where: {price: {gte: 1500}}
  within: 180s
---
audience: price-from-1550
name: Viewed something for 1550 or more
when:
  event: Product Viewed
  where: {price: {gte: 1550}}
  within: 210s
---
audience: price-from-1600
name: Viewed something for 1600 or more
when:
  event: Product Viewed
  where: {price: {gte: 1600}}
  within: 240s
---
audience: price-from-1650
name: Viewed something for 1650 or more
when:
  event: Product Viewed
  where: {price: {gte: 1650}}
  within: 270s
---
audience: price-from-1700
name: Viewed something for 1700 or more
when:
  event: Product Viewed
  where: {price: {gte: 1700}}
  within: 300s
---
audience: considering-samsung
name: Considering samsung, has not bought
when:
  all:
    - event: Product Viewed
      where: {brand: samsung, price: {between: [100, 102]}}
      within: 10m
    - none:
        - event: Order Completed
          within: lifetime
---
audience: considering-apple
name: Considering apple, has not bought
when:
  all:
    - event: Product Viewed
      where: {brand: apple, price: {between: [110, 112]}}
      within: 10m
    - none:
        - event: Order Completed
          within: lifetime
---
audience: considering-xiaomi
name: Considering xiaomi, has not bought
when:
  all:
    - event: Product Viewed
      where: {brand: xiaomi, price: {between: [120, 122]}}
      within: 10m
    - none:
        - event: Order Completed
          within: lifetime
---
audience: considering-huawei
name: Considering huawei, has not bought
when:
  all:
    - event: Product Viewed
      where: {brand: huawei, price: {between: [130, 132]}}
      within: 10m
    - none:
        - event: Order Completed
          within: lifetime
---
audience: considering-bosch
name: Considering bosch, has not bought
when:
  all:
    - event: Product Viewed
      where: {brand: bosch, price: {between: [140, 142]}}
      within: 10m
    - none:
        - event: Order Completed
          within: lifetime
---
audience: considering-lenovo
name: Considering lenovo, has not bought
when:
  all:
    - event: Product Viewed
      where: {brand: lenovo, price: {between: [150, 153]}}
      within: 10m
    - none:
        - event: Order Completed
          within: lifetime
---
audience: considering-lucente
name: Considering lucente, has not bought
when:
  all:
    - event: Product Viewed
      where: {brand: lucente, price: {between: [160, 164]}}
      within: 10m
    - none:
        - event: Order Completed
          within: lifetime
---
audience: considering-hp
name: Considering hp, has not bought
when:
  all:
    - event: Product Viewed
      where: {brand: hp, price: {between: [170, 174]}}
      within: 10m
    - none:
        - event: Order Completed
          within: lifetime
---
audience: considering-artel
name: Considering artel, has not bought
when:
  all:
    - event: Product Viewed
      where: {brand: artel, price: {between: [180, 185]}}
      within: 10m
    - none:
        - event: Order Completed
          within: lifetime
---
audience: considering-casio
name: Considering casio, has not bought
when:
  all:
    - event: Product Viewed
      where: {brand: casio, price: {between: [190, 197]}}
      within: 10m
    - none:
        - event: Order Completed
          within: lifetime
---
audience: either-samsung-sony
name: samsung or sony
when:
  any:
    - event: Product Viewed
      where: {brand: samsung, category: {ends_with: keds}}
      count: {gte: 2}
      within: 4m
    - event: Product Viewed
      where: {brand: sony, price: {gte: 300}}
      count: {gte: 2}
      within: 4m
---
audience: either-apple-lg
name: apple or lg
when:
  any:
    - event: Product Viewed
      where: {brand: apple, category: {ends_with: vacuum}}
      count: {gte: 2}
      within: 4m
    - event: Product Viewed
      where: {brand: lg, price: {gte: 300}}
      count: {gte: 2}
      within: 4m
---
audience: either-xiaomi-nokia
name: xiaomi or nokia
when:
  any:
    - event: Product Viewed
      where: {brand: xiaomi, category: {ends_with: player}}
      count: {gte: 2}
      within: 4m
    - event: Product Viewed
      where: {brand: nokia, price: {gte: 300}}
      count: {gte: 2}
      within: 4m
---
audience: either-huawei-redmond
name: huawei or redmond
when:
  any:
    - event: Product Viewed
      where: {brand: huawei, category: {ends_with: cabinet}}
      count: {gte: 2}
      within: 4m
    - event: Product Viewed
      where: {brand: redmond, price: {gte: 300}}
      count: {gte: 2}
      within: 4m
---
audience: either-bosch-acer
name: bosch or acer
when:
  any:
    - event: Product Viewed
      where: {brand: bosch, category: {ends_with: keds}}
      count: {gte: 2}
      within: 4m
    - event: Product Viewed
      where: {brand: acer, price: {gte: 300}}
      count: {gte: 2}
      within: 4m
---
audience: either-lenovo-cordiant
name: lenovo or cordiant
when:
  any:
    - event: Product Viewed
      where: {brand: lenovo, category: {ends_with: vacuum}}
      count: {gte: 2}
      within: 4m
    - event: Product Viewed
      where: {brand: cordiant, price: {gte: 300}}
      count: {gte: 2}
      within: 4m
---
audience: either-lucente-casio
name: lucente or casio
when:
  any:
    - event: Product Viewed
      where: {brand: lucente, category: {ends_with: player}}
      count: {gte: 2}
      within: 4m
    - event: Product Viewed
      where: {brand: casio, price: {gte: 300}}
      count: {gte: 2}
      within: 4m
---
audience: either-hp-artel
name: hp or artel
when:
  any:
    - event: Product Viewed
      where: {brand: hp, category: {ends_with: cabinet}}
      count: {gte: 2}
      within: 4m
    - event: Product Viewed
      where: {brand: artel, price: {gte: 300}}
      count: {gte: 2}
      within: 4m
---
audience: cart-open-0
name: A cart worth following up, level 0
when:
  all:
    - event: Product Added
      where: {price: {gte: 600}}
      within: session
    - none:
        - event: Order Completed
          within: 2m
---
audience: cart-open-1
name: A cart worth following up, level 1
when:
  all:
    - event: Product Added
      where: {price: {gte: 650}}
      within: session
    - none:
        - event: Order Completed
          within: 3m
---
audience: cart-open-2
name: A cart worth following up, level 2
when:
  all:
    - event: Product Added
      where: {price: {gte: 700}}
      within: session
    - none:
        - event: Order Completed
          within: 4m
---
audience: cart-open-3
name: A cart worth following up, level 3
when:
  all:
    - event: Product Added
      where: {price: {gte: 750}}
      within: session
    - none:
        - event: Order Completed
          within: 5m
---
audience: cart-open-4
name: A cart worth following up, level 4
when:
  all:
    - event: Product Added
      where: {price: {gte: 800}}
      within: session
    - none:
        - event: Order Completed
          within: 6m
---
audience: cart-open-5
name: A cart worth following up, level 5
when:
  all:
    - event: Product Added
      where: {price: {gte: 850}}
      within: session
    - none:
        - event: Order Completed
          within: 7m
---
audience: cart-open-6
name: A cart worth following up, level 6
when:
  all:
    - event: Product Added
      where: {price: {gte: 900}}
      within: session
    - none:
        - event: Order Completed
          within: 8m
---
audience: cart-open-7
name: A cart worth following up, level 7
when:
  all:
    - event: Product Added
      where: {price: {gte: 950}}
      within: session
    - none:
        - event: Order Completed
          within: 9m
---
audience: bought-0
name: Bought lately, level 0
when:
  event: Order Completed
  where: {revenue: {gte: 500}}
  within: 1m
---
audience: bought-1
name: Bought lately, level 1
when:
  event: Order Completed
  where: {revenue: {gte: 560}}
  within: 2m
---
audience: bought-2
name: Bought lately, level 2
when:
  event: Order Completed
  where: {revenue: {gte: 620}}
  within: 3m
---
audience: bought-3
name: Bought lately, level 3
when:
  event: Order Completed
  where: {revenue: {gte: 680}}
  within: 4m
---
audience: bought-4
name: Bought lately, level 4
when:
  event: Order Completed
  where: {revenue: {gte: 740}}
  within: 5m
---
audience: bought-5
name: Bought lately, level 5
when:
  event: Order Completed
  where: {revenue: {gte: 800}}
  within: 6m
---
audience: again-after-order-0
name: Browsing again after an order, level 0
when:
  all:
    - event: Order Completed
      within: lifetime
    - event: Product Viewed
      where: {price: {gte: 700}}
      within: session
      since: {event: Order Completed}
---
audience: again-after-order-1
name: Browsing again after an order, level 1
when:
  all:
    - event: Order Completed
      within: lifetime
    - event: Product Viewed
      where: {price: {gte: 760}}
      within: session
      since: {event: Order Completed}
---
audience: again-after-order-2
name: Browsing again after an order, level 2
when:
  all:
    - event: Order Completed
      within: lifetime
    - event: Product Viewed
      where: {price: {gte: 820}}
      within: session
      since: {event: Order Completed}
---
audience: again-after-order-3
name: Browsing again after an order, level 3
when:
  all:
    - event: Order Completed
      within: lifetime
    - event: Product Viewed
      where: {price: {gte: 880}}
      within: session
      since: {event: Order Completed}
---
audience: again-after-order-4
name: Browsing again after an order, level 4
when:
  all:
    - event: Order Completed
      within: lifetime
    - event: Product Viewed
      where: {price: {gte: 940}}
      within: session
      since: {event: Order Completed}
---
audience: again-after-order-5
name: Browsing again after an order, level 5
when:
  all:
    - event: Order Completed
      within: lifetime
    - event: Product Viewed
      where: {price: {gte: 1000}}
      within: session
      since: {event: Order Completed}
---
audience: again-after-order-6
name: Browsing again after an order, level 6
when:
  all:
    - event: Order Completed
      within: lifetime
    - event: Product Viewed
      where: {price: {gte: 1060}}
      within: session
      since: {event: Order Completed}
---
audience: again-after-order-7
name: Browsing again after an order, level 7
when:
  all:
    - event: Order Completed
      within: lifetime
    - event: Product Viewed
      where: {price: {gte: 1120}}
      within: session
      since: {event: Order Completed}
---
audience: active-0
name: Very active, level 0
when:
  event: "*"
  count: {gte: 60}
  within: lifetime
---
audience: active-1
name: Very active, level 1
when:
  event: "*"
  count: {gte: 63}
  within: session
---
audience: active-2
name: Very active, level 2
when:
  event: "*"
  count: {gte: 66}
  within: lifetime
---
audience: active-3
name: Very active, level 3
when:
  event: "*"
  count: {gte: 69}
  within: session
---
audience: active-4
name: Very active, level 4
when:
  event: "*"
  count: {gte: 72}
  within: lifetime
---
audience: active-5
name: Very active, level 5
when:
  event: "*"
  count: {gte: 75}
  within: session
---
audience: comparing-0
name: Comparing brands, set 0
when:
  at_least:
    n: 2
    of:
      - event: Product Viewed
        where: {brand: samsung, price: {gte: 700}}
        within: 5m
      - event: Product Viewed
        where: {brand: apple, price: {gte: 700}}
        within: 5m
      - event: Product Viewed
        where: {brand: xiaomi, price: {gte: 700}}
        within: 5m
---
audience: comparing-1
name: Comparing brands, set 1
when:
  at_least:
    n: 2
    of:
      - event: Product Viewed
        where: {brand: apple, price: {gte: 700}}
        within: 5m
      - event: Product Viewed
        where: {brand: xiaomi, price: {gte: 700}}
        within: 5m
      - event: Product Viewed
        where: {brand: huawei, price: {gte: 700}}
        within: 5m
---
audience: comparing-2
name: Comparing brands, set 2
when:
  at_least:
    n: 2
    of:
      - event: Product Viewed
        where: {brand: xiaomi, price: {gte: 700}}
        within: 5m
      - event: Product Viewed
        where: {brand: huawei, price: {gte: 700}}
        within: 5m
      - event: Product Viewed
        where: {brand: bosch, price: {gte: 700}}
        within: 5m
---
audience: comparing-3
name: Comparing brands, set 3
when:
  at_least:
    n: 2
    of:
      - event: Product Viewed
        where: {brand: huawei, price: {gte: 700}}
        within: 5m
      - event: Product Viewed
        where: {brand: bosch, price: {gte: 700}}
        within: 5m
      - event: Product Viewed
        where: {brand: lenovo, price: {gte: 700}}
        within: 5m
