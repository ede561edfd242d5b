package session_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// padding returns a trait of about some kilobytes.
func padding(name string, kb int) string {
	return fmt.Sprintf(`%q:%q`, name, strings.Repeat("x", kb<<10))
}

// inputOf decodes a message of any size, as a partition does.
func inputOf(tb testing.TB, set *rules.RuleSet, kind rules.InputKind, members string) (membership.UserKey, rules.Input) {
	tb.Helper()
	payload := []byte("{" + members + "}")
	key, _ := rules.SenderOf(payload)
	if u := set.DecodeOversized(kind, payload, membership.JSON, ""); u != nil {
		return key, rules.Input{Kind: rules.TraitsInput, Traits: u}
	}
	in := rules.Input{Kind: kind}
	var err error
	if kind == rules.TraitsInput {
		in.Traits, err = rules.DecodeTraits(payload, membership.JSON)
	} else {
		in.Event, err = set.DecodeEvent(payload, membership.JSON)
	}
	if err != nil {
		tb.Fatal(err)
	}
	return key, in
}

func (r *entityRun) sendAnySize(kind rules.InputKind, members string) session.Output {
	r.Helper()
	return r.step(inputOf(r, r.rs, kind, members))
}

// consentOutcome describes the consent and address of some keys, and the opt-outs of two addresses.
func (r *entityRun) consentOutcome(keys ...membership.UserKey) (outcome string) {
	for _, key := range keys {
		traits := r.load(key).View().Traits
		outcome += fmt.Sprintln(key, traits["news"], traits["email"])
	}
	return outcome + fmt.Sprintln(r.status("a@shop.example").OptOuts, r.status("b@shop.example").OptOuts)
}

func TestAWithdrawalInALargeMessageCountsAsInASmallOne(t *testing.T) {
	t.Parallel()
	const ann, guest = `"userId":"ann"`, `"anonymousId":"tablet"`
	const hasA, hasB = `,"email":"a@shop.example"`, `,"email":"b@shop.example"`
	dated := func(at int64) string { return `,"timestamp":"` + membership.FormatTime(at) + `"` }
	for name, c := range map[string]struct {
		kind         rules.InputKind
		who, address string
	}{
		"a call":                  {rules.EventInput, ann, ""},
		"a trait update":          {rules.TraitsInput, ann, hasA},
		"a sync's changed cell":   {rules.TraitsInput, ann + `,"changedAfter":1`, ""},
		"imported":                {rules.TraitsInput, ann + `,"imported":true`, ""},
		"with a new address":      {rules.EventInput, ann, hasB},
		"from a page":             {rules.EventInput, ann + `,"origin":"public"`, ""},
		"older than the grant":    {rules.EventInput, ann + dated(start-1), ""},
		"dated":                   {rules.EventInput, ann + dated(start+2), ""},
		"the guest's":             {rules.EventInput, guest, hasA},
		"the next guest's box":    {rules.EventInput, guest, hasB},
		"a dropped call":          {rules.EventInput, ann + `,"withdrawal":true`, ""},
		"a dropped call of a new": {rules.EventInput, `"userId":"new","withdrawal":true`, ""},
	} {
		outcome := func(extra string) string {
			r := newAddressRun(t)
			r.send(`"type":"identify"`, ann, `"traits":{"news":true`+hasA+","+padding("orders", 20)+"}")
			r.send(`"type":"identify"`, guest, `"traits":{"news":true`+hasA+","+padding("orders", 20)+"}")
			r.sendAnySize(c.kind, `"type":"identify",`+c.who+`,"traits":{"news":false`+c.address+extra+"}")
			if _, kept := r.load("ann").View().Traits["returns"]; kept {
				t.Errorf("%s: the rest of the message counts", name)
			}
			if got := slices.Contains(r.outcomes, membership.ReasonTooLarge); got != (extra != "") && !strings.Contains(c.who, "new") {
				t.Errorf("%s: recorded as too_large: got %v for %d more bytes", name, got, len(extra))
			}
			return r.consentOutcome("ann", "tablet", "new")
		}
		want := outcome("")
		for _, kb := range []int{20, 40} { // too large for the user, and as a message
			if got := outcome("," + padding("returns", kb)); got != want {
				t.Errorf("%s, with %d KB more: got\n%swant\n%s", name, kb, got, want)
			}
		}
	}
}

func largeGuestCall(traits string) deviceStep {
	return func(d *sharedDevice) {
		members := `"type":"identify","anonymousId":"a","traits":{` + traits + "," + padding("orders", 40) + "}"
		_, in := inputOf(d.user.tb, d.device.s.Rules(), rules.EventInput, members)
		d.user.deliver(d.device.transfers(in))
	}
}

func TestLargeMessagesOfASharedDevice(t *testing.T) {
	t.Parallel()
	signIn, grant := (*sharedDevice).signIn, guestSends(trueWithAddress)
	own, other := largeGuestCall(`"news":false,"email":"ann@example.com"`), largeGuestCall(`"news":false,"email":"bea@example.com"`)
	wantSubscribed(t, true, map[string]deviceCase{
		"an unticked box before a sign-in": {steps: []deviceStep{own, signIn}},
		"an unticked box after one":        {steps: []deviceStep{signIn, own}},
		"somebody else's box":              {steps: []deviceStep{signIn, other, signIn}},
		"somebody else's unsubscribe":      {steps: []deviceStep{grant, signIn, other}},
	})
	wantSubscribed(t, false, map[string]deviceCase{
		"with the address":   {steps: []deviceStep{grant, signIn, own}},
		"without it":         {steps: []deviceStep{signIn, largeGuestCall(`"news":false`)}},
		"before the sign-in": {steps: []deviceStep{grant, own, signIn}},
	})
}

