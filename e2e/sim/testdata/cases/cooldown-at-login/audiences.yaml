# A visitor's membership does not move to a user whose cooldown is running.
audience: c
when: {event: Cart, within: 5m}
cooldown: 1h
