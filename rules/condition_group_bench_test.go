package rules

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher/rules/audience"
)

// BenchmarkPerLongList decodes and evaluates 200 events of one user, each with a list of 4,000 numbers. It reports
// the time with that list as the key of per, and its ratio to the time of a plain count.
func BenchmarkPerLongList(b *testing.B) {
	const events, numbers = 200, 4000
	for name, shift := range map[string]int{"same": 0, "different": numbers} {
		bodies := make([]string, events)
		for i := range bodies {
			list := make([]string, numbers)
			for j := range list {
				list[j] = strconv.Itoa(i*shift + j)
			}
			bodies[i] = fmt.Sprintf(`{"event":"A","userId":"u","properties":{"k":[%s]}}`, strings.Join(list, ","))
		}
		b.Run(name, func(b *testing.B) {
			var plain, grouped time.Duration
			for b.Loop() {
				plain += timeUntilTrue(b, "{event: A, count: 200, within: 1d}", bodies)
				grouped += timeUntilTrue(b, "{event: A, per: k, groups: 4000, within: 1d}", bodies)
			}
			b.ReportMetric(grouped.Seconds()*1000/float64(b.N), "per-ms/op")
			b.ReportMetric(float64(grouped)/float64(plain), "ratio")
		})
	}
}

// timeUntilTrue returns how long a new user's events take, after which the condition must hold.
func timeUntilTrue(b *testing.B, when string, bodies []string) time.Duration {
	defs, err := Parse("f", []byte("audience: a\nwhen: "+when))
	if err != nil {
		b.Fatal(err)
	}
	set, err := Compile(1, []audience.Versioned{{Definition: defs[0], Version: 1}})
	if err != nil {
		b.Fatal(err)
	}
	e, state, began := NewEvaluator(), &State{}, time.Now()
	var ev Event
	for i, body := range bodies {
		if err := set.DecodeEventText(&ev, body); err != nil {
			b.Fatal(err)
		}
		e.Begin(state, "u", set, idle)
		e.At(int64(i + 1))
		e.InitKey()
		e.Count(&ev, uint64(i+1), 0, true)
		e.Evaluate()
	}
	took := time.Since(began)
	if holds, _ := e.turns(0); !holds {
		b.Fatalf("%s: got false, want true", when)
	}
	return took
}
