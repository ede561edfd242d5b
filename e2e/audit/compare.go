package audit

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/rules/membership"
)

// Difference is one mismatch between the stored and the expected results.
type Difference struct {
	Kind     DifferenceKind
	Register string // the membership record, as "[shadow ]audience key"; empty for a rejected message
	Detail   string
}

// DifferenceKind classifies a Difference.
type DifferenceKind string

// The kinds of difference.
const (
	Lost       DifferenceKind = "lost"       // expected, not stored
	Doubled    DifferenceKind = "doubled"    // stored again at the same position
	Unexpected DifferenceKind = "unexpected" // stored, not expected
	Wrong      DifferenceKind = "wrong"      // stored at the expected position, with other content
)

// String returns the difference on one line.
func (d Difference) String() string {
	return fmt.Sprintf("%s %s: %s", d.Kind, d.Register, d.Detail)
}

// recordName names a transition's membership record.
func recordName(t *membership.Transition) string {
	name := string(t.Audience) + " " + string(t.Key)
	if t.Shadow {
		return "shadow " + name
	}
	return name
}

// Compare checks that each membership record's stored transitions, in stream order, equal the expected ones.
// The differences are sorted by record.
func Compare(expected []Expected, actual []membership.Published) []Difference {
	wanted := make(map[string][]Expected)
	stored := make(map[string][]membership.Published)
	var names []string
	for _, t := range expected {
		name := recordName(&t.Transition)
		if wanted[name] == nil {
			names = append(names, name)
		}
		wanted[name] = append(wanted[name], t)
	}
	for _, t := range actual {
		name := recordName(&t.Transition)
		if wanted[name] == nil && stored[name] == nil {
			names = append(names, name)
		}
		stored[name] = append(stored[name], t)
	}
	slices.Sort(names)
	var out []Difference
	for _, name := range names {
		out = append(out, compareRecord(name, wanted[name], stored[name])...)
	}
	return out
}

// compareRecord pairs transitions by position, so that a missing one does not make all later ones look wrong.
func compareRecord(name string, wanted []Expected, stored []membership.Published) []Difference {
	var out []Difference
	differ := func(kind DifferenceKind, format string, args ...any) {
		out = append(out, Difference{Kind: kind, Register: name, Detail: fmt.Sprintf(format, args...)})
	}
	places := make(map[membership.Position]int)
	for i := range wanted {
		places[wanted[i].Position] = i
	}
	found := make([]bool, len(wanted))
	reached := -1
	for i := range stored {
		got := &stored[i]
		place, known := places[got.Position]
		switch {
		case !known:
			differ(Unexpected, "stored %s", describe(got))
			continue
		case found[place]:
			differ(Doubled, "stored again %s", describe(got))
			continue
		case place < reached:
			differ(Wrong, "stored after a later one: %s", describe(got))
		}
		found[place], reached = true, max(reached, place)
		want := wanted[place].Published
		if wanted[place].anySession {
			want.SessionID = got.SessionID
			if differBySession(want.Cause, got.Cause) {
				want.Cause = got.Cause
			}
		}
		wanted[place].chooseCause(&want, got)
		if wrong := cmp.Or(unequal(&want, got), wrongData(&wanted[place], got)); wrong != "" {
			differ(Wrong, "%s: %s", describe(got), wrong)
		}
		if place+1 < len(wanted) && wanted[place+1].TimeAlone && got.ExpiresAt > wanted[place+1].Position.At {
			differ(Wrong, "%s: expires at %d, time alone changed it at %d", describe(got), got.ExpiresAt, wanted[place+1].Position.At)
		}
	}
	for i := range wanted {
		if !found[i] {
			differ(Lost, "not stored: %s", describe(&wanted[i].Published))
		}
	}
	return out
}

// chooseCause gives want the stored transition's cause, if that is one of the other right ones.
func (e *Expected) chooseCause(want, got *membership.Published) {
	for _, why := range e.orCauses {
		if why.word != got.Cause || why.with != got.MergedWith {
			continue
		}
		want.Cause, want.MergedWith = why.word, why.with
		if why.event != nil {
			want.MessageID, want.EventName = why.event.messageID, why.event.name
		}
	}
}

