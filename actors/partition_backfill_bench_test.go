package actors

import (
	"fmt"
	"testing"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// BenchmarkReplay measures one recorded message in a backfill of 5,000 users, excluding the log read.
func BenchmarkReplay(b *testing.B) {
	m := partition.New(partition.Config{Partitions: 1})
	m.Step(partition.Start{})
	m.Step(partition.CheckpointRead{Checkpoint: &partition.Checkpoint{Seq: 1<<40 - 1, Evaluation: rules.EvaluationVersion}}) // no gap lies before the change
	m.Step(partition.RuleSetRead{Rules: compiled(b, 0, "")})
	m.Step(partition.LogOpened{Reading: 1, Intact: true})
	m.Step(&partition.Message{Reading: 1, Seq: 1 << 40, Time: 1e15, Kind: partition.RulesMessage, Payload: partition.EncodeRules(1, "")})
	var replay *session.Replay
	ranges, stepped := 0, 0
	carryOut := func(effects []partition.Effect) {
		for _, e := range effects {
			switch e := e.(type) {
			case partition.ReplayBegin:
				replay = session.NewReplay(e.Plan, e.Reach, session.Config{})
			case partition.ReplayStep:
				replay.Step(e.Key, e.Input)
				stepped++
			case partition.ReadRange:
				ranges = e.Range
			}
		}
	}
	carryOut(m.Step(partition.RuleSetRead{Rules: compiled(b, 1, seen)}))
	const batch = 1000
	in := partition.RangeRead{First: 1, Messages: make([]partition.Message, batch)}
	seq := uint64(0)
	b.ReportAllocs()
	for b.Loop() {
		if seq++; seq%batch != 0 {
			continue
		}
		for i := range in.Messages {
			n := seq - batch + uint64(i) + 1
			in.Messages[i] = partition.Message{
				Seq: n, Time: 1e15 - 1e9 + int64(n), Kind: partition.EventMessage,
				Payload: fmt.Appendf(nil, `{"type":"track","event":"Seen","userId":"u_%d","messageId":"m_%d","properties":{"price":12.5}}`, n%5000, n),
			}
		}
		in.Range = ranges
		carryOut(m.Step(in))
	}
	if want := int(seq / batch * batch); stepped != want {
		b.Fatalf("%d messages stepped a session, want %d", stepped, want)
	}
}

// BenchmarkReplayEnd measures computing the initial state of 10,000 users after a backfill.
func BenchmarkReplayEnd(b *testing.B) {
	const users = 10_000
	set := compiled(b, 1, seen)
	plan := rules.NewReplay(compiled(b, 0, ""), set)
	b.ReportAllocs()
	for b.Loop() {
		b.StopTimer()
		replay := session.NewReplay(plan, rules.Reach{Until: 1e6}, session.Config{})
		for n := range uint64(users) {
			e, err := set.DecodeEvent(fmt.Appendf(nil, `{"type":"track","event":"Seen","userId":"u_%d"}`, n), membership.JSON)
			if err != nil {
				b.Fatal(err)
			}
			replay.Step(e.Key, rules.Input{Kind: rules.EventInput, At: 1000, Seq: n + 1, Event: e})
		}
		b.StartTimer()
		begun, got := replay.End(1e6, 1<<40), 0
		for key := range begun.Keys() {
			if begun.Of(key) != nil {
				got++
			}
		}
		if got != users {
			b.Fatalf("%d users begin with something, want %d", got, users)
		}
	}
}
