package sim

import (
	"fmt"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// openLinks checks rule 30: a user whose sign-in has no response either waits or is flagged, so that no trigger
// of theirs is sent.
type openLinks struct {
	latest  map[membership.UserKey]map[membership.UserKey]int64 // the instant of the last link, by user and other id
	flagged int                                                 // steps after which only the flag held a user
}

// check follows a step.
func (o *openLinks) check(s *session.Session, ev *rules.Evaluator, in *rules.Input, out *session.Output) error {
	if o.latest[s.Key()] == nil || out.Anew || out.Expired != 0 || s.Entity() != nil {
		o.latest[s.Key()] = make(map[membership.UserKey]int64)
	}
	open := o.latest[s.Key()]
	if in.Transfer != nil {
		noteResponse(open, in.Transfer)
	}
	signsIn := in.Event != nil && (in.Event.Call == audience.Identify || in.Event.Call == audience.Alias)
	for _, sent := range out.Transfers {
		head, err := rules.DecodeHead(sent.Payload)
		if err != nil {
			return err
		}
		if signsIn && head.Kind == rules.LinkTransfer {
			open[head.To] = head.Link.At
		}
	}
	if len(open) == 0 || s.Waiting() {
		return nil
	}
	if contact, _ := s.Contact(ev, in.At, session.ContactQuery{}); contact.OverdueSince == 0 {
		return fmt.Errorf("%q at seq %d neither waits nor is flagged, without a response to %v", s.Key(), in.Seq, open)
	}
	o.flagged++
	return nil
}

// anyLink replaces the instant of a link that has had a partial history. Its id drops the response if its own wait
// times out, so its complete response to any other link counts too.
const anyLink = -1

// noteResponse removes the open link to which a transfer responds.
func noteResponse(open map[membership.UserKey]int64, t *rules.Transfer) {
	at, isOpen := open[t.From]
	if !isOpen || t.Recalled {
		return
	}
	if t.Kind == rules.HistoryTransfer && t.Partial { // a later link replaces an earlier one, since an id responds in order
		open[t.From] = anyLink
		return
	}
	if at != t.Link.At && at != anyLink {
		return
	}
	isSelfLink := t.Kind == rules.LinkTransfer && t.From == t.To
	isAnswer := t.Kind == rules.ResponseTransfer && !t.Partial
	if isSelfLink || isAnswer || t.Kind == rules.HistoryTransfer {
		delete(open, t.From)
	}
}