// differBySession reports whether two causes differ only in whether a session started or ended at that
// instant.
func differBySession(one, other membership.Cause) bool {
	has := func(c membership.Cause) bool { return one == c || other == c }
	return has(membership.CauseSessionStart) && has(membership.CauseEvent) ||
		has(membership.CauseSessionEnd) && (has(membership.CauseWindow) || has(membership.CauseDeadline))
}

// unequal names the first field in which two transitions differ.
func unequal(want, got *membership.Published) string {
	for _, f := range []struct {
		name      string
		want, got any
	}{
		{"type", want.Kind, got.Kind},
		{"n", want.N, got.N},
		{"cause", want.Cause, got.Cause},
		{"imported", want.Imported, got.Imported},
		{"mergedWith", want.MergedWith, got.MergedWith},
		{"version", want.Version, got.Version},
		{"scope", want.Scope, got.Scope},
		{"userId", want.UserID, got.UserID},
		{"anonymousId", want.AnonymousID, got.AnonymousID},
		{"sessionId", want.SessionID, got.SessionID},
		{"messageId", want.MessageID, got.MessageID},
		{"event name", want.EventName, got.EventName},
	} {
		if f.want != f.got {
			return fmt.Sprintf("%s is %v, want %v", f.name, f.got, f.want)
		}
	}
	if wrong := wrongReason(want.Because, got.Because); wrong != "" {
		return wrong
	}
	if got.ExpiresAt <= got.Position.At {
		return fmt.Sprintf("expires at %d, which is not after it", got.ExpiresAt)
	}
	return ""
}

func describe(t *membership.Published) string {
	return fmt.Sprintf("%s n %d at %s (%s) by %s", t.Kind, t.N, t.Position, membership.FormatTime(t.Position.At), t.Cause)
}

// CompareRejected checks that every invalid message was rejected at least once, with the right reason, and
// that no other message was. It does not check the reports of ignored traits, whose messages are valid.
func CompareRejected(expected, actual []Rejected) []Difference {
	wanted := make(map[uint64]string)
	for _, r := range expected {
		wanted[r.Seq] = r.Reason
	}
	var out []Difference
	found := make(map[uint64]bool)
	for _, r := range actual {
		if r.Reason == membership.ReasonTraitIgnored {
			continue
		}
		reason, known := wanted[r.Seq]
		switch {
		case !known:
			out = append(out, Difference{Kind: Unexpected, Detail: fmt.Sprintf("message %d rejected as %s", r.Seq, r.Reason)})
		case reason != r.Reason:
			out = append(out, Difference{Kind: Wrong, Detail: fmt.Sprintf("message %d rejected as %s, want %s", r.Seq, r.Reason, reason)})
		}
		found[r.Seq] = true
	}
	for _, r := range expected {
		if !found[r.Seq] {
			out = append(out, Difference{Kind: Lost, Detail: fmt.Sprintf("message %d not rejected (%s)", r.Seq, r.Reason)})
		}
	}
	return out
}

// CheckRegisters checks the invariants of membership records that survive any data loss: n has no gaps, an
// odd n is an entry and an even n an exit, and positions increase. A record that lost all its transitions
// continues its n.
func CheckRegisters(actual []membership.Published) []Difference {
	var out []Difference
	last := make(map[string]*membership.Published)
	for i := range actual {
		t := &actual[i]
		name := recordName(&t.Transition)
		want, before := t.N, last[name]
		if before != nil {
			want = before.N + 1
		}
		kind := membership.Exited
		if want%2 == 1 {
			kind = membership.Entered
		}
		switch {
		case t.N != want:
			out = append(out, Difference{Wrong, name, fmt.Sprintf("%s: n is %d, want %d", describe(t), t.N, want)})
		case t.Kind != kind:
			out = append(out, Difference{Wrong, name, fmt.Sprintf("%s: want %s", describe(t), kind)})
		case before != nil && t.Position.Compare(before.Position) <= 0:
			out = append(out, Difference{Wrong, name, fmt.Sprintf("%s: not after %s", describe(t), before.Position)})
		}
		last[name] = t
	}
	return out
}
