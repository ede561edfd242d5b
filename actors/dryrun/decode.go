package dryrun

import (
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/internal/wire/sdkevent"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// Decoded is a message as a rule set reads it. To decode touches no run, so that
// it may be done beside one. Its memory is used again by the next message that is
// decoded into it.
type Decoded struct {
	input rules.Input
	at    int64 // as in Message
	err   error // why the message cannot be used
	event *rules.Event
}

// Decode decodes a message.
func (d *Decoded) Decode(set *rules.RuleSet, m Message) {
	d.at, d.err = m.At, nil
	d.input = rules.Input{Kind: m.Kind, Seq: m.Seq}
	switch {
	case m.Kind == rules.EventInput && m.Encoding == membership.JSON:
		d.decodeText(set, string(m.Body))
	case m.Kind == rules.EventInput:
		d.input.Event, d.err = set.DecodeEvent(m.Body, m.Encoding)
	case m.Kind == rules.TraitsInput:
		d.input.Traits, d.err = rules.DecodeTraits(m.Body, m.Encoding)
	case m.Recalled > set.Revision(): // only the change of rules reads it
		d.input.Kind = rules.TickInput
	case m.Kind == rules.TransferInput:
		if d.input.Transfer, d.err = set.DecodeTransfer(m.Body); d.err == nil {
			d.input.Transfer.Recalled = m.Recalled > 0
		}
	}
}

func (d *Decoded) decodeText(set *rules.RuleSet, body string) {
	if d.event == nil {
		d.event = new(rules.Event)
	}
	d.input.Event = d.event
	d.err = set.DecodeEventText(d.event, body)
}

// DecodeLine decodes a line of a log as [ReadLine] reads it. The line's number is
// its place there. One that cannot be used may still say what time it is.
func (d *Decoded) DecodeLine(set *rules.RuleSet, line string, number int) {
	seq := uint64(number)
	if isBare(line) {
		d.at, d.err, d.input = FromTimestamp, nil, rules.Input{Kind: rules.EventInput, Seq: seq}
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

// Refuse makes it a message that cannot be used, of an instant or [FromTimestamp].
func (d *Decoded) Refuse(at int64, err error) {
	d.input, d.at, d.err = rules.Input{Kind: rules.TickInput}, at, err
}

// Err says why the message cannot be used: a *[membership.Rejection], or nil.
func (d *Decoded) Err() error { return d.err }

// Pass settles the message's log time, given the greatest before it, and returns
// the greatest with it.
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

// Key returns whose message it is; empty if it is a tick or cannot be used.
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

// Event returns the event, nil if the message is none or cannot be used. It is valid
// until the next one is decoded.
func (d *Decoded) Event() *rules.Event {
	if d.err != nil {
		return nil
	}
	return d.input.Event
}

// SignsIn returns the other keys that become the message's own by it.
func (d *Decoded) SignsIn(config session.Config) []membership.UserKey {
	if d.err != nil || d.input.Event == nil {
		return nil
	}
	keys, _ := config.SignsIn(d.input.Event)
	return keys
}
