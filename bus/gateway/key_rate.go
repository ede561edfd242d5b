package gateway

import (
	"hash/maphash"
	"math"
	"sync"
	"time"
)

// A key's rate is a token bucket that holds one second of events. Half of it is a reserve, which keeps a device that
// sends in a loop from using up the rate of all others:
//
//   - A sender is busy once it is ahead of its share of the rate by senderBurst. It must then leave the reserve alone.
//     It still gets all that the others leave, so a key with one sender, as in an import, has its whole rate.
//   - A batch may overdraw the bucket. One sender's batch overdraws only the part above the reserve, and is paid off
//     from that part. Only one batch at a time may do so, or changing ids would lift the limit.
//
// A request with several senders has none: refusing it would delay users who are not at fault.

const (
	senderShare = 0.1 // of a key's rate
	senderBurst = 5 * time.Second
	// senderMemory bounds how long a sender stays busy after its last request is paid off.
	senderMemory = time.Minute
	// sendersMax is the size of the table of senders, for all keys. Those that collide share an entry.
	sendersMax = 1 << 16
)

// rateLimiter enforces each key's rate. The zero value is ready.
type rateLimiter struct {
	mu     sync.Mutex
	byName map[string]*tokenBucket
	seed   maphash.Seed
	began  time.Time
	// paidUntil is when each sender's share will have covered its events, counted from began.
	paidUntil []time.Duration
}

// tokenBucket is a key's remaining allowance of events.
type tokenBucket struct {
	left float64
	debt float64 // of one sender's batch
	at   time.Time
}

// take returns 0 if that many events are allowed now, and otherwise how long to wait. The sender may be empty.
func (a *rateLimiter) take(key *Key, sender string, events int, now time.Time) time.Duration {
	if key.Rate == 0 {
		return 0
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	rate, cost := float64(key.Rate), float64(events)
	reserve := rate / 2
	bucket := a.bucket(key, now)
	bucket.refill(rate, reserve, now)
	paidUntil, elapsed := a.entry(key, sender), now.Sub(a.began)
	switch busy := sender != "" && *paidUntil > elapsed+senderBurst; {
	case busy && bucket.left <= reserve:
		return timeFor(1+reserve+bucket.debt-bucket.left, rate)
	case bucket.left <= 0:
		return timeFor(1-bucket.left, rate)
	}
	if sender != "" {
		*paidUntil = min(max(*paidUntil, elapsed), elapsed+senderMemory) + timeFor(cost, senderShare*rate)
		if spare := bucket.left - reserve; spare > 0 && cost > spare {
			bucket.debt, cost = cost-spare, spare
		}
	}
	bucket.left -= cost
	return 0
}

func (a *rateLimiter) bucket(key *Key, now time.Time) *tokenBucket {
	if a.byName == nil {
		a.byName = make(map[string]*tokenBucket)
		a.paidUntil = make([]time.Duration, sendersMax)
		a.seed, a.began = maphash.MakeSeed(), now
	}
	if a.byName[key.Name] == nil {
		a.byName[key.Name] = &tokenBucket{left: float64(key.Rate), at: now}
	}
	return a.byName[key.Name]
}

// entry returns a sender's place in the table.
func (a *rateLimiter) entry(key *Key, sender string) *time.Duration {
	return &a.paidUntil[maphash.Comparable(a.seed, [2]string{key.Name, sender})%sendersMax]
}

// refill adds the allowance up to now. While a debt remains, no more than the reserve is left.
func (b *tokenBucket) refill(rate, reserve float64, now time.Time) {
	if now.After(b.at) { // a slow upload is overtaken by requests that began later
		b.left += rate * now.Sub(b.at).Seconds()
		b.at = now
	}
	if b.left > reserve {
		spare := b.left - reserve - b.debt
		b.left, b.debt = min(rate, reserve+max(spare, 0)), max(-spare, 0)
	}
}

// timeFor returns how long some events take at a rate.
func timeFor(events, rate float64) time.Duration {
	return time.Duration(math.Ceil(events / rate * float64(time.Second)))
}
