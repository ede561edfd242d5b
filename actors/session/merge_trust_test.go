package session_test

import (
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	stranger = `"origin":"public",`
	verified = `"origin":"public","verified":true,`
)

// restart replaces the session with its snapshot.
func (r *valuesRun) restart() {
	r.tb.Helper()
	s, err := session.Decode(r.s.Key(), r.s.Encode(nil), r.s.Rules(), session.Config{})
	if err != nil {
		r.tb.Fatal(err)
	}
	r.s = s
}

// anonymous returns a run of the anonymous id "a" under the same rules and clock.
func (r *valuesRun) anonymous() *valuesRun {
	return &valuesRun{tb: r.tb, s: session.New("a", r.s.Rules(), session.Config{}), ev: r.ev, at: r.at, seq: r.seq + 1000}
}

// exchange applies an event and returns its transfers, undelivered.
func (r *valuesRun) exchange(body string) []rules.EncodedTransfer {
	r.tb.Helper()
	e, err := r.s.Rules().DecodeEvent([]byte("{"+body+"}"), membership.JSON)
	if err != nil {
		r.tb.Fatal(err)
	}
	return r.transfers(rules.Input{Kind: rules.EventInput, Event: e})
}

// deliver applies transfers and returns those that follow from them.
func (r *valuesRun) deliver(given []rules.EncodedTransfer) (next []rules.EncodedTransfer) {
	r.tb.Helper()
	for _, g := range given {
		t, err := r.s.Rules().DecodeTransfer(g.Payload)
		if err != nil {
			r.tb.Fatal(err)
		}
		next = append(next, r.transfers(rules.Input{Kind: rules.TransferInput, Transfer: t})...)
	}
	return next
}

func (r *valuesRun) transfers(in rules.Input) []rules.EncodedTransfer {
	r.tb.Helper()
	r.at, r.seq = r.at+1, r.seq+1
	in.At, in.Seq = r.at, r.seq
	out, err := r.s.Step(r.ev, in)
	if err != nil {
		r.tb.Fatal(err)
	}
	return out.Transfers
}

const addressFields = `
- {attribute: device, value: {context: device.token}}
- {attribute: link, value: {formula: "'push:' + device"}}
- audience: a
  when: {event: A}
  carry:
    open: {context: device.token}
    context: {context: device.token, trusted_only: true}
    formula: {attribute: link, trusted_only: true}
    property: {last: email, of: Order, within: lifetime, since: Reset, trusted_only: true}
    plain: {trait: token}
    trait: {trait: token, trusted_only: true}
`

func addresses(trusted string, others membership.Values) membership.Values {
	others["context"], others["formula"], others["property"], others["trait"] = trusted, "push:"+trusted, trusted, trusted
	return others
}

// addressCalls returns an identify and an order that give the same address in every way.
func addressCalls(origin, address string) []string {
	return []string{
		origin + `"type":"identify","traits":{"token":"` + address + `"},"context":{"device":{"token":"` + address + `"}}`,
		origin + `"event":"Order","properties":{"email":"` + address + `"}`,
	}
}

func TestStrangersDoNotRedirectTrustedFields(t *testing.T) {
	t.Parallel()
	for _, own := range []string{"", verified} {
		r := newValuesRun(t, addressFields, session.Config{})
		for _, call := range append(addressCalls(own, "own"), addressCalls(stranger, "other")...) {
			r.send("%s", call)
		}
		r.send(stranger + `"event":"Reset"`)
		r.restart()
		got := r.send(stranger + `"event":"A","context":{"device":{"token":"other"}}`)[0].Data
		if want := addresses("own", membership.Values{"open": "other", "plain": "own"}); !reflect.DeepEqual(got, want) {
			t.Errorf("registered with %q: got %v, want %v", own, got, want)
		}
	}
}