func (r *entityRun) wantTrait(name, want string) {
	r.Helper()
	if got := fmt.Sprint(r.load("ann").View().Traits[name]); got != want {
		r.Errorf("%s: got %.100s, want %.100s", name, got, want)
	}
}

// fillProfile takes ann's traits exactly to their limit.
func (r *entityRun) fillProfile() {
	r.send(`"type":"identify","userId":"ann","traits":{` + padding("a", 16) + "}")
	r.send(`"type":"identify","userId":"ann","traits":{"b":"` + strings.Repeat("x", 16<<10-4) + `"}`)
}

func TestAFullProfileTakesWithdrawals(t *testing.T) {
	t.Parallel()
	for name, calls := range map[string][]string{
		"her own":   {`"userId":"ann","traits":{"news":false,"email":"a@shop.example"}`},
		"a guest's": {`"anonymousId":"tablet","traits":{"news":false}`, `"userId":"ann","anonymousId":"tablet"`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newAddressRun(t)
			r.fillProfile()
			for _, call := range calls {
				r.send(`"type":"identify"`, call)
			}
			r.wantTrait("news", "false")
			r.send(`"type":"identify","userId":"ann","traits":{"c":1}`)
			r.wantTrait("c", "<nil>")
			r.send(`"type":"identify","userId":"ann","traits":{"news":true}`)
			r.wantTrait("news", "true")
		})
	}
}

func TestALargeCallKeepsItsRetriesAndItsNestedAddress(t *testing.T) {
	t.Parallel()
	r := newAddressRun(t)
	r.rs = r.rs.WithChannels([]rules.Channel{{Name: "email", Address: "customer.email", Consent: "news"}}, []byte(testSecret))
	large := func(id, email string) string {
		const format = `"type":"identify","userId":"ann","messageId":%q,"traits":{"news":false,"customer":{"email":%q,%s}}`
		return fmt.Sprintf(format, id, email, padding("orders", 40))
	}
	r.send(`"type":"identify","userId":"ann","traits":{"news":true,"customer":{"email":"a@shop.example","plan":"pro"}}`)
	r.sendAnySize(rules.EventInput, large("1", "a@shop.example"))
	r.wantTrait("customer", "map[email:a@shop.example plan:pro]")
	r.send(`"type":"identify","userId":"ann","traits":{"news":true}`)
	r.sendAnySize(rules.EventInput, large("1", "a@shop.example"))
	r.wantTrait("news", "true")
	r.send(`"type":"identify","userId":"ann","messageId":"1","traits":{"sent":"smaller"}`)
	r.wantTrait("sent", "smaller")
	r.sendAnySize(rules.EventInput, large("2", "b@shop.example"))
	r.wantTrait("customer", "map[email:b@shop.example]")
	if got := r.status("b@shop.example").OptOuts; got["news"] == 0 {
		t.Errorf("the new address's opt-outs: got %v, want news", got)
	}
}

func TestLargeMessagesFromBeforeEvaluation21AreRejectedWhole(t *testing.T) {
	t.Parallel()
	r := newAddressRun(t)
	r.fillProfile()
	key, in := inputOf(t, r.rs, rules.EventInput, `"type":"identify","userId":"ann","traits":{"news":false}`)
	in.WholeOnly = true
	if out := r.step(key, in); out.Left == nil || out.Left.Reason != membership.ReasonTooLarge {
		t.Errorf("got the rejection %v, want too_large", out.Left)
	}
	r.wantTrait("news", "<nil>")
}

func TestALargeMessageThatUnsetsAConsentCountsAsASmallOne(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ origin, value, want string }{
		{"server", "null", "<nil>"},
		{"server", `"pending"`, "pending"},
		{"public", "null", "true"},
	} {
		for _, kind := range []rules.InputKind{rules.EventInput, rules.TraitsInput} {
			for _, kb := range []int{0, 20, 40} { // small, too large for the user, and too large as a message
				t.Run(fmt.Sprint(c.origin, c.value, kind, kb), func(t *testing.T) {
					t.Parallel()
					r := newAddressRun(t)
					r.send(`"type":"identify","userId":"ann","traits":{"news":true,` + padding("orders", 20) + "}")
					const format = `"type":"identify","userId":"ann","origin":%q,"traits":{"news":%s,%s}`
					r.sendAnySize(kind, fmt.Sprintf(format, c.origin, c.value, padding("returns", kb)))
					r.wantTrait("news", c.want)
				})
			}
		}
	}
}

func TestALargeMessageWithoutTheConsentLeavesIt(t *testing.T) {
	t.Parallel()
	r := newAddressRun(t)
	r.send(`"type":"identify","userId":"ann","traits":{"news":true}`)
	r.sendAnySize(rules.EventInput, `"type":"identify","userId":"ann","traits":{`+padding("orders", 40)+"}")
	r.wantTrait("news", "true")
}
