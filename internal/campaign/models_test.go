package campaign

import (
	"fmt"
	"testing"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

const onTrial = "{model: account, id: {trait: account_id}, where: {plan: trial}}"

// rowRulesWith returns the judge of the audience a, which has some fields, and of the definitions that it may use.
func rowRulesWith(t *testing.T, fields string) *RowRules {
	t.Helper()
	text := fmt.Sprintf(`- {model: account, id: account_id}
- {attribute: accounts, value: {model: account, id: {trait: account_id}, columns: [plan]}}
- {audience: trial, when: %[1]s}
- {audience: trial-once, when: %[1]s, cooldown: 7d, hold_for: 3h}
- {audience: no-trial, when: {not: %[1]s}, hold_for: 2h}
- {audience: capped, when: %[1]s}
- {cap: weekly, audiences: [capped, no-trial], max_entries: {count: 1, within: 7d}}
- {audience: a, %[2]s}
`, onTrial, fields)
	definitions, err := rules.Parse("a.yaml", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	var versioned []audience.Versioned
	for _, d := range definitions {
		versioned = append(versioned, audience.Versioned{Definition: d, Version: 1})
	}
	set, err := rules.Compile(1, versioned)
	if err != nil {
		t.Fatal(err)
	}
	return NewRowRules(set)
}

func TestLoadsRepeatOnlyUnlimitedEntries(t *testing.T) {
	t.Parallel()
	for fields, want := range map[string]string{
		"when: " + onTrial: "account",
		"when: " + onTrial + ", hold_for: 1h, linger: 1h":                "account",
		"when: " + onTrial + ", max_entries: {count: 1, within: 30d}":    "",
		"when: " + onTrial + ", cooldown: 1d":                            "",
		"when: {attribute: accounts, exists: true}":                      "account",
		"when: {formula: 'size(accounts) > 0'}":                          "account",
		"when: {audience: trial}, follow: true":                          "account",
		"when: {audience: trial-once}, follow: true":                     "",
		"when: {audience: trial-once, is: not_member}":                   "",
		"when: {audience: capped}":                                       "",
		"when: {all: [{audience: trial-once}, {audience: trial}]}":       "account",
		"when: {all: [{audience: trial-once}, " + onTrial + "]}":         "account",
		"when: {event: Login, where: {account_id.plan: trial}}":          "",
		"when: {event: Login}, carry: {accounts: {attribute: accounts}}": "",
	} {
		if got := rowRulesWith(t, fields).Repeats("a"); got != want {
			t.Errorf("%s: got the model %q, want %q", fields, got, want)
		}
	}
}

func TestMissingRowsAreHeldOnlyByAudiencesThatTheyEnter(t *testing.T) {
	t.Parallel()
	for fields, want := range map[string]string{
		"when: " + onTrial: "[]",
		"when: {model: account, id: {trait: account_id}, where: {plan: {neq: trial}}}": "[]",
		"when: {not: " + onTrial + "}":                                "[{account 0s}]",
		"when: {none: [" + onTrial + "]}, hold_for: 1h":               "[{account 1h}]",
		"when: {attribute: accounts, exists: false}":                  "[{account 0s}]",
		"when: {audience: no-trial}, follow: true":                    "[{account 2h}]",
		"when: {audience: no-trial}, hold_for: 1h":                    "[{account 3h}]",
		"when: {audience: no-trial, is: not_member}":                  "[]",
		"when: {audience: trial-once, is: not_member}":                "[{account 0s}]",
		"when: {all: [{audience: no-trial}, " + onTrial + "]}":        "[{account 2h}]",
		"when: {any: [{audience: no-trial}, {not: " + onTrial + "}]}": "[{account 2h} {account 0s}]",
	} {
		if got := fmt.Sprint(rowRulesWith(t, fields).MissingRows("a")); got != want {
			t.Errorf("%s: got %s, want %s", fields, got, want)
		}
	}
}
