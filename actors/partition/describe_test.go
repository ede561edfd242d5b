package partition_test

import (
	"fmt"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

var inputKinds = [...]string{"event", "traits", "tick", "rules", "transfer"}

// describe writes an effect as one line of a script.
func describe(e partition.Effect) string {
	switch e := e.(type) {
	case partition.ReadRuleSet:
		if e.Successor {
			return fmt.Sprintf("read-successor of=%d", e.Revision-1)
		}
		if e.Evaluation != rules.EvaluationVersion {
			return fmt.Sprintf("ReadRuleSet{Revision:%d Evaluation:%d}", e.Revision, e.Evaluation)
		}
		return fmt.Sprintf("ReadRuleSet{Revision:%d}", e.Revision)
	case partition.ScanSnapshots:
		if !e.Records {
			return fmt.Sprintf("ScanSnapshots{Scan:%d}", e.Scan)
		}
		return fmt.Sprintf("scan-records scan=%d", e.Scan)
	case partition.Activate:
		return fmt.Sprintf("activate key=%s state=%q rules=%d", e.Key, e.State, e.Rules.Revision())
	case *partition.Deliver:
		kind := inputKinds[e.Input.Kind]
		line := fmt.Sprintf("deliver key=%s %s at=%d seq=%d", e.Key, kind, e.Input.At, e.Input.Seq)
		if e.Input.Backfill != nil {
			line += " backfill"
		}
		return line
	case partition.Capture:
		if !e.Memberships {
			return fmt.Sprintf("Capture{Key:%s}", e.Key)
		}
		return fmt.Sprintf("capture key=%s memberships", e.Key)
	case partition.ReplayBegin:
		return fmt.Sprintf("replay-begin spans=%v", e.Plan.Spans)
	case partition.ReplayStep:
		kind := inputKinds[e.Input.Kind]
		return fmt.Sprintf("replay-step key=%s %s at=%d seq=%d", e.Key, kind, e.Input.At, e.Input.Seq)
	case partition.SaveSnapshot:
		return describeSave(e)
	case partition.Publish:
		return describePublish(e)
	case partition.ReadRegister:
		return fmt.Sprintf("read-register key=%s audience=%s", e.Register.Key, e.Register.Audience)
	case partition.Reject:
		return fmt.Sprintf("reject seq=%d reason=%s", e.Seq, e.Reason)
	case partition.SaveCheckpoint:
		return describeCheckpoint(e.Checkpoint)
	case partition.Erase:
		return fmt.Sprintf("erase key=%s before=%s", e.Key, e.Before)
	case partition.AppendTick:
		if e.Place == (partition.Place{}) {
			return fmt.Sprintf("AppendTick{At:%d}", e.At)
		}
		return fmt.Sprintf("append-place %d", e.Place.Number)
	case partition.AppendTransfer:
		return describeTransfers(e)
	case partition.Alarm:
		return describeAlarm(e)
	case partition.Inspect:
		return fmt.Sprintf("inspect key=%s id=%d registers=%d unavailable=%t", e.Key, e.ID, len(e.Registers), e.Unavailable)
	case partition.CompareRegisters:
		return fmt.Sprintf("CompareRegisters{Scan:%d}", e.Scan)
	case partition.Forgotten:
		return fmt.Sprintf("Forgotten{ID:%d Unavailable:%t}", e.ID, e.Unavailable)
	default:
		return fmt.Sprintf("%T%+v", e, e)[len("partition."):]
	}
}

func describeCheckpoint(c partition.Checkpoint) string {
	line := fmt.Sprintf("save-checkpoint seq=%d time=%d logTime=%d revision=%d transition=%d", c.Seq, c.Time, c.LogTime, c.Revision, c.Transition.Sequence)
	if c.Evaluation != rules.EvaluationVersion {
		line += fmt.Sprintf(" evaluation=%d", c.Evaluation)
	}
	for _, taken := range c.Taken {
		line += fmt.Sprintf(" taken=%d<=%s", taken.Sender, taken.Position)
	}
	if c.Beyond.Seq > 0 {
		line += fmt.Sprintf(" beyond=%d", c.Beyond.Seq)
	}
	if len(c.Nobody) > 0 {
		line += fmt.Sprintf(" nobody=%d", len(c.Nobody))
	}
	for _, x := range c.Erasing {
		line += fmt.Sprintf(" erasing=%s<%s", x.Key, x.Before)
	}
	return line
}

func describeAlarm(e partition.Alarm) string {
	line := fmt.Sprintf("alarm %s key=%s seq=%d", e.Kind, e.Key, e.Seq)
	if e.Kind == partition.BackfillShort {
		line += ": " + e.Detail
	}
	return line
}

func describePublish(e partition.Publish) string {
	line := fmt.Sprintf("publish key=%s audience=%s %s n=%d position=%s expected=%d", e.Register.Key, e.Register.Audience,
		e.Transition.Kind, e.N, e.Transition.Position, e.Expected)
	if e.Turn != partition.NoTurn {
		line += fmt.Sprintf(" turn=%d", e.Turn)
	}
	if e.Deferrable {
		line += " deferrable"
	}
	if e.Trace != nil {
		line += fmt.Sprintf(" trace=%s stored=%d", e.Trace.Parent, e.Stored/1e6)
	}
	return line
}

func describeSave(e partition.SaveSnapshot) string {
	s, err := partition.DecodeSnapshot(e.Data)
	if err != nil {
		return err.Error()
	}
	line := fmt.Sprintf("save-snapshot key=%s revision=%d at=%d seq=%d rules=%d", e.Key, e.Revision, s.AppliedAt, s.AppliedSeq, s.Revision)
	if s.Next != membership.Never {
		line += fmt.Sprintf(" next=%d", s.Next)
	}
	for _, r := range s.Registers {
		line += fmt.Sprintf(" %s=%s/%d@%d", r.Audience, r.Kind, r.N, r.Sequence)
	}
	return line
}

func describeTransfers(e partition.AppendTransfer) string {
	text := fmt.Appendf(nil, "append-transfer to=%d from=%d position=%s revision=%d", e.To, e.Transfer.Sender, e.Transfer.Position, e.Revision)
	for _, t := range e.Following {
		text = fmt.Appendf(text, " then=%s", t.Position)
	}
	return string(text)
}
