package gateway

import (
	"cmp"
	"context"
	"errors"
	"strconv"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/tracker/sdkevent"
	"github.com/usher-audiences/usher/internal/tracker/visitortoken"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// The reasons for which a write key's options drop an event.
const (
	reasonConsent    = "no_consent"
	reasonCrawler    = "crawler"
	reasonEcho       = "echo"
	reasonServerOnly = "server_only"
)

// reasonToken says that an event counts, but not as trusted.
const reasonToken = "invalid_token"

// accepted is the response to a request whose events are stored. SDKs do not read
// it; it is for people who try a request by hand.
type accepted struct {
	Success  bool        `json:"success"`
	Rejected []rejection `json:"rejected,omitempty"`
	Dropped  []rejection `json:"dropped,omitempty"`
}

// rejection explains why an event, its identity merge or its visitor token does not count.
type rejection struct {
	Event  int    `json:"event"` // its index in the batch
	Reason string `json:"reason"`
	Detail string `json:"detail"`
}

// rejectionsMax bounds each list of a response.
const rejectionsMax = 10

// noUserToken routes events without a key, so that a node rejects them like any other invalid event.
const noUserToken = subject.Token("nobody")

// intake turns the events of one request into messages for the log.
type intake struct {
	key      *Key
	src      *sdkevent.Source
	decoder  *rules.RuleSet
	scopes   membership.Scopes
	agents   userAgents
	zones    *knownZones
	location sdkevent.Defaults // of the request's sender
	decoded  rules.Event
	token    checkedToken // the latest: the events of a batch usually share one

	consents  []string         // the declared traits
	withdrawn map[string][]any // their values, unless only false withdraws

	events   []bus.Event
	order    ordering
	response accepted
	outcomes map[Outcome]int

	droppedTraits int // see [Report.DroppedTraits]
}

func (g *Gateway) newIntake(key *Key, src *sdkevent.Source) *intake {
	decoder := g.decoder
	if g.cfg.Placeholders != nil {
		decoder = decoder.WithPlaceholders(g.cfg.Placeholders.Placeholders())
	}
	in := &intake{key: key, src: src, decoder: decoder, response: accepted{Success: true}, outcomes: make(map[Outcome]int)}
	in.agents = userAgents{cache: &g.agents, budget: g.parseBudget}
	in.zones = &g.zones
	in.location = sdkevent.NewDefaults("location", sdkevent.Field{Name: "country", Value: src.Country})
	if follower, ok := g.cfg.Placeholders.(interface{ Scopes() membership.Scopes }); ok {
		in.scopes = follower.Scopes()
	}
	if follower, ok := g.cfg.Placeholders.(interface{ Consents() []string }); ok {
		in.consents = follower.Consents()
	}
	if follower, ok := g.cfg.Placeholders.(interface{ Withdrawn() map[string][]any }); ok {
		in.withdrawn = follower.Withdrawn()
	}
	return in
}

// addAll fails only when ctx ends, or with errUserAgents.
func (in *intake) addAll(ctx context.Context, u *upload) error {
	in.events = make([]bus.Event, 0, len(u.Events))
	for i := range u.Events {
		if err := ctx.Err(); err != nil {
			return err
		}
		if in.agents.spent > userAgentTimeMax {
			return errUserAgents
		}
		index := i
		e := &u.Events[i]
		e.Normalize(in.src)
		locked := in.dropTraits(e)
		result, why := in.add(e)
		if u.translation != nil {
			call := &u.translation.Calls[i]
			index = call.Event
			if result == Rejected {
				why = cmp.Or(call.Invalid, why)
			}
		}
		in.report(index, result, why)
		if result == Accepted {
			in.reportTraits(index, locked)
		}
	}
	if u.translation != nil {
		for _, drop := range u.translation.Dropped {
			in.report(drop.Event, Dropped, &membership.Rejection{Reason: drop.Reason, Detail: drop.Detail})
		}
	}
	return nil
}

// report counts the outcome of the event at an index of the request, and lists it in the response if it has a reason.
func (in *intake) report(index int, result Result, why *membership.Rejection) {
	outcome := Outcome{Result: result}
	if why != nil {
		outcome.Reason = why.Reason
		list := &in.response.Rejected
		if result == Dropped {
			list = &in.response.Dropped
		}
		if len(*list) < rejectionsMax {
			*list = append(*list, rejection{Event: index, Reason: why.Reason, Detail: why.Detail})
		}
	}
	in.outcomes[outcome]++
}

func (in *intake) add(e *sdkevent.Event) (Result, *membership.Rejection) {
	if in.key.DropEchoes && e.IsEcho() {
		return Dropped, &membership.Rejection{Reason: reasonEcho, Detail: "this write key drops calls with context.usher, which Usher itself has sent"}
	}
	if e.OnlyWithdraws() {
		in.addWithdrawals(e)
		return Dropped, &membership.Rejection{Reason: reasonConsent, Detail: "the call is marked as a withdrawal, so only its withdrawals of declared consents count"}
	}
	for _, category := range in.key.Consent {
		if !e.Consents(category) {
			in.addWithdrawals(e)
			return Dropped, &membership.Rejection{Reason: reasonConsent, Detail: "this write key requires consent to the category " + strconv.Quote(category)}
		}
	}
	if in.key.DropCrawlers && in.agents.isCrawler(in.userAgent(e)) {
		return Dropped, &membership.Rejection{Reason: reasonCrawler, Detail: "this write key drops events from crawlers"}
	}
	in.deduplicate(e)
	untrusted := in.verify(e)
	message, why := in.decode(in.enriched(e))
	ev := &in.decoded
	if why == nil && ev.Call == audience.Track && rules.Names(in.key.ServerOnly).Has(ev.Name) {
		return Dropped, &membership.Rejection{Reason: reasonServerOnly, Detail: "the event " + strconv.Quote(ev.Name) + " requires a server write key"}
	}
	in.events = append(in.events, message)
	if why != nil {
		if large := in.oversized(message.Payload); large != nil {
			in.order.note(len(in.events)-1, large)
		}
		return Rejected, why
	}
	in.order.note(len(in.events)-1, ev)
	_, why = session.Config{}.SignsIn(ev)
	return Accepted, cmp.Or(why, untrusted)
}

// addWithdrawals keeps the withdrawals of a call that is dropped for lack of consent: see [rules.Event.Withdrawal].
func (in *intake) addWithdrawals(e *sdkevent.Event) {
	if len(in.consents) == 0 {
		return
	}
	message, why := in.decode(e.JSON())
	ev := &in.decoded
	if large := in.oversized(message.Payload); large != nil {
		ev, why = large, nil
	}
	if why != nil || ev.Call != audience.Identify {
		return
	}
	withdrawn := make(map[string]any)
	for _, name := range in.consents {
		if value, withdraws := in.consent(name).Withdrawal(ev.Traits[name]); withdraws {
			withdrawn[name] = value
		}
	}
	if len(withdrawn) > 0 {
		message.Payload = e.Withdrawal(ev.UserID != "", withdrawn)
		in.events = append(in.events, message)
		in.order.note(len(in.events)-1, ev)
	}
}

// oversized decodes an identify call that is too large, whose withdrawals still count. It returns nil for any other call.
func (in *intake) oversized(payload []byte) *rules.Event {
	u := in.decoder.DecodeOversized(rules.EventInput, payload, membership.JSON, "")
	if u == nil {
		return nil
	}
	return &rules.Event{Call: audience.Identify, Key: u.Key, UserID: u.UserID, AnonymousID: u.AnonymousID, Timestamp: u.Timestamp, Traits: u.Traits}
}

// deduplicate applies the key's DeduplicateBy. A placeholder, such as "undefined", identifies nothing.
func (in *intake) deduplicate(e *sdkevent.Event) {
	if in.key.DeduplicateBy == "" {
		return
	}
	if value := e.Property(in.key.DeduplicateBy); value != "" && !in.decoder.Placeholders().Has(value) {
		e.DeduplicateBy(value)
	}
}

// checkedToken is a visitor token with the result of checking it.
type checkedToken struct {
	text, user string
	err        error
}

// verify marks an event of a public key that has a valid visitor token for its user. It returns
// why a token that was sent does not count.
func (in *intake) verify(e *sdkevent.Event) *membership.Rejection {
	text, sent := e.VisitorToken()
	if !sent || !in.key.Public {
		return nil
	}
	t := &in.token
	if text == "" || text != t.text {
		t.text = text
		t.user, _, t.err = visitortoken.Read(in.key.Secret, text)
	}
	const prefix = "the event counts, but context.visitorToken does not: "
	switch {
	case in.key.Secret == "": // anyone could sign with an empty secret
		return &membership.Rejection{Reason: reasonToken, Detail: prefix + "this write key has no secret"}
	case t.err != nil:
		return &membership.Rejection{Reason: reasonToken, Detail: prefix + t.err.Error()}
	case !e.Verify(t.user):
		return &membership.Rejection{Reason: reasonToken, Detail: prefix + "its sub is not the event's userId"}
	}
	return nil
}

// userAgent returns the user agent of the visitor's device. The request's header
// names it only if that device sent the request.
func (in *intake) userAgent(e *sdkevent.Event) string {
	if agent := e.Context("userAgent"); agent != "" || !in.key.Public || e.Forwarded() {
		return agent
	}
	return in.src.UserAgent
}

// decode routes a payload by its key and predicts whether a node will reject it.
func (in *intake) decode(payload []byte) (bus.Event, *membership.Rejection) {
	ev, placeholders := &in.decoded, in.decoder.Placeholders()
	err := in.decoder.DecodeEventText(ev, string(payload))
	if err == nil && ev.HasPlaceholder(placeholders) {
		text := rules.IgnorePlaceholders(string(payload), placeholders)
		payload, err = []byte(text), in.decoder.DecodeEventText(ev, text)
	}
	if len(payload) > rules.EventMax { // its withdrawals may count, so it needs the right key too
		payload = []byte(rules.IgnorePlaceholders(string(payload), placeholders))
	}
	key := ev.Key
	var why *membership.Rejection
	if errors.As(err, &why) {
		key, _ = rules.SenderOf(payload) // in its user's log, an erasure finds it
	} else {
		why = in.decoder.Admit(&rules.Input{Kind: rules.EventInput, Event: ev})
	}
	if entity := in.scopes.Of(key); why == nil && entity != "" && in.key.Public {
		why = &membership.Rejection{Reason: membership.ReasonReservedKey, Detail: "a public write key cannot send as the entity " + entity}
	}
	token, err := subject.Encode(string(key))
	if err != nil {
		token = noUserToken
	}
	return bus.Event{Key: token, Payload: payload}, why
}
