package audience

import (
	"errors"
	"slices"
	"strings"
	"testing"
)

// TestSyntaxErrors checks that common syntax mistakes are reported at their position, with a remedy.
func TestSyntaxErrors(t *testing.T) {
	for _, tc := range []struct {
		file, source string
		at           string // line:column
		want         string // a part of the diagnostic
	}{
		// YAML.
		{"a.yaml", "audience: a\nwhen:\n\tevent: X\n", "3:1", "indent with spaces"},
		{"a.yaml", "\ufeffaudience: a\nwhen: {evnt: X}\n", "2:8", `did you mean "event"?`},
		{"a.yaml", "audience: a\r\nwhen:\r\n  evnt: X\r\n", "3:3", `did you mean "event"?`},
		{"a.yaml", "audience: a\nname: \"abc\nwhen: {event: X}\n", "2:7", "unterminated quoted text"},
		{"a.yaml", "audience: a\nname: 'abc\nwhen: {event: X}\n", "2:7", "close it with the same quote"},
		{"a.yaml", "audience: a\nwhen: {event: X\n", "2:16", "} is missing here; line 2, column 7 opened it"},
		{"a.yaml", "audience: a\nwhen:\n  all: [{event: X}\n", "3:19", "close it with ]"},
		{"a.yaml", "audience: a\nwhen: {event: X, where: {a: b, c d: [1 2}}\n", "2:41", "write a comma between two members"},
		{"a.yaml", "audience: a\nname: @x\nwhen: {event: X}\n", "2:7", `text cannot begin with '@'`},
		{"a.yaml", "audience: a\nname: %x\nwhen: {event: X}\n", "2:7", "put it in quotes"},
		{"a.yaml", "audience: a\nwhen: {event: *}\n", "2:15", "put text that begins with * or & in quotes"},
		{"a.yaml", "audience: a\nwhen: *nope\n", "2:7", `mark one with &nope`},
		{"a.yaml", "audience: a\nwhen: &w\n  not: *w\n", "3:8", "*w refers to itself"},
		{"a.yaml", "audience: a\nwhen:\n  <<: {event: X}\n", "3:3", "merge keys (<<) are not supported"},
		{"a.yaml", "audience: a\nname: \"a\\q\"\nwhen: {event: X}\n", "2:9", `write a backslash as \\`},
		{"a.yaml", "audience: a\nname: foo: bar\nwhen: {event: X}\n", "2:10", "quote text that contains a colon"},
		{"a.yaml", "audience: a\nwhen:\n  all:\n    -{event: X}\n", "4:5", "add a space after the -"},
		{"a.yaml", "audience: a\nwhen: [{event: X}]\n", "2:7", "write all: or any: before the list"},
		{"a.yaml", "audience: a\nwhen: {trait: x, gt: 1e999}\n", "2:22", "too large for a number"},
		{"a.yaml", "audience: a\nwhen: {trait: x, gt: .nan}\n", "2:22", "not a decimal number"},
		{"a.yaml", "audience: a\nwhen:\n\u00a0\u00a0event: X\n", "3:1", "U+00A0, which looks like a space"},
		{"a.yaml", "Audience: a\nwhen: {event: X}\n", "1:1", `did you mean "audience"?`},
		{"a.yaml", "audience: a\x00\nwhen: {event: X}\n", "1:12", "U+0000"},
		{"a.yaml", "audience: a\nname: caf\xe9\nwhen: {event: X}\n", "2:10", "save the file in UTF-8"},
		{"a.yaml", "audience: a\nwhen: {event: X}\n---\naudience: b\nwehn: {event: X}\n", "5:1", `did you mean "when"?`}, //nolint:misspell // on purpose
		// JSON in a .json file.
		{"a.json", `{"audience": "a", "when": {"event": "X"},}`, "1:41", "no trailing or repeated comma"},
		{"a.json", `{"audience": "a" "when": {"event": "X"}}`, "1:18", "write a comma between two members"},
		{"a.json", `{'audience': 'a'}`, "1:2", `with ", not with '`},
		{"a.json", "{\n // c\n \"audience\": \"a\"}", "2:2", "JSON has no comments"},
		{"a.json", `{"audience": "a", "everyone": True}`, "1:31", "write true"},
		{"a.json", `{"audience": "a", "when": {"trait": "x", "gt": NaN}}`, "1:48", "NaN is not a JSON value"},
		{"a.json", `{"audience": "a", "when": {"event": X}}`, "1:37", "in double quotes"},
		{"a.json", `{"audience" "a"}`, "1:13", "write a colon"},
		{"a.json", "{\"audience\": \"a\tb\"}", "1:16", `as an escape, such as \t`},
		{"a.json", `{"audience": "a\q"}`, "1:16", `write a backslash as \\`},
		{"a.json", `{"audience": "a", "when": {"event": "X"]}`, "1:40", "not valid JSON"},
		{"a.json", `{"audience": "a", "audience": "b", "when": {"event": "X"}}`, "1:19", "the first is on line 1"},
		{"a.json", "{\"audience\": \"a\",\n \"when\": {\"event\": \"X\"\n", "2:23", "unexpected end of input inside a value"},
		{"a.json", `{"audience": "a", "when": {"trait": "x", "gt": 1e999}}`, "1:48", "too large for a number"},
		{"a.yaml", "audience: a\n\twhen: {event: X}\n", "2:1", "indent with spaces"},
		// JSON in another file.
		{"standard input", `{"audience": "a", "when": {"event": "X"`, "1:40", "not valid JSON: unexpected end of input inside a value"},
		{"list", "[\n {\"audience\": \"a\", \"when\": {\"event\": \"X\"}},\n {\"audience\": \"b\" \"when\": 1}\n]", "3:19", "not valid JSON"},
		{"a.jsonl", "{\"audience\": \"a\", \"when\": {\"event\": \"X\"}}\n{\"audience\": \"b\", \"when\": {\"evnt\": \"X\"}}\n", "2:28", `did you mean "event"?`},
		// Flow-style YAML is not reported as JSON.
		{"a.yaml", "{audience: a, when: {event: X}", "1:31", "not valid YAML"},
	} {
		_, err := Parse(tc.file, []byte(tc.source))
		var told Diagnostics
		_ = errors.As(err, &told)
		if !slices.ContainsFunc(told, func(d Diagnostic) bool {
			return d.Place.String() == tc.file+":"+tc.at && strings.Contains(d.String(), tc.want) && d.Excerpt != ""
		}) {
			t.Errorf("%q: got\n%v\nwant %s with %q", tc.source, err, tc.at, tc.want)
		}
	}
}
