package session_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

const consentRules = `[{consent: news}, {audience: a, when: {event: A}, carry: {news: {trait: news, trusted_only: true}, to: {trait: contact.email}}}]`

// update applies a trait update of the user.
func (r *valuesRun) update(members string) session.Output {
	r.tb.Helper()
	u, err := rules.DecodeTraits([]byte(`{"userId":"u",`+members+`}`), membership.JSON)
	if err != nil {
		r.tb.Fatal(err)
	}
	r.at++
	r.seq++
	out, err := r.s.Step(r.ev, rules.Input{Kind: rules.TraitsInput, At: r.at, Seq: r.seq, Traits: u})
	if err != nil {
		r.tb.Fatal(err)
	}
	r.restart()
	return out
}

func TestSignInKeepsTheCustomersRefusalAndAddress(t *testing.T) {
	t.Parallel()
	const grant, refusal = `"traits":{"news":true}`, `"traits":{"news":false}`
	const own, guests = `"traits":{"contact":{"email":"own"}}`, `"traits":{"contact":{"email":"guest"}}`
	for _, c := range []struct{ user, guest, signIn, want string }{
		{refusal, grant, "", "map[news:false]"},
		{stranger + refusal, grant, stranger, "map[news:false]"},
		{`"traits":{}`, grant, stranger, "map[]"},
		{`"traits":{}`, grant, "", "map[news:true]"},
		{grant, stranger + refusal, stranger, "map[news:false]"},
		{own, guests, stranger, "map[to:own]"},
		{verified + own, guests, stranger, "map[to:own]"},
		{own, `"traits":{"contact.email":"guest"}`, stranger, "map[to:own]"},
	} {
		user := newValuesRun(t, consentRules, session.Config{})
		user.send(`"type":"identify",%s`, c.user)
		guest := user.anonymous()
		guest.exchange(`"type":"identify","anonymousId":"a",` + c.guest)
		user.at = guest.at
		user.deliver(guest.deliver(user.exchange(c.signIn + `"type":"identify","userId":"u","anonymousId":"a"`)))
		user.restart()
		if got := fmt.Sprint(user.send(`"event":"A"`)[0].Data); got != c.want {
			t.Errorf("%+v: got %s, want %s", c, got, c.want)
		}
	}
}

func TestWithdrawalFollowsASignInOfTheSameBatch(t *testing.T) {
	t.Parallel()
	user := newValuesRun(t, consentRules, session.Config{})
	user.update(`"traits":{"news":true}`)
	call := stranger + `"type":"identify","anonymousId":"a","timestamp":"` + membership.FormatTime(user.at-1) + `",`
	guest := user.anonymous()
	guest.exchange(call + `"traits":{"news":false}`)
	user.deliver(guest.deliver(user.exchange(call + `"userId":"u"`)))
	if got := user.s.View().Traits["news"]; got != false {
		t.Errorf("the consent: got %v, want false", got)
	}
}

func TestLoadedGrantsNeverUndoAWithdrawal(t *testing.T) {
	t.Parallel()
	for mark, want := range map[string]bool{`"imported":true`: false, `"initial":["news"]`: false, `"initial":["plan"]`: true} {
		grant, withdrawal := mark+`,"traits":{"news":true}`, `"timestamp":"2020-01-01T00:00:00Z","traits":{"news":false}`
		for _, updates := range [][2]string{{withdrawal, grant}, {grant, withdrawal}} {
			r := newValuesRun(t, consentRules, session.Config{})
			r.update(updates[0])
			r.update(updates[1])
			if got := r.s.View().Traits["news"]; got != want {
				t.Errorf("%s: got %v, want %v", updates, got, want)
			}
		}
	}
}

func TestIgnoredTraitsAreNamed(t *testing.T) {
	t.Parallel()
	r := newValuesRun(t, consentRules, session.Config{})
	r.update(`"traits":{"plan":"free","email":"own"}`)
	got := r.update(stranger + `"traits":{"plan":"pro","email":"own","news":true,"theme":"dark"}`).Ignored
	if want := `["news" "plan"]`; got == nil || !strings.Contains(got.Detail, want) {
		t.Errorf("got %v, want the names %s", got, want)
	}
	if got := r.update(stranger + `"traits":{"email":"own","news":false}`).Ignored; got != nil {
		t.Errorf("a withdrawal and an unchanged value: got %v, want none", got)
	}
}

func TestDeclarationReachesStoredGrantsThatNoRuleReads(t *testing.T) {
	t.Parallel()
	const others = `{audience: a, when: {event: A}}`
	declared := compileYAML(t, 2, others+"\n---\nconsent: news")
	for origin, want := range map[string]bool{stranger: false, "": true} {
		r := newValuesRun(t, others, session.Config{})
		r.update(`"traits":{"email":"own"}`)
		r.update(origin + `"traits":{"news":true}`)
		change := rules.Input{Kind: rules.RulesInput, At: r.at + 1, Seq: r.seq + 1, Rules: declared}
		skipped := rules.ScopeOf(r.s.Rules(), declared).Dormant || session.NewProbe(session.Config{}).Unaffected("u", r.s.Encode(nil), r.s.Rules(), change)
		if skipped != want {
			t.Errorf("the edit skips a grant from %q: got %v, want %v", origin, skipped, want)
		}
	}
}

