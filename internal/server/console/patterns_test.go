package console_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"sort"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/internal/server/console"
)

const overBudget = "exceed the budget"

// repeated returns an audience of n conditions, in each of which # is its number.
func repeated(key, condition string, n int) string {
	text := "audience: " + key + "\nwhen:\n  any:\n"
	for i := range n {
		text += "  - " + strings.ReplaceAll(condition, "#", fmt.Sprint(i)) + "\n"
	}
	return text
}

func matching(pattern string) string { return "{trait: t#, ci: true, matches: '" + pattern + "'}" }

// jsonBody returns an object, given as names and values in turn.
func jsonBody(pairs ...any) string {
	object := map[string]any{}
	for i := 0; i < len(pairs); i += 2 {
		object[pairs[i].(string)] = pairs[i+1]
	}
	data, _ := json.Marshal(object) // cannot fail for plain values
	return string(data)
}

// costlyConditions has a condition for each way in which a pattern is slow to compile.
func costlyConditions() map[string]string {
	optional := "^"
	for r := range rune(200) {
		optional += string(0x5d0+r) + "?"
	}
	return map[string]string{
		"long":           matching(strings.Repeat("a{1000}", 142)),
		"repetitions":    matching("a{1000}"),
		"classes":        matching("[" + strings.Repeat(`\p{Lu}`, 50) + "]"),
		"repeated class": matching(`^\pL{900}$`),
		"ranges":         matching("[B-\U0001e900]"),
		"escaped ranges": matching(`[B-\x{1e900}]`),
		"optional parts": matching(optional + "$"),
		"nested":         matching(strings.Repeat("((", 7) + "a" + strings.Repeat("){0}){1000}", 7)),
		"long where":     `{event: A, where: '` + strings.Repeat("event==event||", 70) + `event.matches("#")'}`,
		"where":          `{event: A, where: 'event.matches("#a\x7b1000}")'}`,
		"formula":        `{sum: {formula: 'matches(event, "#a{1000}") ? 1 : 0'}, of: A, gt: 1}`,
	}
}

func (c client) wantOverBudget(tb testing.TB, route, body string, want bool) {
	tb.Helper()
	r := c.send(tb, route, body)
	text := r.text(tb)
	if refused := r.StatusCode/100 == 4 && strings.Contains(text, overBudget); refused != want || !want && r.StatusCode != http.StatusOK {
		tb.Errorf("%s %.120s: got %d %.300s, want over the budget: %t", route, body, r.StatusCode, text, want)
	}
}

func TestPatternBudgetBindsReadersOnEveryRouteButNotEditors(t *testing.T) {
	t.Parallel()
	c := serveConsole(t, console.Config{Node: startInstallation(t)})
	reader, editor := c.withToken(t, auth.Read), c.withToken(t, auth.Edit)
	text := repeated("buyers", matching("a{1000}"), 80)
	for _, request := range [][2]string{
		{"/console/check", text},
		{"/v1/validate", jsonBody("text", text)},
		{"/v1/changes/plan", jsonBody("files", map[string][]byte{"a": []byte(text)})},
		{"/v1/changes/preview", jsonBody("definitions", text)},
		{"/v1/preview", jsonBody("definitions", text)},
		{"/v1/preview", jsonBody("definitions", text, "count", "job")},
		{"/v1/cost", jsonBody("Definitions", text, "Draft", 1)},
	} {
		reader.wantOverBudget(t, "POST "+request[0], request[1], true)
		editor.wantOverBudget(t, "POST "+request[0], request[1], false)
	}
	reader.wantOverBudget(t, "POST /v1/explain", jsonBody("key", "ann", "audience", "buyers", "at", 1, "draft", text), true)

	editor.wantOverBudget(t, "POST /v1/definitions", jsonBody("text", text), false)
	reader.wantOverBudget(t, "POST /v1/validate", jsonBody("text", repeated("beside-stored", matching("a"), 1)), false)
}

func TestPatternBudgetCoversTheWholeRequest(t *testing.T) {
	t.Parallel()
	reader := serveConsole(t, console.Config{Node: startInstallation(t)}).withToken(t, auth.Read)
	validate := func(text string, want bool) {
		t.Helper()
		reader.wantOverBudget(t, "POST /v1/validate", jsonBody("text", text), want)
	}
	for _, condition := range costlyConditions() {
		validate(repeated("a", condition, 200), true)
	}
	a, b := repeated("a", matching("a{1000}"), 40), repeated("b", matching("b{1000}"), 40)
	validate(a, false)
	validate(a+"---\n"+b, true)
	reader.wantOverBudget(t, "POST /v1/changes/plan", jsonBody("files", map[string][]byte{"a": []byte(a), "b": []byte(b)}), true)
	validate("audience: a\nwhen: {any: [&c "+matching("a{1000}")+strings.Repeat(", *c", 80)+"]}", true)
	validate(`{destination: d, map: {a: {formula: 'data.?a.orValue("").matches("`+strings.Repeat("a{1000}", 80)+`")'}}}`, true)

	var ordinary []string
	for i := range 5 {
		ordinary = append(ordinary, repeated(fmt.Sprint("a", i), matching(`^[a-z0-9._-]+@example\.(com|org)$`), 200))
	}
	validate(strings.Join(ordinary, "---\n"), false)
	for _, invalid := range []string{"a: [", repeated("a", matching("("), 1), repeated("a", "{event: A, where: 'matches('}", 1)} {
		validate(invalid, false)
	}
}

// BenchmarkPatternBudget validates 200 costly conditions with a read token, and the most that the budget admits.
func BenchmarkPatternBudget(b *testing.B) {
	reader := serveConsole(b, console.Config{Node: startInstallation(b)}).withToken(b, auth.Read)
	for name, condition := range costlyConditions() {
		body := func(n int) string { return jsonBody("text", repeated("a", condition, n)) }
		admitted := sort.Search(200, func(n int) bool {
			return strings.Contains(reader.send(b, "POST /v1/validate", body(n+1)).text(b), overBudget)
		})
		for _, n := range []int{200, admitted} {
			b.Run(fmt.Sprint(name, "/", n), func(b *testing.B) {
				request := body(n)
				b.ReportAllocs()
				for b.Loop() {
					reader.wantOverBudget(b, "POST /v1/validate", request, n > admitted)
				}
			})
		}
	}
}
