package partition_test

import (
	"testing"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

func TestOnlyLongSessionsExtendTheRead(t *testing.T) {
	t.Parallel()
	const idle = 30 * 60 * 1000
	const now, begin = 1000 * idle, 990 * idle
	const user, device = "a", "b" // in partitions 0 and 1
	merged := []membership.UserKey{device}
	for name, c := range map[string]struct {
		extent   rules.Extent
		upgraded int64
		want     [3]bool // whether begin is read: in each partition, and for every key
	}{
		"short":            {},
		"final":            {extent: rules.Extent{Final: now, Idles: 10}},
		"long":             {extent: rules.Extent{Final: now + idle, Idles: 11, Unlisted: now}, want: [3]bool{true}},
		"endless":          {extent: rules.Extent{Final: now + idle, Idles: 257}, want: [3]bool{true}},
		"merged":           {extent: rules.Extent{Final: now + idle, Idles: 11, Merged: merged}, want: [3]bool{true, true}},
		"merged twice":     {extent: rules.Extent{Final: now + idle, Idles: 11, Merged: merged, Unlisted: begin}, want: [3]bool{true, true, true}},
		"just upgraded":    {upgraded: now - idle, want: [3]bool{true, true, true}},
		"upgraded earlier": {upgraded: now - 3*idle},
	} {
		all := []partition.LongSessions{{}, {Upgraded: c.upgraded}}
		all[0].Note(user, &c.extent, 2)
		open := partition.OpenSessions(all, now, idle)
		if got := [3]bool{open.In(0, 2).Oldest < begin, open.In(1, 2).Oldest < begin, open.Since < begin}; got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestFixedReachIgnoresWhenItIsLogged(t *testing.T) {
	t.Parallel()
	want := rules.Reach{Until: 1e9, Keep: 1e6, Fixed: true, Sessions: rules.NewOpenSessions(9e8, []int64{8e8, 9e8})}
	payload := partition.EncodeAppendRules(partition.AppendRules{Revision: 1, Defined: want.Until, Keep: want.Keep, Fixed: true, Sessions: want.Sessions}, "")
	for _, at := range []int64{want.Until - 1, want.Until, 2 * want.Until} {
		if got := partition.DecodeReach(payload, at); got != want {
			t.Errorf("logged at %d: got %+v, want %+v", at, got, want)
		}
	}
}
