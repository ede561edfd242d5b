package aged_test

import (
	"testing"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/internal/ops/aged"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// The retentions of a new installation.
const (
	blankRetention audience.Millis = 5 * 24 * 60 * 60 * 1000
	userRetention  audience.Millis = 365 * 24 * 60 * 60 * 1000
)

// anonymousVisitors returns the states of the shop's visitors who never sign in, each after their last event.
func anonymousVisitors(t *testing.T, ev *rules.Evaluator) map[membership.UserKey]*session.Session {
	t.Helper()
	defs, err := rules.Parse("shop.yaml", []byte(aged.Definitions))
	if err != nil {
		t.Fatal(err)
	}
	var versioned []audience.Versioned
	for _, d := range defs {
		versioned = append(versioned, audience.Versioned{Definition: d, Version: 1})
	}
	set, err := rules.Compile(1, versioned)
	if err != nil {
		t.Fatal(err)
	}
	set = set.WithForgetAnonymous(rules.ForgetAnonymousDefault).WithForgetBlank(blankRetention)
	visitors, seq := make(map[membership.UserKey]*session.Session), uint64(0)
	for e := range (aged.Shop{Seed: 1, Events: 30_000, End: time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC)}).Visits() {
		event, err := set.DecodeEvent(e.Payload, membership.JSON)
		if err != nil {
			t.Fatal(err)
		}
		if event.UserID != "" {
			delete(visitors, membership.UserKey(event.AnonymousID))
			continue
		}
		if visitors[event.Key] == nil {
			visitors[event.Key] = session.New(event.Key, set, session.Config{Forget: userRetention})
		}
		seq++
		if _, err := visitors[event.Key].Step(ev, rules.Input{At: e.At.UnixMilli(), Seq: seq, Event: event}); err != nil {
			t.Fatal(err)
		}
	}
	return visitors
}

// TestAnonymousVisitorsBecomeBlank checks that only a member is woken, once, and that every snapshot can be purged
// after the short retention.
func TestAnonymousVisitorsBecomeBlank(t *testing.T) {
	t.Parallel()
	ev := rules.NewEvaluator()
	visitors := anonymousVisitors(t, ev)
	var withDeadline, members, stored int
	for key, s := range visitors {
		members += len(s.Memberships())
		if s.Next() != membership.Never {
			withDeadline++
		}
		next, silent := s.Schedule(ev)
		for ; next != membership.Never; next, silent = s.Schedule(ev) {
			stored++
			if out, err := s.Step(ev, rules.Input{Kind: rules.TickInput, At: next}); err != nil || len(out.Transitions) != 1 {
				t.Fatalf("a stored deadline of %s: got %+v, %v; want an exit", key, out.Transitions, err)
			}
		}
		snapshot, expiry := partition.EncodeSnapshot(&partition.Snapshot{Next: next, Silent: silent}), s.LastRenewal()+int64(blankRetention)
		for at, want := range map[int64]bool{expiry - 1: false, expiry: true} {
			if got := partition.Forgettable(snapshot, &partition.Checkpoint{LogTime: at}, userRetention); got != want {
				t.Fatalf("%s may be purged %d ms after the last event: got %t, want %t", key, at-s.LastRenewal(), got, want)
			}
		}
	}
	t.Logf("%d anonymous visitors, %d with a deadline, %d members, %d stored deadlines", len(visitors), withDeadline, members, stored)
	if members == 0 || stored != members {
		t.Errorf("stored deadlines: got %d, want one for each of the %d members", stored, members)
	}
}