func TestOnlyAServersMergeBringsTrustedValues(t *testing.T) {
	t.Parallel()
	for origin, trusted := range map[string]string{"": "merged", stranger: "own", verified: "own"} {
		user := newValuesRun(t, addressFields, session.Config{})
		for _, call := range addressCalls("", "own") {
			user.send("%s", call)
		}
		guest := user.anonymous()
		for _, call := range addressCalls(`"anonymousId":"a",`, "merged") { // from a server, which passes on a form
			guest.exchange(call)
		}
		user.at = guest.at
		user.deliver(guest.deliver(user.exchange(origin + `"type":"identify","userId":"u","anonymousId":"a"`)))
		user.restart()
		if got, want := user.send(`"event":"A"`)[0].Data, addresses(trusted, membership.Values{"plain": trusted}); !reflect.DeepEqual(got, want) {
			t.Errorf("merged with %q: got %v, want %v", origin, got, want)
		}
	}
}

func TestVerifiedCallsCannotOverrideServerTraits(t *testing.T) {
	t.Parallel()
	r := newValuesRun(t, `{audience: a, when: {all: [{event: A}, {trait: plan, eq: free}]}, carry: {plan: {trait: plan}}}`, session.Config{})
	r.send(`"type":"identify","traits":{"plan":"free"}`)
	r.send(verified + `"type":"identify","traits":{"plan":"pro"}`)
	if got := r.send(`"event":"A"`); len(got) != 1 || got[0].Data["plan"] != "free" {
		t.Errorf("got %v, want an entry with the server's plan", got)
	}
}

func TestTrustedOnlyIsRefusedWhereItCannotHold(t *testing.T) {
	t.Parallel()
	for field, want := range map[string]string{
		`{trait: a, from_pages: true, trusted_only: true}`: "contradict",
		`{session: entry.page, trusted_only: true}`:        "reads the session",
		`{formula: "entry + ''", trusted_only: true}`:      "reads the session",
	} {
		defs, err := audience.Parse("a.yaml", []byte(`[{attribute: entry, value: {session: entry.page}}, {audience: a, when: {event: A}, carry: {x: `+field+`}}]`))
		if err == nil {
			_, err = rules.Compile(1, []audience.Versioned{{Definition: defs[0]}, {Definition: defs[1]}})
		}
		var refused audience.Diagnostics
		if !errors.As(err, &refused) || len(refused) != 1 || !strings.Contains(refused[0].Message, want) {
			t.Errorf("%s: got %v, want %q", field, err, want)
		}
	}
}

func TestServerTraitsWinAcrossIdentityMerge(t *testing.T) {
	t.Parallel()
	type object = map[string]any
	for _, tt := range []struct {
		server, public string
		want           object
	}{
		{`{"account":{"tier":"free"}}`, `{"account.tier":"gold"}`, object{"account": object{"tier": "free"}}},
		{`{"account.tier":"free"}`, `{"account":{"tier":"gold","id":1}}`, object{"account.tier": "free", "account": object{"id": 1.0}}},
		{`{"account.tier":null}`, `{"account":{"tier":"gold"}}`, object{"account": object{}}},
		{`{"account":null}`, `{"account.tier":"gold"}`, object{}},
	} {
		server, public := `"traits":`+tt.server, `"origin":"public","traits":`+tt.public
		for _, of := range [][2]string{{server, public}, {public, server}} {
			p := newUserSet(t, compileYAML(t, 1, "audience: gold\nwhen: {trait: account.tier, eq: gold}\n"))
			p.event("u", `{"type":"identify","userId":"u",`+of[0]+`}`)
			p.event("a", `{"type":"identify","anonymousId":"a",`+of[1]+`}`)
			p.give(p.give(p.event("u", `{"type":"identify","userId":"u","anonymousId":"a"}`)))
			view := p.keys["u"].View()
			if !reflect.DeepEqual(view.Traits, tt.want) || len(view.Memberships) != 0 {
				t.Errorf("user %s, device %s: got traits %v and audiences %v, want %v and none", of[0], of[1], view.Traits, view.Memberships, tt.want)
			}
		}
	}
}
