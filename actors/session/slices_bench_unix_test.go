//go:build unix

package session_test

import (
	"fmt"
	"testing"

	"github.com/usher-audiences/usher/rules/membership"
)

const monthlySum = `
- {attribute: used, value: {sum: n, of: A, within: 30d}}
- {audience: heavy, when: {attribute: used, gte: 800000}}
`

// BenchmarkBusyKey steps an event of one key that gets so many a month, with the deadlines between two events. It
// reports the size of the stored state at the end of the first month.
func BenchmarkBusyKey(b *testing.B) {
	for _, c := range []struct {
		name, definitions string
		days              int     // of the window of used
		each              float64 // what an event adds to it
	}{{"near-quota", nearQuota, 31, 1}, {"usage-halved", usageHalved, 14, 1}, {"sum", monthlySum, 30, 1.25}} {
		for _, monthly := range []int{30, 1000, 1_000_000} {
			b.Run(fmt.Sprintf("%s/monthly=%d", c.name, monthly), func(b *testing.B) {
				k, gap := newBusyKey(b, c.definitions, monthly), int64(monthMillis/monthly-1)
				k.send(monthly, gap)
				most := min(int64(monthly), (int64(c.days)*monthMillis/31+gap-1)/gap)
				least := most
				if c.definitions != nearQuota {
					least -= 15*60*1000/gap + 1
				}
				p := k.profile(false)
				if got := int64(p.Values["used"].(float64) / c.each); got < least || got > most || p.Inexact != nil {
					b.Fatalf("got %d events, inexact %v; want %d to %d", got, p.Inexact, least, most)
				}
				size := len(k.s.Encode(nil))
				b.ReportAllocs()
				before := cpuTime(b)
				for b.Loop() {
					if k.send(1, gap); k.at > membership.TimeMax-monthMillis {
						k = newBusyKey(b, c.definitions, monthly)
					}
				}
				b.ReportMetric(float64(cpuTime(b)-before)/float64(b.N), "cpu-ns/op")
				b.ReportMetric(float64(size), "state-bytes")
			})
		}
	}
}
