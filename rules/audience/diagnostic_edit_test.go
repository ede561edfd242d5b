package audience

import (
	"strings"
	"testing"
)

func parseWhen(t *testing.T, when string) *Definition {
	t.Helper()
	defs, err := Parse("a.yaml", []byte("audience: a\nwhen: "+when))
	if err != nil {
		t.Fatal(err)
	}
	return defs[0]
}

func TestEditChangesACopy(t *testing.T) {
	t.Parallel()
	const before = `{any: [{trait: plan, eq: pro}, {page: /a}]}`
	d := parseWhen(t, before)
	edit := Edit{Definition: "a", Changes: []EditChange{
		{Path: strings.Fields("when any 0 eq")},
		{Path: strings.Fields("when any 0 in"), Value: []any{"pro", "pro "}},
		{Path: strings.Fields("when any 1 where path eq"), Value: "/b"},
	}}
	got, err := edit.Apply(d)
	if err != nil {
		t.Fatal(err)
	}
	if want := parseWhen(t, `{any: [{trait: plan, in: [pro, "pro "]}, {page: /a, where: {path: /b}}]}`); got.Digest() != want.Digest() {
		t.Errorf("got %s, want %s", got.Canonical(), want.Canonical())
	}
	if d.Digest() != parseWhen(t, before).Digest() {
		t.Errorf("the original became %s", d.Canonical())
	}
	if got, err := edit.Apply(parseWhen(t, `{any: [{trait: plan, eq: pro}]}`)); err == nil {
		t.Errorf("without the second condition: got %s, want an error", got.Canonical())
	}
}

func TestExactCaseIsStoredButNoPartOfTheIdentity(t *testing.T) {
	t.Parallel()
	for _, when := range []string{
		`{trait: plan, eq: pro%}`, `{context: os, eq: iOS%}`, `{session: device.type, eq: phone%}`, `{attribute: a, eq: b%}`,
		`{event: A, where: {plan: {eq: pro%}}}`, `{last: plan, of: A, eq: pro%}`, `{changed: plan, from: {eq: pro%}, within: 1d}`,
		`{trait: cards, some: {type: {eq: credit%}}}`,
	} {
		plain, marked := parseWhen(t, strings.ReplaceAll(when, "%", "")), parseWhen(t, strings.ReplaceAll(when, "%", ", ci: false"))
		if got, want := CanonicalCondition(marked.When), CanonicalCondition(plain.When); got != want {
			t.Errorf("got the identity %s, want %s", got, want)
		}
		if got := string(marked.Canonical()); strings.ReplaceAll(got, `"ci":false,`, "") != string(plain.Canonical()) || marked.Digest() == plain.Digest() {
			t.Errorf("got %s, want %s with ci: false", got, plain.Canonical())
		}
	}
}
