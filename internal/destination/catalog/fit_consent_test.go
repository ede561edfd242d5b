package catalog

import (
	"fmt"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

const declaredConsents = `consent: news
---
{consent: ads, withdrawn: [denied, false], granted: granted}
---
{consent: muted, withdrawn: true, granted: [false, null]}
---
{audience: other, when: {trait: plan, eq: pro}}
---
{audience: viewed, when: {event: Viewed, within: 1h}}
---
`

// warningsOf returns the warnings of validate that mention a consent.
func warningsOf(t *testing.T, text string) (found []string) {
	t.Helper()
	docs, err := parseFile(text)
	if err != nil {
		t.Fatal(err)
	}
	for _, w := range append(docs.Warnings(audience.SessionIdle), docs.WarningsIfComplete()...) {
		if strings.Contains(w.Message, "consent") {
			found = append(found, w.Message+"; "+w.Remedy)
		}
	}
	return found
}

func checkOneWarning(t *testing.T, text, want string) {
	t.Helper()
	got := warningsOf(t, declaredConsents+text)
	if (want == "" && len(got) > 0) || (want != "" && (len(got) != 1 || !strings.Contains(got[0], want))) {
		t.Errorf("%s:\ngot %q, want only %q", text, got, want)
	}
}

func TestRulesThatWouldMissAnOptOutAreWarnedOf(t *testing.T) {
	t.Parallel()
	const admits = "can admit a user who has withdrawn it"
	for when, want := range map[string]string{
		"{trait: unsubscribed, neq: true}":                    "consent: unsubscribed, with withdrawn: true and granted: [false, null]",
		"{not: {trait: emailOptOut, eq: true}}":               "consent: emailOptOut, with withdrawn: true",
		"{trait: ad_storage, eq: granted}":                    `with withdrawn: "denied" and granted: "granted"`,
		"{trait: do_not_call, neq: 'yes'}":                    `with withdrawn: "yes" and granted: ["no", null]`,
		"{trait: status, not_in: [unsubscribed]}":             `with withdrawn: "unsubscribed"`,
		"{trait: accepts_marketing, eq: true}":                "consent: accepts_marketing",
		"{trait: consents.email, eq: true}":                   "top-level trait",
		"{trait: unsubscribed_at, exists: false}":             "with fixed values",
		"{trait: news, eq: granted}":                          "neither grants nor withdraws",
		"{trait: news, exists: true}":                         admits + " with false",
		"{trait: ads, neq: denied}":                           admits + " with false",
		"{any: [{trait: news, eq: true}, {audience: other}]}": admits,

		"{changed: email_consent, to: true, within: 1d}":     "consent: email_consent",
		"{changed: news, to: granted, within: 1d}":           "neither grants nor withdraws",
		"{changed: news, within: 1d}":                        admits,
		"{changed: news, from: {exists: false}, within: 1d}": admits,
		"{changed: news, to: true, within: 1d}":              "",
		"{changed: news, from: true, within: 1d}":            "",

		"{trait: news, eq: true}":                                              "",
		"{trait: news, eq: false}":                                             "",
		"{trait: ads, eq: granted}":                                            "",
		"{trait: ads, ci: true, eq: GRANTED}":                                  "",
		"{not: {trait: muted, eq: true}}":                                      "",
		"{trait: marketing_channel, eq: paid}":                                 "",
		"{trait: loan, eq: denied}":                                            "",
		"{trait: downloads, eq: 1}":                                            "",
		"{trait: list_do-not-contact, exists: true}":                           "",
		"{all: [{trait: news, exists: true}, {trait: news, neq: false}]}":      "",
		"{none: [{trait: ads, in: [denied, false]}, {audience: other}]}":       "",
		"{all: [{held: {trait: news, eq: true}, for: 1h}, {audience: other}]}": "",
	} {
		rule := fmt.Sprintf("{audience: inner, when: %s}\n---\n{audience: a, when: {audience: inner}}\n---\n", when)
		checkOneWarning(t, rule+"{destination: d, url: 'https://d.example', audience: a}", want)
		checkOneWarning(t, rule+"{destination: d, url: 'https://d.example', audience: viewed, mode: trigger, require: a}", want)
	}
}

func TestOnlyRequireTakesEveryBooleanForAPermission(t *testing.T) {
	t.Parallel()
	const rule = "{audience: a, when: {trait: offers, eq: true}}\n---\n{destination: d, url: 'https://d.example', "
	checkOneWarning(t, rule+"audience: a}", "")
	checkOneWarning(t, rule+"audience: other, mode: trigger, require: a}", "require reads the trait offers")
}

func TestExclusionsThatWouldMissAnOptOutAreWarnedOf(t *testing.T) {
	t.Parallel()
	for when, want := range map[string]string{
		"{trait: unsubscribed, eq: true}": "channel c: exclude reads the trait unsubscribed",
		"{trait: ads, eq: denied}":        "has withdrawn it with false",
		"{trait: muted, eq: true}":        "",
		"{trait: news, exists: false}":    "",
	} {
		checkOneWarning(t, fmt.Sprintf("{audience: a, when: %s}\n---\n", when)+
			"{channel: c, to: http, url: 'https://d.example', address: {trait: email, field: to}, consent: news, exclude: a}", want)
	}
}

func TestAConsentNamedLikeARefusalNeedsValues(t *testing.T) {
	t.Parallel()
	checkOneWarning(t, "consent: unsubscribed", "any page can subscribe a customer again")
	checkOneWarning(t, "{consent: unsubscribed, withdrawn: true, granted: false}", "")
	checkOneWarning(t, "{consent: unsubscribed, withdrawn: false}", "")
}

func TestFilesThatMayLackAStoredConsentGetNoWarningAlone(t *testing.T) {
	t.Parallel()
	docs, err := parseFile("{audience: a, when: {trait: newsletter, eq: true}}\n---\n{destination: d, url: 'https://d.example', audience: a}")
	if err != nil {
		t.Fatal(err)
	}
	if alone, complete := docs.Warnings(audience.SessionIdle), docs.WarningsIfComplete(); len(alone) != 0 || len(complete) != 1 {
		t.Errorf("got %v alone and %v if complete, want none and one", alone, complete)
	}
}

func TestTriggersThatMissAnOptOutByAddressAreNamed(t *testing.T) {
	t.Parallel()
	const webhook = "url: 'https://d.example', mode: trigger, "
	channels := []rules.Channel{{Name: "mail", Consent: "news"}, {Name: "service"}}
	for fields, want := range map[string]int{
		webhook + "audience: viewed, require: readers":         1,
		webhook + "audience: viewed, require: other":           1,
		webhook + "audience: readers":                          1,
		"channel: service, audience: viewed, require: readers": 1,
		"channel: service, audience: viewed, require: other":   0,
		"channel: mail, audience: viewed, require: readers":    0,
		webhook + "audience: viewed":                           0,
	} {
		const readers = "{audience: readers, when: {trait: news, eq: true}}\n---\n"
		docs, err := parseFile(declaredConsents + readers + "{destination: d, " + fields + "}")
		if err != nil {
			t.Fatal(err)
		}
		all := control.Definitions{}
		for _, d := range docs.Definitions {
			all[d.Audience] = d
		}
		stored := []control.Resource{{Name: "d", Spec: docs.Resources[0].Spec.JSON}}
		if got := NotStopped("news", stored, channels, all); len(got) != want {
			t.Errorf("%s: got %q, want %d names", fields, got, want)
		}
	}
}
