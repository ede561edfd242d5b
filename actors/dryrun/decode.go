package dryrun

import (
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/internal/tracker/sdkevent"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// Decoded is a message decoded for a rule set. Decoding does not touch a [Run], so it can run concurrently
// with one. Decoding another message into the same value reuses its memory.
type Decoded struct {
	input rules.Input
	at    int64 // as in Message
	err   error // why the message cannot be used
	event *rules.Event
}

// Decode decodes a message.
func (d *Decoded) Decode(set *rules.RuleSet, m Message) {
	d.at, d.err = m.At, nil
	d.input = rules.Input{Kind: m.Kind, Seq: m.Seq, WholeOnly: m.WholeOnly}
	switch {
	case m.Kind == rules.EventInput && m.Encoding == membership.JSON:
		d.decodeText(set, string(m.Body))
	case m.Kind == rules.EventInput:
		d.input.Event, d.err = set.DecodeEvent(m.Body, m.Encoding)
	case m.Kind == rules.TraitsInput:
		d.input.Traits, d.err = rules.DecodeTraits(m.Body, m.Encoding)
	case m.Recalled > set.Revision(): // only that revision's backfill reads it
		d.input.Kind = rules.TickInput
	case m.Kind == rules.TransferInput:
		d.input.Transfer, d.err = set.DecodeTransfer(m.Body)
		if d.err == nil {
			d.input.Transfer.Recalled = m.Recalled > 0
		}
	}
	if ev := d.Event(); ev != nil {
		ev.SetPublishID(m.PublishID, m.Body)
	}
	if d.err == nil || m.WholeOnly {
		return
	}
	if u := set.DecodeOversized(m.Kind, m.Body, m.Encoding, m.PublishID); u != nil {
		d.input, d.err = rules.Input{Kind: rules.TraitsInput, Seq: m.Seq, Traits: u}, nil
	}
}

func (d *Decoded) decodeText(set *rules.RuleSet, body string) {
	if d.event == nil {
		d.event = new(rules.Event)
	}
	d.input.Event = d.event
	d.err = set.DecodeEventText(d.event, body)
}

// DecodeLine decodes a line of a log as [ReadLine] reads it, with the line number as its sequence. An invalid
// line may still advance time.
func (d *Decoded) DecodeLine(set *rules.RuleSet, line string, number int) {
	seq := uint64(number)
	if isBare(line) {
		d.at = FromTimestamp
		d.err = nil
		d.input = rules.Input{Kind: rules.EventInput, Seq: seq}
		d.decodeText(set, line)
		if d.err == nil && !sdkevent.MayChange(d.event) && !d.event.HasPlaceholder(set.Placeholders()) {
			return
		}
	}
	m, err := ReadLine([]byte(line), set.Placeholders())
	m.Seq = seq
	if err != nil {
		d.Refuse(m.At, err)
		return
	}
	d.Decode(set, m)
}

// Refuse makes d a rejected message with the given time, which may be [FromTimestamp].
func (d *Decoded) Refuse(at int64, err error) {
	d.input = rules.Input{Kind: rules.TickInput}
	d.at = at
	d.err = err
}

// Err returns the message's *[membership.Rejection], or nil if it is valid.
func (d *Decoded) Err() error { return d.err }

// Pass fixes the message's ingestion time, given the run's current time, and returns it. It is never before
// now.
func (d *Decoded) Pass(now int64) int64 {
	if d.at == FromTimestamp && d.err == nil {
		d.at = now
		if e := d.input.Event; e != nil && e.Timestamp != membership.Never {
			d.at = e.Timestamp
		}
	}
	d.at = max(d.at, now)
	return d.at
}

// Key returns the message's user key, or "" for a tick or an invalid message.
func (d *Decoded) Key() membership.UserKey {
	switch {
	case d.err != nil || d.input.Kind == rules.TickInput:
		return ""
	case d.input.Kind == rules.TraitsInput:
		return d.input.Traits.Key
	case d.input.Kind == rules.TransferInput:
		return d.input.Transfer.To
	default:
		return d.input.Event.Key
	}
}

// Event returns the event, or nil for another kind of message or an invalid one. It is valid until the next
// message is decoded into d.
func (d *Decoded) Event() *rules.Event {
	if d.err != nil {
		return nil
	}
	return d.input.Event
}

// ShowTo gives a valid event or trait update to a linter. Call it after [Decoded.Pass].
func (d *Decoded) ShowTo(s *rules.Sightings) {
	switch {
	case d.err != nil:
	case d.input.Kind == rules.EventInput:
		s.Event(d.input.Event, d.at)
	case d.input.Kind == rules.TraitsInput:
		s.Traits(d.input.Traits, d.at)
	}
}

// SignsIn returns the other ids that the message merges into its key.
func (d *Decoded) SignsIn(config session.Config) []membership.UserKey {
	if d.err != nil || d.input.Event == nil {
		return nil
	}
	keys, _ := config.SignsIn(d.input.Event)
	return keys
}
