package audit

import (
	"fmt"
	"slices"
	"testing"

	"github.com/usher-audiences/usher/rules/membership"
)

// sample returns the expected transitions of two membership records: five in the first, of which time alone
// causes the second and fourth, and two in the other.
func sample() []Expected {
	transition := func(audience membership.AudienceKey, n uint64, at int64, seq uint64, alone bool) Expected {
		t := Expected{TimeAlone: alone}
		t.Because = []membership.Reason{{True: n%2 == 1, Observed: int(n)}, {True: true}}
		t.Audience, t.Key, t.N, t.Version, t.SessionID = audience, "ada", n, 1, "s"
		t.Kind, t.Position, t.Cause = membership.Exited, membership.Position{At: at, Seq: seq}, membership.CauseWindow
		if n%2 == 1 {
			t.Kind, t.Cause, t.MessageID = membership.Entered, membership.CauseEvent, "m"
		}
		return t
	}
	return []Expected{
		transition("fans", 1, 100, 1, false), transition("fans", 2, 200, 0, true),
		transition("fans", 3, 300, 3, false), transition("fans", 4, 400, 0, true),
		transition("fans", 5, 500, 5, false),
		transition("vip", 1, 100, 1, false), transition("vip", 2, 300, 3, false),
	}
}

// stored is the sample as it is stored when nothing is wrong.
func stored() []membership.Published {
	var out []membership.Published
	for _, e := range sample() {
		t := e.Published
		t.ExpiresAt = t.Position.At + 100
		t.Because = slices.Clone(t.Because)
		out = append(out, t)
	}
	return out
}

func TestCompareEqual(t *testing.T) {
	if diffs := Compare(sample(), stored()); len(diffs) > 0 {
		t.Errorf("got %v, want no difference", diffs)
	}
	// Records may be interleaved in the stream.
	mixed := stored()
	mixed[1], mixed[5] = mixed[5], mixed[1]
	mixed[4], mixed[6] = mixed[6], mixed[4]
	slices.SortStableFunc(mixed, func(a, b membership.Published) int { return a.Position.Compare(b.Position) })
	if diffs := Compare(sample(), mixed); len(diffs) > 0 {
		t.Errorf("mixed: got %v, want no difference", diffs)
	}
}

// TestComparePlanted injects one fault at a time, at every position, and checks the kind of the reported
// difference.
func TestComparePlanted(t *testing.T) {
	for name, fault := range map[string]struct {
		plant func(ts []membership.Published, i int) []membership.Published
		want  DifferenceKind
	}{
		"dropped": {func(ts []membership.Published, i int) []membership.Published { return slices.Delete(ts, i, i+1) }, Lost},
		"doubled": {func(ts []membership.Published, i int) []membership.Published { return slices.Insert(ts, i, ts[i]) }, Doubled},
		"swapped": {func(ts []membership.Published, i int) []membership.Published {
			if i == 4 || i == 6 {
				i--
			}
			ts[i], ts[i+1] = ts[i+1], ts[i]
			return ts
		}, Wrong},
		"early":      {func(ts []membership.Published, i int) []membership.Published { ts[i].Position.At--; return ts }, Lost},
		"late":       {func(ts []membership.Published, i int) []membership.Published { ts[i].Position.At++; return ts }, Unexpected},
		"noticed by": {func(ts []membership.Published, i int) []membership.Published { ts[i].Position.Seq++; return ts }, Unexpected},
		"order":      {func(ts []membership.Published, i int) []membership.Published { ts[i].Position.Order++; return ts }, Lost},
		"wrong n":    {func(ts []membership.Published, i int) []membership.Published { ts[i].N += 2; return ts }, Wrong},
		"wrong kind": {func(ts []membership.Published, i int) []membership.Published {
			ts[i].Kind = membership.Entered + membership.Exited - ts[i].Kind
			return ts
		}, Wrong},
		"wrong cause": {func(ts []membership.Published, i int) []membership.Published {
			ts[i].Cause = membership.CauseDeadline
			return ts
		}, Wrong},
		"wrong version": {func(ts []membership.Published, i int) []membership.Published { ts[i].Version++; return ts }, Wrong},
		"wrong session": {func(ts []membership.Published, i int) []membership.Published { ts[i].SessionID = "other"; return ts }, Wrong},
		"wrong message": {func(ts []membership.Published, i int) []membership.Published { ts[i].MessageID = "other"; return ts }, Wrong},
		"wrong truth": {func(ts []membership.Published, i int) []membership.Published {
			ts[i].Because[1].True = false
			return ts
		}, Wrong},
		"wrong count": {func(ts []membership.Published, i int) []membership.Published {
			ts[i].Because[0].Observed = fmt.Sprint(ts[i].N+1, "+")
			return ts
		}, Wrong},
		"no reasons": {func(ts []membership.Published, i int) []membership.Published { ts[i].Because = nil; return ts }, Wrong},
		"other key":  {func(ts []membership.Published, i int) []membership.Published { ts[i].Key = "bob"; return ts }, Lost},
		"shadow":     {func(ts []membership.Published, i int) []membership.Published { ts[i].Shadow = true; return ts }, Unexpected},
		"expired already": {func(ts []membership.Published, i int) []membership.Published {
			ts[i].ExpiresAt = ts[i].Position.At
			return ts
		}, Wrong},
		"another audience": {func(ts []membership.Published, i int) []membership.Published { ts[i].Audience = "others"; return ts }, Unexpected},
	} {
		t.Run(name, func(t *testing.T) {
			for i := range stored() {
				diffs := Compare(sample(), fault.plant(stored(), i))
				if !slices.ContainsFunc(diffs, func(d Difference) bool { return d.Kind == fault.want }) {
					t.Errorf("at %d: got %v, want one that is %s", i, diffs, fault.want)
				}
			}
		})
	}
}

