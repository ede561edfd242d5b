package session_test

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// sharedDevice is the subscriber "u", whose address is ann@example.com, and the anonymous id "a".
type sharedDevice struct {
	user, device *valuesRun
	signInBy     string
}

// deviceStep is something that happens on a sharedDevice.
type deviceStep func(*sharedDevice)

func deviceRules(tb testing.TB, evaluation int, revision uint64, declaration string) *rules.RuleSet {
	tb.Helper()
	defs, err := rules.Parse("rules.yaml", []byte(declaration))
	if err != nil {
		tb.Fatal(err)
	}
	set, err := rules.CompileFor(evaluation, revision, []audience.Versioned{{Definition: defs[0], Version: revision}})
	if err != nil {
		tb.Fatal(err)
	}
	return set.WithChannels([]rules.Channel{
		{Name: "mail", Address: "email", Consent: "news"}, {Name: "sms", Address: "contact.phone"},
	}, nil)
}

func guestSends(members string) deviceStep {
	return func(d *sharedDevice) {
		d.user.deliver(d.device.exchange(`"type":"identify","anonymousId":"a",` + members))
	}
}

func guestUpdate(traits map[string]any) deviceStep {
	return func(d *sharedDevice) {
		u := &rules.TraitUpdate{AnonymousID: "a", Timestamp: d.device.at + 1, Traits: traits}
		d.user.deliver(d.device.transfers(rules.Input{Kind: rules.TraitsInput, Traits: u}))
	}
}

func (d *sharedDevice) signIn() {
	const call = `"type":"identify","userId":"u","anonymousId":"a"`
	d.user.deliver(d.device.deliver(d.user.exchange(d.signInBy + call + `,"traits":{"news":true}`)))
	d.user.deliver(d.device.deliver(d.user.exchange(call))) // after a page's, it confirms the guest's traits
}

// declare activates the default declaration under this build's evaluation version.
func (d *sharedDevice) declare() {
	set := deviceRules(d.user.tb, rules.EvaluationVersion, 2, "consent: news")
	d.user.step(rules.Input{Kind: rules.RulesInput, Rules: set})
	d.device.step(rules.Input{Kind: rules.RulesInput, Rules: set})
}

type deviceCase struct {
	evaluation  int
	declaration string
	steps       []deviceStep
}

// wantSubscribed runs each case with a server's and with a page's sign-ins, and restarts after every step.
func wantSubscribed(t *testing.T, want bool, cases map[string]deviceCase) {
	t.Helper()
	for name, c := range cases {
		set := deviceRules(t, cmp.Or(c.evaluation, rules.EvaluationVersion), 1, cmp.Or(c.declaration, "consent: news"))
		for _, by := range []string{"", stranger} {
			user := &valuesRun{tb: t, s: session.New("u", set, session.Config{}), ev: rules.NewEvaluator(), at: start}
			user.send(`"type":"identify","traits":{"news":true,"email":"ann@example.com"}`)
			d := &sharedDevice{user: user, device: user.anonymous(), signInBy: by}
			for _, step := range c.steps {
				user.at += 100
				d.device.at = user.at
				step(d)
				user.restart()
				d.device.restart()
			}
			if got := user.s.View().Traits; got["news"] != want || got["email"] != "ann@example.com" {
				t.Errorf("%s, sign-in by %q: got %v, want news %v at ann@example.com", name, by, got, want)
			}
		}
	}
}

const (
	falseWithAddress = `"traits":{"news":false,"email":"ann@example.com"}`
	trueWithAddress  = `"traits":{"news":true,"email":"ann@example.com"}`
)

// beforeSteps dates a message after the user's grant, and before all steps.
func beforeSteps() string { return `"timestamp":"` + membership.FormatTime(start+50) + `",` }

func TestAGuestsUntickedBoxLeavesTheAccountSubscribed(t *testing.T) {
	t.Parallel()
	signIn, declare := (*sharedDevice).signIn, (*sharedDevice).declare
	unticked, other := guestSends(falseWithAddress), guestSends(`"traits":{"news":false,"email":"bea@example.com"}`)
	wantSubscribed(t, true, map[string]deviceCase{
		"before a sign-in":          {steps: []deviceStep{unticked, signIn}},
		"after a sign-in":           {steps: []deviceStep{signIn, unticked}},
		"repeated":                  {steps: []deviceStep{unticked, signIn, unticked, unticked, signIn}},
		"somebody else":             {steps: []deviceStep{signIn, other, signIn}},
		"late":                      {steps: []deviceStep{signIn, guestSends(beforeSteps() + falseWithAddress)}},
		"a trait update":            {steps: []deviceStep{signIn, guestUpdate(map[string]any{"news": 0.0, "email": []any{"b"}}), signIn}},
		"another channel's address": {steps: []deviceStep{guestSends(`"traits":{"news":false,"contact":{"phone":5}}`), signIn}},
		"a page's ignored grant":    {steps: []deviceStep{guestSends(stranger + trueWithAddress), unticked, signIn}},
		"another trait's grant":     {steps: []deviceStep{guestSends(`"traits":{"terms":true}`), signIn, unticked}},
		"declared after a sign-in":  {declaration: "consent: ads", steps: []deviceStep{signIn, declare, unticked}},
		"stored by evaluation 19":   {evaluation: 19, steps: []deviceStep{other, declare, signIn}},
	})
}

