package measure

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// play steps calls a minute apart and logs their transfers. It returns each key's snapshot after each of its steps.
func (s *store) play(calls ...string) map[string][][]byte {
	check := func(err error) {
		if err != nil {
			s.tb.Fatal(err)
		}
	}
	users, versions := map[membership.UserKey]*session.Session{}, map[string][][]byte{}
	at, seq := time.Now().UnixMilli()-30*day, uint64(0)
	var step func(membership.UserKey, rules.Input)
	step = func(key membership.UserKey, in rules.Input) {
		if users[key] == nil {
			users[key] = session.New(key, s.set, session.Config{})
		}
		seq++
		in.At, in.Seq = at, seq
		out, err := users[key].Step(s.ev, in)
		check(err)
		versions[string(key)] = append(versions[string(key)], partition.EncodeSnapshot(&partition.Snapshot{
			Evaluation: rules.EvaluationVersion, Revision: 1, Next: membership.Never, Silent: membership.Never, State: users[key].Encode(nil),
		}))
		for _, sent := range out.Transfers {
			data := partition.EncodeTransfer(&partition.Transfer{Position: membership.Position{At: at, Seq: seq}, Payload: sent.Payload})
			_, err := s.js.Publish(s.tb.Context(), subject.Log(15-int(seq%16), subject.KindTransfers), data) // later ones are read first
			check(err)
			t, err := s.set.DecodeTransfer(sent.Payload)
			check(err)
			step(sent.To, rules.Input{Kind: rules.TransferInput, Transfer: t})
		}
	}
	for _, call := range calls {
		at += 60_000
		e, err := s.set.DecodeEvent([]byte(call), membership.JSON)
		check(err)
		key, _ := rules.SenderOf([]byte(call))
		step(key, rules.Input{Kind: rules.EventInput, Event: e})
	}
	return versions
}

const (
	visitorEnters = `{"anonymousId":"device","event":"Checkout Started"}`
	userEnters    = `{"userId":"ann","event":"Checkout Started"}`
	signIn        = `{"type":"identify","anonymousId":"device","userId":"ann"}`
	rename        = `{"type":"alias","previousId":"ann","userId":"anna"}`
)

func (s *store) expectEnrolled(when string, want int) {
	s.tb.Helper()
	s.flush()
	r, err := Read(s.tb.Context(), s.conn, "checkout", nil)
	if err != nil {
		s.tb.Fatal(err)
	}
	if got := r.Treated.Enrolled + r.HeldOut.Enrolled; got != want {
		s.tb.Errorf("%s: got %d enrolled, want %d", when, got, want)
	}
}

func TestMergedUserCountsOnceWhicheverKeyIsSaved(t *testing.T) {
	t.Parallel()
	for name, calls := range map[string][]string{
		"sign-in":           {visitorEnters, signIn},
		"the visitor first": {visitorEnters, userEnters, signIn, rename},
		"the user first":    {userEnters, visitorEnters, signIn, rename},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStore(t)
			versions := s.play(calls...)
			keys := []string{"device", "ann", "anna"}[:len(versions)]
			for saved := range 1 << len(keys) {
				for i, key := range keys {
					s.put(key, versions[key][(saved>>i&1)*(len(versions[key])-1)])
				}
				s.expectEnrolled(fmt.Sprintf("saved %03b", saved), 1)
			}
		})
	}
}

func TestMergeKeepsNextVisitorAndEndsWithMeasurement(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	device := s.play(visitorEnters, signIn, visitorEnters)["device"]
	s.put("device", device[len(device)-1])
	s.expectEnrolled("a shared device", 2)
	for _, text := range []string{strings.Replace(stored, "7d", "8d", 1), stored} {
		if _, err := s.conn.Definitions().Apply(t.Context(), parse(t, text), bus.ApplyOptions{}); err != nil {
			t.Fatal(err)
		}
		s.expectEnrolled("a new measurement", 0)
	}
}
