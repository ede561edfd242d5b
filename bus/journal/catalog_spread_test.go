package journal

import (
	"strconv"
	"testing"
)

func TestSpreadOfExtremeNumbers(t *testing.T) {
	t.Parallel()
	values := make(map[string]int)
	for i := range catalogShownMax + 1 {
		values[strconv.Itoa(i+1)+"e999"] = 1
	}
	n := Named{Sampled: 1, by: map[string]*Property{
		"unreadable": {Kind: "number", read: 1, values: values},
		"wide":       {Kind: "number", read: 1, values: values, Least: new(-1e308), Most: new(1e308), numbers: []float64{-1e308, 1e308}},
	}}
	n.finish(0, 1, 1)
	for _, p := range n.Properties {
		if p.Spread != nil {
			t.Errorf("got the histogram %v, want none", p.Spread)
		}
	}
}
