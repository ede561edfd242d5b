package audit

import (
	"slices"
	"testing"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// The auditor takes an early expiry only for a visitor who may be blank. It then counts a resent event again.
func TestEarlyExpiryNeedsABlankVisitor(t *testing.T) {
	t.Parallel()
	const start, retention = 1_000_000, 10_000
	view := func(seq uint64, at int64) Message {
		return Message{Seq: seq, Time: at * 1_000_000, Kind: subject.KindEvents, Payload: []byte(`{"event":"View","anonymousId":"a","messageId":"m"}`)}
	}
	viewed := func(key membership.AudienceKey, times float64, within audience.Window) audience.Versioned {
		return audience.Versioned{Version: 1, Definition: &audience.Definition{Audience: key, When: &audience.Count{
			Match: audience.Match{Call: audience.Track, Names: []string{"View"}}, Count: []audience.Operator{{Op: audience.OpGte, Operand: times}}, Within: within,
		}}}
	}
	for name, c := range map[string]struct {
		within      audience.Window
		reported    int64
		transitions int
	}{
		"blank":           {audience.Window{Last: 5000}, retention, 3},
		"too early":       {audience.Window{Last: 5000}, retention - 1, 2},
		"within a window": {audience.Window{Last: 2 * retention}, retention, 2},
		"a lifetime":      {audience.Window{Lifetime: true}, retention, 2},
	} {
		v, err := Partition(Config{
			Partitions: 1, Idle: 1000, Revisions: map[uint64][]audience.Versioned{0: {viewed("now", 1, audience.Window{Last: 100}), viewed("twice", 2, c.within)}},
			ForgetBlank: map[uint64]audience.Millis{0: retention}, Expired: map[membership.UserKey][]int64{"a": {start + c.reported}},
		}, slices.Values([]Message{view(1, start), view(2, start+3*retention)}))
		if err != nil || len(v.Transitions) != c.transitions {
			t.Errorf("%s: got %d transitions, %v; want %d", name, len(v.Transitions), err, c.transitions)
		}
	}
}

// The auditor takes a reported expiry only between the bounds that it derives itself.
func TestReportedExpiryIsBounded(t *testing.T) {
	t.Parallel()
	const start, retention = 1_000_000, 10_000
	viewed := audience.Match{Call: audience.Track, Names: []string{"View"}}
	atLeast := func(n float64) []audience.Operator { return []audience.Operator{{Op: audience.OpGte, Operand: n}} }
	defs := []audience.Versioned{
		{Version: 1, Definition: &audience.Definition{Audience: "ever", When: &audience.Count{Match: viewed, Count: atLeast(1), Within: audience.Window{Lifetime: true}}}},
		{Version: 1, Definition: &audience.Definition{Audience: "twice", When: &audience.Count{Match: viewed, Count: atLeast(2), Within: audience.Window{Last: 20_000}}}},
		{Version: 1, Definition: &audience.Definition{Audience: "spent", When: &audience.Aggregate{
			Kind: audience.Sum, Property: "price", Match: viewed, Within: audience.Window{Last: 30_000}, Operators: atLeast(1),
		}}},
	}
	log := []Message{{Seq: 1, Time: start * 1_000_000, Kind: subject.KindEvents, Payload: []byte(`{"event":"View","anonymousId":"a"}`)}}
	for reported, want := range map[int64]int64{retention: 30_000, 19_999: 30_000, 20_000: 20_000, 30_001: 30_000} {
		v, err := Partition(Config{
			Partitions: 1, Idle: 1000, Until: 2 * start, Revisions: map[uint64][]audience.Versioned{0: defs},
			ForgetAnonymous: map[uint64]audience.Millis{0: retention}, Expired: map[membership.UserKey][]int64{"a": {start + reported}},
		}, slices.Values(log))
		if err != nil || len(v.Transitions) != 2 || v.Transitions[1].Cause != membership.CauseExpired || v.Transitions[1].Position.At != start+want {
			t.Errorf("reported after %d ms: got %+v, %v; want an exit after %d ms", reported, v.Transitions, err, want)
		}
	}
}

func TestUncertainRangeEndsAfterTheExitOfAnExpiry(t *testing.T) {
	t.Parallel()
	const expiry = 5000
	k := newKeyAudit("a", &Config{}, &ruleSet{})
	k.uncertainties["doubtful"] = []uncertainty{{from: membership.Position{At: 1000}}}
	k.expire(expiry)
	for position, want := range map[membership.Position]bool{
		{At: expiry}: true, {At: expiry, Order: 3}: true, {At: expiry, Seq: 1}: false, {At: expiry + 1}: false,
	} {
		if got := k.uncertainties["doubtful"][0].covers(position); got != want {
			t.Errorf("position %v: got uncertain %t, want %t", position, got, want)
		}
	}
}
