package sim

import (
	"fmt"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// trace records the steps of a run, if it is on.
type trace struct {
	on   bool
	text strings.Builder
}

func (t *trace) line(turn int, format string, args ...any) {
	if t.on {
		fmt.Fprintf(&t.text, "%d ", turn)
		fmt.Fprintf(&t.text, format, args...)
		t.text.WriteByte('\n')
	}
}

func (t *trace) input(o *owner, in partition.Input) {
	if t.on {
		t.line(o.w.turn, "%s <- %s", o, brief(in))
	}
}

func (t *trace) effect(o *owner, e partition.Effect) {
	if t.on {
		t.line(o.w.turn, "%s -> %s", o, brief(e))
	}
}

func (t *trace) request(turn int, r request) {
	if !t.on {
		return
	}
	from := "nobody"
	if r.owner != nil && !r.owner.gone {
		from = r.owner.String()
	}
	t.line(turn, "p%d of %s sent %s", r.p, from, brief(r.effect))
}

// brief writes an input or effect without states, payloads and addresses.
func brief(v any) string {
	name := strings.TrimPrefix(strings.TrimPrefix(fmt.Sprintf("%T", v), "*"), "partition.")
	switch v := v.(type) {
	case *partition.Message:
		if t := transferOf(v); t != nil {
			return fmt.Sprintf("%s %d from %d at %s: %s", name, v.Seq, t.Sender, t.Position, describeTransfer(t.Payload))
		}
		return fmt.Sprintf("%s %d %s", name, v.Seq, v.Kind)
	case partition.AppendTransfer:
		return fmt.Sprintf("%s to %d at %s: %s", name, v.To, v.Transfer.Position, describeTransfer(v.Transfer.Payload))
	case *partition.Deliver:
		return fmt.Sprintf("%s %q kind %d at %d seq %d backfill %t", name, v.Key, v.Input.Kind, v.Input.At, v.Input.Seq, v.Input.Backfill != nil)
	case *partition.Stepped:
		return fmt.Sprintf("%s %q skipped %t next %d %s %v", name, v.Key, v.Skipped, v.Next, transitions(v.Transitions), v.Rejection != nil)
	case partition.Publish:
		return fmt.Sprintf("%s %v attempt %d expected %d n %d %s", name, v.Register, v.Attempt, v.Expected, v.N, transitions([]membership.Transition{*v.Transition}))
	case partition.Activate:
		return fmt.Sprintf("%s %q %d bytes revision %d", name, v.Key, len(v.State), v.Rules.Revision())
	case partition.Captured:
		return fmt.Sprintf("%s %q at %d seq %d next %d revision %d", name, v.Key, v.AppliedAt, v.AppliedSeq, v.Next, v.Revision)
	case partition.SnapshotRead:
		return fmt.Sprintf("%s %q %d bytes revision %d", name, v.Key, len(v.Data), v.Revision)
	case partition.SaveSnapshot:
		return fmt.Sprintf("%s %q %d bytes revision %d", name, v.Key, len(v.Data), v.Revision)
	case partition.ReplayBegin:
		return fmt.Sprintf("%s %v", name, v.Plan.Spans)
	case partition.ReplayStep:
		return fmt.Sprintf("%s %q kind %d at %d seq %d", name, v.Key, v.Input.Kind, v.Input.At, v.Input.Seq)
	case partition.ReplayPacked:
		return fmt.Sprintf("%s %d found %v", name, v.ID, v.Found)
	case partition.ReplayUnpack:
		return fmt.Sprintf("%s %q", name, v.Key)
	case partition.SaveBackfill:
		return fmt.Sprintf("%s %d of %d records", name, v.ID, len(v.Records))
	case partition.BackfillResponse:
		return fmt.Sprintf("%s %d of %d bytes", name, v.ID, len(v.Data))
	case partition.RangeRead:
		return fmt.Sprintf("%s %d of %d messages done %t", name, v.Range, len(v.Messages), v.Done)
	case partition.Replayed:
		return fmt.Sprintf("%s %v", name, slices.Sorted(v.Backfill.Keys()))
	case partition.Reject:
		return fmt.Sprintf("%s %d %s %s", name, v.Seq, v.Reason, v.Detail)
	case partition.RuleSetRead:
		if v.Rules == nil {
			return fmt.Sprintf("%s successor %d", name, v.Successor)
		}
		return fmt.Sprintf("%s %d", name, v.Rules.Revision())
	case partition.CheckpointRead:
		if v.Checkpoint != nil {
			return fmt.Sprintf("%s %+v", name, *v.Checkpoint)
		}
	case partition.AppendTick:
		return fmt.Sprintf("%s %s", name, partition.EncodeTick(v))
	case partition.Activated:
		return fmt.Sprintf("%s %q %v", name, v.Key, v.Err)
	}
	return fmt.Sprintf("%s %+v", name, v)
}

func transitions(ts []membership.Transition) string {
	var b strings.Builder
	b.WriteByte('[')
	for i := range ts {
		t := &ts[i]
		fmt.Fprintf(&b, " %s %s %s %s", t.Kind, t.Audience, t.Position, t.Cause)
	}
	return b.String() + " ]"
}

// describeTransfer formats a transfer's kind, sender, recipient and link.
func describeTransfer(payload []byte) string {
	t, what := headOf(payload), "past"
	switch {
	case t.Kind >= rules.CopyTransfer:
		what = [...]string{"copy", "owned entities", "erasure", "slots", "change of an address"}[t.Kind-rules.CopyTransfer]
	case t.Kind == rules.LinkTransfer:
		what = "link"
	case t.Kind == rules.ResponseTransfer:
		what = "answer"
	case t.Late:
		what = "late past"
	}
	return fmt.Sprintf("%s of %q for %q until %d rank %d through %q", what, t.From, t.To, t.Link.At, t.Link.Rank, t.Passed)
}

// describe formats a definition on one line.
func describe(v audience.Versioned) string {
	d := v.Definition
	if d.IsDeclaration() {
		return string(d.Canonical())
	}
	text := fmt.Sprintf("%s v%d status %d everyone %t hold_for %s linger %s cooldown %s on_session_end %d",
		d.Audience, v.Version, d.Status, d.Everyone, d.HoldFor, d.Linger, d.Cooldown, d.OnSessionEnd)
	if d.MaxEntries != nil {
		text += fmt.Sprintf(" max_entries %d %s in %s", d.MaxEntries.Count, d.MaxEntries.Period(), d.MaxEntries.Zone)
		text += fmt.Sprintf(" new_entries_only %t", d.MaxEntries.NewEntriesOnly)
	}
	if d.Schedule != nil {
		start, end := d.Schedule.Bounds()
		text += fmt.Sprintf(" schedule %d to %d announce %t", start, end, d.Schedule.Announce)
	}
	if d.EnterDuring != nil {
		text += fmt.Sprintf(" enter_during %s", d.EnterDuring.HoursJSON())
	}
	text += fmt.Sprintf(" follow %t backfill %s", d.Follow, d.Backfill)
	for _, field := range d.Carry {
		text += fmt.Sprintf(" carry %s trusted_only %t %s", field.Name, field.TrustedOnly, audience.CanonicalCondition(field.Value))
	}
	return text + " " + d.Measurement() + " when " + audience.CanonicalCondition(d.When)
}