func TestAGuestsUnsubscribeReachesTheAccount(t *testing.T) {
	t.Parallel()
	signIn, declare := (*sharedDevice).signIn, (*sharedDevice).declare
	grant, addressed := guestSends(trueWithAddress), guestSends(falseWithAddress)
	bare, address := guestSends(`"traits":{"news":false}`), guestSends(`"traits":{"email":"ann@example.com"}`)
	var flags []string
	for i := range 33 {
		flags = append(flags, fmt.Sprintf(`"flag%d":true`, i))
	}
	wantSubscribed(t, false, map[string]deviceCase{
		"with the address":          {steps: []deviceStep{grant, signIn, addressed}},
		"without it":                {steps: []deviceStep{grant, signIn, bare}},
		"before the sign-in":        {steps: []deviceStep{grant, addressed, signIn}},
		"two sign-ins later":        {steps: []deviceStep{grant, signIn, signIn, addressed}},
		"late":                      {steps: []deviceStep{grant, signIn, guestSends(beforeSteps() + falseWithAddress)}},
		"a late grant":              {steps: []deviceStep{signIn, guestSends(beforeSteps() + trueWithAddress), addressed}},
		"it overtakes the grant":    {steps: []deviceStep{addressed, guestSends(beforeSteps() + trueWithAddress), signIn}},
		"a verified page's grant":   {steps: []deviceStep{guestSends(verified + trueWithAddress), signIn, addressed}},
		"a grant that was cleared":  {steps: []deviceStep{grant, guestSends(`"traits":{"news":null}`), addressed, signIn}},
		"a blank address":           {steps: []deviceStep{signIn, guestSends(`"traits":{"news":false,"email":" "}`)}},
		"after an unticked box":     {steps: []deviceStep{addressed, bare, signIn}},
		"before an unticked box":    {steps: []deviceStep{bare, addressed, signIn}},
		"from a page":               {steps: []deviceStep{guestSends(stranger + falseWithAddress), signIn}},
		"the id as a user id":       {steps: []deviceStep{signIn, guestSends(`"userId":"a",` + falseWithAddress)}},
		"too many grants":           {steps: []deviceStep{guestSends(`"traits":{` + strings.Join(flags, ",") + `}`), signIn, addressed}},
		"unset grants":              {declaration: "{consent: news, granted: [true, null]}", steps: []deviceStep{signIn, addressed}},
		"granted while undeclared":  {declaration: "consent: ads", steps: []deviceStep{grant, signIn, declare, addressed}},
		"replayed as evaluation 19": {evaluation: 19, steps: []deviceStep{signIn, addressed}},
		"a link of evaluation 19":   {evaluation: 19, steps: []deviceStep{grant, signIn, declare, signIn, addressed}},
		"a grant of evaluation 19":  {evaluation: 19, steps: []deviceStep{grant, declare, signIn, addressed}},
		"an opt-out of 19":          {evaluation: 19, steps: []deviceStep{grant, addressed, declare, signIn}},
		"a bare withdrawal of 19":   {evaluation: 19, steps: []deviceStep{address, bare, declare, signIn}},
	})
}

func TestAnUntickedBoxCountsForTheGuestUntilTheSignIn(t *testing.T) {
	t.Parallel()
	user := newValuesRun(t, consentRules, session.Config{})
	user.s = session.New("u", deviceRules(t, rules.EvaluationVersion, 1, "consent: news"), session.Config{})
	d := &sharedDevice{user: user, device: user.anonymous()}
	guestSends(falseWithAddress)(d)
	if got := d.device.s.View().Traits["news"]; got != false {
		t.Errorf("the guest's consent: got %v, want false", got)
	}
	user.deliver(d.device.deliver(user.exchange(`"type":"identify","userId":"u","anonymousId":"a"`)))
	got := fmt.Sprint(user.s.View().Traits, d.device.s.View().Traits)
	if want := "map[email:ann@example.com] map[]"; got != want {
		t.Errorf("the traits of the new account and of the device: got %s, want %s", got, want)
	}
}
