package syncs

import (
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/testutil"
)

func TestAdviceDependsOnTheRules(t *testing.T) {
	t.Parallel()
	documents, err := control.Kinds{}.Parse(map[string][]byte{"a.yaml": []byte(`
- {audience: soon, when: {trait: visit, within_next: 2h, tz: America/Phoenix}}
- {audience: booked, when: {trait: visits.at, within_next: 2h, tz: America/Phoenix}}
- {audience: recent, when: {trait: seen, within_last: 2h}}
- {attribute: next_call, value: {trait: call}}
- {audience: called, when: {attribute: next_call, within_next: 2h, tz: America/Phoenix}}
- {audience: vip, when: {trait: tags, includes: vip}}
- {audience: toys, when: {trait: aisles, includes: "Toys, Games"}}
- {audience: drafts, when: {trait: states, includes: "[draft]"}}
- {attribute: tagged, value: {trait: tags}}
- {attribute: fair, value: {formula: 'tagged.contains("fair")'}}
- {audience: trade, when: {formula: 't.contains("trade")', with: {t: {trait: tags}}}}
- {audience: other, when: {formula: 't.contains("tagged")', with: {t: {trait: topics}}}}`)})
	testutil.Must(t, err)
	uses := usesIn(documents.Definitions, "")
	for _, c := range []struct{ path, text, suggested, want string }{
		{"visit", "", "local-mdy", "not UTC, declare --column-type Source=local-mdy"},
		{"visits.at", "", "local-mdy", "declare types: {Source: local-mdy} in the list visits"},
		{"call", "", "local-time", "Source=local-time"},
		{"visit", "2027-01-31T09:30:00Z", "", ""},
		{"seen", "", "local-time", ""},
		{"unread", "", "local-time", ""},
		{"tags", "a, b", "", "in attribute:fair, trade:"},
		{"tags", `"a"`, "", "tags=list-quoted"},
		{"tags", "", "list-quoted", "Source=list-quoted"},
		{"aisles", `"Toys, Games"`, "", "aisles=list-quoted"},
		{"states", "[draft]", "", ""},
		{"topics", "{a,b}", "list-quoted", "in other:"},
		{"topics", "a, b", "", ""},
	} {
		var columns Columns
		columns.AddTexts(c.path, []string{c.text})
		if c.suggested != "" {
			columns.Suggested.Add(c.path, "Source", c.suggested)
		}
		got := strings.Join(append(misreadValues(uses, &columns), uses.notes(columns.Suggested)...), "\n")
		if !strings.Contains(got, c.want) || (c.want == "" && got != "") {
			t.Errorf("%s with %q and %q: got %q, want %q", c.path, c.text, c.suggested, got, c.want)
		}
	}
}
