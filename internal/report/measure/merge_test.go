package measure

import (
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

// play logs and steps calls and their transfers. It returns each key's snapshots, from before its first step on.
func (s *store) play(calls ...string) map[string][][]byte {
	check := func(err error) {
		if err != nil {
			s.tb.Fatal(err)
		}
	}
	stream, err := s.js.Stream(s.tb.Context(), subject.LogStream(0))
	check(err)
	log := func(kind subject.Kind, data []byte) membership.Position {
		ack, err := s.js.Publish(s.tb.Context(), subject.Log(0, kind), data)
		check(err)
		m, err := stream.GetMsg(s.tb.Context(), ack.Sequence)
		check(err)
		return membership.Position{At: m.Time.UnixMilli(), Seq: m.Sequence}
	}
	users, versions := map[membership.UserKey]*session.Session{}, map[string][][]byte{}
	at := time.Now().UnixMilli() - 30*day // for the rules, so that the goal's windows are closed
	var step func(membership.UserKey, membership.Position, rules.Input)
	step = func(key membership.UserKey, p membership.Position, in rules.Input) {
		if users[key] == nil {
			users[key], versions[string(key)] = session.New(key, s.set, session.Config{}), [][]byte{s.snapshot(string(key))}
		}
		in.At, in.Seq = at, p.Seq
		out, err := users[key].Step(s.ev, in)
		check(err)
		versions[string(key)] = append(versions[string(key)], partition.EncodeSnapshot(&partition.Snapshot{
			Evaluation: rules.EvaluationVersion, Revision: 1, AppliedAt: p.At, AppliedSeq: p.Seq, State: users[key].Encode(nil),
		}))
		for _, sent := range out.Transfers {
			p.Order++
			data := partition.EncodeTransfer(&partition.Transfer{Position: p, Payload: sent.Payload})
			t, err := s.set.DecodeTransfer(sent.Payload)
			check(err)
			step(sent.To, log(subject.KindTransfers, data), rules.Input{Kind: rules.TransferInput, Transfer: t})
			log(subject.KindTransfers, data) // as after a failover
		}
	}
	for _, call := range calls {
		at += 60_000
		e, err := s.set.DecodeEvent([]byte(call), membership.JSON)
		check(err)
		key, _ := rules.SenderOf([]byte(call))
		step(key, log(subject.KindEvents, []byte(call)), rules.Input{Kind: rules.EventInput, Event: e})
	}
	return versions
}

const (
	visitorEnters = `{"anonymousId":"device","event":"Checkout Started"}`
	visitorBuys   = `{"anonymousId":"device","event":"Order Completed","properties":{"total":20}}`
	userEnters    = `{"userId":"ann","event":"Checkout Started"}`
	userBuys      = `{"userId":"ann","event":"Order Completed","properties":{"total":50}}`
	signIn        = `{"type":"identify","anonymousId":"device","userId":"ann"}`
	rename        = `{"type":"alias","previousId":"ann","userId":"anna"}`
	renameBack    = `{"type":"alias","previousId":"anna","userId":"ann"}`
)

func (s *store) totals() (enrolled int, revenue float64) {
	s.tb.Helper()
	s.flush()
	r, err := readReport(s.tb.Context(), s.conn, "checkout", nil)
	if err != nil {
		s.tb.Fatal(err)
	}
	return r.Treated.Enrolled + r.HeldOut.Enrolled, r.Treated.Revenue + r.HeldOut.Revenue
}

func TestMergedEnrollmentCountsOnceWhicheverKeyIsSaved(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		calls    []string
		before   []int // the steps of the device, ann and anna before the first merge
		enrolled []int // by the keys that are saved; the device is the lowest bit
		revenue  float64
	}{
		"sign-in":           {[]string{visitorEnters, visitorBuys, signIn}, []int{2, 0}, []int{1, 1, 1, 1}, 20},
		"next visitor":      {[]string{visitorEnters, visitorBuys, userEnters, signIn, visitorEnters}, []int{2, 1}, []int{2, 3, 1, 2}, 20},
		"renamed back":      {[]string{visitorEnters, visitorBuys, signIn, rename, renameBack}, []int{2, 0, 0}, []int{1, 1, 1, 1, 1, 1, 1, 1}, 20},
		"the visitor first": {[]string{visitorEnters, visitorBuys, userEnters, userBuys, signIn, rename}, []int{2, 2, 0}, []int{2, 2, 1, 1, 1, 1, 1, 1}, 70},
		"the user first":    {[]string{userEnters, userBuys, visitorEnters, visitorBuys, signIn, rename}, []int{2, 2, 0}, []int{2, 2, 1, 1, 1, 1, 1, 1}, 70},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStore(t)
			versions := s.play(c.calls...)
			for saved, want := range c.enrolled {
				for i, steps := range c.before {
					key := []string{"device", "ann", "anna"}[i]
					if saved>>i&1 == 1 {
						steps = len(versions[key]) - 1
					}
					s.put(key, versions[key][steps])
				}
				if enrolled, revenue := s.totals(); enrolled != want || revenue != c.revenue {
					t.Errorf("saved %03b: got %d users and revenue %v, want %d and %v", saved, enrolled, revenue, want, c.revenue)
				}
			}
		})
	}
}

func TestMergedEnrollmentEndsWithItsMeasurement(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	device := s.play(visitorEnters, signIn)["device"]
	for _, text := range []string{strings.Replace(stored, "7d", "8d", 1), stored} {
		if _, err := s.conn.Definitions().Apply(t.Context(), parse(t, text), bus.ApplyOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	swept, err := partition.DecodeSnapshot(device[len(device)-1])
	if err != nil {
		t.Fatal(err)
	}
	swept.Revision = 3
	s.put("device", partition.EncodeSnapshot(swept))
	if enrolled, _ := s.totals(); enrolled != 0 {
		t.Errorf("got %d users, want 0", enrolled)
	}
}

func TestRepeatOfSavedMergeAddsNobody(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	s.play(visitorEnters, signIn)
	c := newCollector(parse(t, stored)[0])
	c.savedUntil = 1
	for sender, want := range []int{0, 1} { // the transfers are those of partition 0
		taken := partition.Taken{Sender: sender, Position: membership.Position{At: membership.Never}}
		merges, err := c.readMerges(t.Context(), s.conn, []*partition.Checkpoint{{Taken: []partition.Taken{taken}}})
		if err != nil || len(merges) != 1 {
			t.Fatalf("got %v, %v; want one merge", merges, err)
		}
		c.applied[c.hash("device")] = merges[0].sent
		c.addMissed(merges)
		if len(c.enrollments) != want {
			t.Errorf("the checkpoint has the transfers of %d: got %d added, want %d", sender, len(c.enrollments), want)
		}
	}
}