// TestCompareExpires plants an expiry after the instant at which time alone
// changed the membership.
func TestCompareExpires(t *testing.T) {
	for _, i := range []int{0, 2} {
		ts := stored()
		ts[i].ExpiresAt = membership.Never
		if diffs := Compare(sample(), ts); len(diffs) != 1 || diffs[0].Kind != Wrong {
			t.Errorf("at %d: got %v, want one that is wrong", i, diffs)
		}
	}
	ts := stored()
	ts[1].ExpiresAt = membership.Never // a message came before the next
	if diffs := Compare(sample(), ts); len(diffs) > 0 {
		t.Errorf("got %v, want no difference", diffs)
	}
}

func TestCompareRejected(t *testing.T) {
	expected := []Rejected{{Seq: 3, Reason: membership.ReasonNotJSON}, {Seq: 8, Reason: membership.ReasonNoKey}}
	for name, c := range map[string]struct {
		actual []Rejected
		want   []DifferenceKind
	}{
		"equal":        {[]Rejected{{3, membership.ReasonNotJSON}, {8, membership.ReasonNoKey}, {3, membership.ReasonNotJSON}}, nil},
		"dropped":      {expected[:1], []DifferenceKind{Lost}},
		"wrong reason": {[]Rejected{{3, membership.ReasonNoKey}, {8, membership.ReasonNoKey}}, []DifferenceKind{Wrong}},
		"unexpected":   {append([]Rejected{{5, membership.ReasonPanic}}, expected...), []DifferenceKind{Unexpected}},
	} {
		var got []DifferenceKind
		for _, d := range CompareRejected(expected, c.actual) {
			got = append(got, d.Kind)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestCheckRegisters(t *testing.T) {
	if diffs := CheckRegisters(stored()); len(diffs) > 0 {
		t.Errorf("got %v, want no difference", diffs)
	}
	for name, plant := range map[string]func([]membership.Published){
		"gap":      func(ts []membership.Published) { ts[2].N = 5 },
		"parity":   func(ts []membership.Published) { ts[3].Kind = membership.Entered },
		"backward": func(ts []membership.Published) { ts[4].Position.At = 350 },
	} {
		ts := stored()
		plant(ts)
		if len(CheckRegisters(ts)) == 0 {
			t.Errorf("%s: got no difference", name)
		}
	}
}

// TestCertainKeepsPlaces has one message cause an entry and an exit, and an uncertain transition of another
// audience that shifts their order. Certain must still tell the two apart.
func TestCertainKeepsPlaces(t *testing.T) {
	message := func(order int) membership.Position { return membership.Position{At: 100, Seq: 1, Order: order} }
	both := []Expected{sample()[0], sample()[1], sample()[5]}
	found := []membership.Published{stored()[0], stored()[1], stored()[5]}
	for i, order := range []int{0, 2, 1} {
		both[i].Position, both[i].TimeAlone = message(order), false
	}
	for i, order := range []int{1, 2, 0} {
		found[i].Position = message(order)
	}
	v := Verdict{Transitions: both, uncertainties: map[membership.UserKey]map[membership.AudienceKey][]uncertainty{
		"ada": {"vip": {{from: message(0)}}},
	}}
	if diffs := Compare(v.Certain(found)); len(diffs) > 0 {
		t.Errorf("got %v, want no difference", diffs)
	}
	if diffs := Compare(v.Certain([]membership.Published{found[0], found[2]})); len(diffs) != 1 || diffs[0].Kind != Lost {
		t.Errorf("without the exit: got %v, want that it is lost", diffs)
	}
	if diffs := Compare(v.Certain(append(found, found[1]))); len(diffs) != 1 || diffs[0].Kind != Doubled {
		t.Errorf("with the exit twice: got %v, want that it is doubled", diffs)
	}
}