func TestContactDatesOnlyGrantsThatCanUndoAnOptOut(t *testing.T) {
	t.Parallel()
	const grant, refusal = `"traits":{"news":true}`, `"traits":{"news":false}`
	const renewal, changedCell = `"context":{"renews":["news"]},` + grant, `"changedAfter":9999999999999,` + grant
	const explicit, unset = ", resubscribe: explicit", ", granted: [true, null]"
	type status struct {
		granted, optedOut bool
		datedBy           int64 // the number of the update, or 0
	}
	for _, c := range []struct {
		keys    string
		updates []string
		want    status
	}{
		{"", []string{grant, grant}, status{true, false, 1}},
		{"", []string{grant, renewal, grant}, status{true, false, 2}},
		{"", []string{`"imported":true,` + grant, grant}, status{true, false, 0}},
		{"", []string{refusal, refusal}, status{}},
		{"", []string{grant, stranger + refusal, refusal}, status{optedOut: true}},
		{"", []string{refusal, `"timestamp":"2020-01-01T00:00:00Z",` + grant}, status{optedOut: true}},
		{"", []string{grant, refusal, grant}, status{true, false, 3}},
		{"", []string{grant, `"traits":{"news":"pending"}`}, status{}},
		{explicit, []string{grant}, status{true, false, 0}},
		{explicit, []string{grant, refusal, grant}, status{optedOut: true}},
		{explicit, []string{grant, refusal, renewal}, status{true, false, 3}},
		{explicit, []string{grant, refusal, changedCell}, status{true, false, 3}},
		{unset, []string{`"traits":{"plan":"pro"}`}, status{granted: true}},
		{unset, []string{grant}, status{granted: true}},
		{unset, []string{refusal}, status{optedOut: true}},
	} {
		r := newValuesRun(t, "{consent: news"+c.keys+"}", session.Config{})
		began := r.at
		for _, u := range c.updates {
			r.update(u)
		}
		contact, _ := r.s.Contact(r.ev, r.at, session.ContactQuery{Channel: "c", Address: "email", Consent: "news"})
		if got := (status{contact.Consents, contact.OptedOut, max(0, contact.GrantedAt-began)}); got != c.want {
			t.Errorf("%q, %s: got %+v, want %+v", c.keys, c.updates, got, c.want)
		}
	}
}

func TestExplicitConsentReportsAResentGrant(t *testing.T) {
	t.Parallel()
	r := newValuesRun(t, "{consent: news, resubscribe: explicit}", session.Config{})
	r.update(`"traits":{"news":true}`)
	r.update(`"traits":{"news":false}`)
	got := r.update(`"traits":{"news":true}`).Ignored
	if got == nil || got.Reason != membership.ReasonTraitIgnored || !strings.Contains(got.Detail, "context.renews") {
		t.Errorf("got %v, want trait_ignored with the remedy context.renews", got)
	}
}

func TestAServersWithdrawalUnderAGuestsIDReachesItsLastUser(t *testing.T) {
	t.Parallel()
	const guest = `"type":"identify","anonymousId":"a",`
	channels := []rules.Channel{{Name: "mail", Address: "email", Consent: "news"}, {Name: "sms", Address: "phone", Consent: "texts"}}
	for _, c := range []struct {
		later   []string // the messages under the guest's id
		reaches bool
	}{
		{[]string{guest + `"traits":{"news":false}`}, true},
		{[]string{`"type":"identify","userId":"a","traits":{"news":false}`}, true},
		{[]string{guest + `"withdrawal":true,"traits":{"news":false}`}, true},
		{[]string{guest + `"traits":{"news":false,"email":" Ann@example.com","phone":"2"}`}, true},
		{[]string{stranger + guest + `"traits":{"email":"bea@example.com"}`, guest + `"traits":{"news":false}`}, true},
		{[]string{guest + `"traits":{"news":false,"email":"bea@example.com"}`}, false},
		{[]string{guest + `"traits":{"email":"bea@example.com"}`, guest + `"traits":{"news":false}`}, false},
		{[]string{stranger + guest + `"traits":{"news":false}`}, false},
	} {
		for _, signIn := range []string{"", stranger} {
			user := newValuesRun(t, consentRules, session.Config{})
			user.s = session.New("u", user.s.Rules().WithChannels(channels, nil), session.Config{})
			user.send(`"type":"identify","traits":{"news":true,"email":"ann@example.com","phone":"1"}`)
			device := user.anonymous()
			device.exchange(guest + `"traits":{"news":true}`)
			user.deliver(device.deliver(user.exchange(signIn + guest + `"userId":"u"`)))
			device.at = user.at
			for _, message := range c.later {
				user.deliver(device.exchange(message))
			}
			user.restart()
			want := fmt.Sprintf("map[email:ann@example.com news:%v phone:1]", !c.reaches)
			if got := fmt.Sprint(user.s.View().Traits); got != want {
				t.Errorf("%s, after a sign-in by %q: got %s, want %s", c.later, signIn, got, want)
			}
		}
	}
}
