package forwarding

import (
	"slices"
	"strconv"
	"testing"
	"time"
)

func TestPositionsKeepEachForwardersLatest(t *testing.T) {
	t.Parallel()
	at := func(consumer string, second int64) Position {
		return Position{Stream: "SHOP", Consumer: consumer, From: time.Unix(second, 0)}
	}
	all := Positions{at("a", 5), at("b", 5)}
	if _, changed := all.With(at("a", 5)); changed {
		t.Error("the same position is a change")
	}
	all, changed := all.With(at("a", 3)) // after --start-time
	if want := (Positions{at("b", 5), at("a", 3)}); !changed || !slices.Equal(all, want) {
		t.Errorf("got %v (changed: %t), want %v", all, changed, want)
	}
	for i := range positionsMax - 1 {
		all, _ = all.With(at(strconv.Itoa(i), 1))
	}
	if len(all) != positionsMax || all[0] != at("a", 3) {
		t.Errorf("got %d positions from %v, want %d without the oldest", len(all), all[0], positionsMax)
	}
}
