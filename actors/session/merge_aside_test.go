package session_test

import (
	"fmt"
	"testing"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	asideRules = `
- {consent: news}
- audience: a
  when: {event: A}
  carry:
    news: {trait: news, trusted_only: true}
    to: {trait: email, trusted_only: true}
    paid: {last: total, of: Order, within: lifetime, trusted_only: true}
- {audience: subscribed, when: {trait: news, eq: true}}
`
	guestSubscribes = `"type":"identify","anonymousId":"a","traits":{"email":"guest","news":true}`
	signInCall      = `"type":"identify","userId":"u","anonymousId":"a"`
	confirmed       = "map[news:true to:guest]"
)

// signIns is a user and a guest, who is subscribed and has ordered.
type signIns struct{ user, guest *valuesRun }

func newSignIns(t *testing.T, cfg session.Config) signIns {
	t.Helper()
	user := newValuesRun(t, asideRules, cfg)
	s := signIns{user, user.anonymous()}
	s.guest.exchange(guestSubscribes)
	s.guest.exchange(`"event":"Order","anonymousId":"a","properties":{"total":5}`)
	user.at = s.guest.at + 1000
	return s
}

// call applies a call of the user, and returns the guest's responses.
func (s signIns) call(body string) []rules.EncodedTransfer {
	links := s.user.exchange(body)
	s.user.restart()
	s.guest.at = s.user.at
	return s.guest.deliver(links)
}

func (s signIns) complete(body string) {
	s.user.deliver(s.call(body))
	s.user.restart()
}

func TestServersSignInConfirmsThePages(t *testing.T) {
	t.Parallel()
	dated := func(at int64) string { return `"timestamp":"` + membership.FormatTime(at) + `",` }
	for name, c := range map[string]struct {
		run  func(s signIns)
		want string
	}{
		"the page alone": {func(s signIns) { s.complete(stranger + signInCall) }, "map[]"},
		"the page twice": {func(s signIns) {
			s.complete(stranger + signInCall)
			s.complete(verified + signInCall)
		}, "map[]"},
		"the server follows": {func(s signIns) {
			s.complete(stranger + signInCall)
			s.user.at += dayMillis - 10
			s.complete(signInCall)
		}, confirmed},
		"the server follows a day later": {func(s signIns) {
			s.complete(stranger + signInCall)
			s.user.at += dayMillis
			s.complete(signInCall)
		}, "map[]"},
		"the server's call overtakes the history": {func(s signIns) {
			s.user.deliver(append(s.call(stranger+signInCall), s.call(signInCall)...))
		}, confirmed},
		"the server's call is dated before the page's": {func(s signIns) {
			s.complete(stranger + signInCall)
			s.complete(dated(s.user.at-500) + signInCall)
		}, confirmed},
		"the server's call is dated before the traits": {func(s signIns) {
			s.complete(stranger + signInCall)
			s.complete(dated(s.user.at-5000) + signInCall)
		}, "map[]"},
		"the server signs in another device": {func(s signIns) {
			s.complete(stranger + signInCall)
			s.user.exchange(`"type":"identify","userId":"u","anonymousId":"b"`)
			s.user.at += rules.MergeTimeout
		}, "map[]"},
		"the user withdraws in between": {func(s signIns) {
			s.complete(stranger + signInCall)
			s.user.exchange(stranger + `"type":"identify","userId":"u","traits":{"news":false}`)
			s.complete(signInCall)
		}, "map[news:false to:guest]"},
		"the server's call has a newer address": {func(s signIns) {
			s.complete(stranger + signInCall)
			s.complete(signInCall + `,"traits":{"email":"own"}`)
		}, "map[news:true to:own]"},
		"a late update follows the page's link": {func(s signIns) {
			late := dated(s.user.at-500) + `"type":"identify","anonymousId":"a","traits":{"email":"late"}`
			s.complete(stranger + signInCall)
			s.complete(signInCall)
			s.user.deliver(s.guest.exchange(late))
		}, "map[news:true to:late]"},
		"the page had replaced the guest's address": {func(s signIns) {
			s.guest.exchange(verified + `"type":"identify","anonymousId":"a","traits":{"email":"page"}`)
			s.complete(stranger + signInCall)
			s.complete(signInCall)
		}, confirmed},
	} {
		s := newSignIns(t, session.Config{})
		c.run(s)
		if got := fmt.Sprint(s.user.send(`"event":"A"`)[0].Data); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestServersCallWithBothIDsConfirmsUnderLinkCalls(t *testing.T) {
	t.Parallel()
	s := newSignIns(t, session.Config{})
	var err error
	if s.user.s, err = session.Decode("u", s.user.s.Encode(nil), s.user.s.Rules(), session.Config{LinkCalls: true}); err != nil {
		t.Fatal(err)
	}
	for _, call := range []string{stranger + signInCall, `"event":"Paid","userId":"u","anonymousId":"a"`} {
		s.user.deliver(s.guest.deliver(s.user.exchange(call)))
	}
	if got := fmt.Sprint(s.user.send(`"event":"A"`)[0].Data); got != confirmed {
		t.Errorf("got %s, want %s", got, confirmed)
	}
}
