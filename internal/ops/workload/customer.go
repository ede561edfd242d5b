package workload

import (
	"fmt"
	"math/rand/v2"
	"time"
)

// Customer i has the plan pro if i is a multiple of ProEvery, and the segment i % Segments.
const (
	ProEvery = 4
	Segments = 100
)

// CustomerID returns the key of customer i, from 0.
func CustomerID(i int) string { return fmt.Sprintf("customer-%09d", i) }

// CustomerTraits returns a customer's trait update. Its values vary, so that snapshots compress as real ones do.
func CustomerTraits(i int) []byte {
	r := rand.New(rand.NewPCG(1, uint64(i)))
	plan := "free"
	if i%ProEvery == 0 {
		plan = "pro"
	}
	return fmt.Appendf(nil, `{"userId":%q,"traits":{"plan":%q,"segment":%d,"email":"%[1]s@example.com","name":"%[4]x %x","phone":"+1555%07d",`+
		`"city":"city-%d","orders":%d,"spent":%.2f,"newsletter":%t,"created_at":%q}}`,
		CustomerID(i), plan, i%Segments, r.Uint32(), r.Uint32(), r.IntN(1e7), r.IntN(5000), r.IntN(50), r.Float64()*5000, r.IntN(2) == 0,
		time.Unix(1.5e9+r.Int64N(2e8), 0).UTC().Format(time.RFC3339))
}

// Product draws the properties of a product's event, as a JSON object.
func Product(r *rand.Rand) string {
	return fmt.Sprintf(`{"product_id":"%d","brand":%q,"category":%q,"price":%.2f}`,
		1000+r.IntN(5000), skewed(r, brands), skewed(r, categories), 10*(1+r.ExpFloat64()*20))
}
