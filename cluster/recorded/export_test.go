package recorded

import "context"

// Sample is Estimate for a large partition, with at most the given number of users.
func (v *Preview) Sample(ctx context.Context, p, most int) (*Forecast, error) {
	return v.forecastWith(ctx, p, func(ctx context.Context, p int) error { return v.sample(ctx, p, most) })
}

// TreatAsLarge makes every installation too large for a quick count.
func (v *Preview) TreatAsLarge() { v.exactMax = 0 }

// CountPerSecond sets how many messages a count is assumed to read at best.
func (v *Preview) CountPerSecond(messages float64) { v.rateMax = messages }

// CountUpTo sets how many messages of a partition an estimate may count.
func (v *Preview) CountUpTo(messages uint64) { v.exactMax = messages }
