package rules_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// firstRules are conditions as a new user writes them. Where tidy data would not make one right, the text after
// the bar is what its author means.
func firstRules() []string {
	return []string{
		`{event: Flights Searched, where: {class: [business, premium economy]}, within: 1d}`,
		`{event: Flights Searched, where: {class: {neq: economy}, city: Zürich}, within: 1d}`,
		`{event: Flights Searched, where: {city: New York}, within: 1d, since: Order Completed}`,
		`{event: Order Completed, where: {coupon: {exists: true}}, within: 1d}`,
		`{event: Order Completed, where: {coupon: {exists: false}, class: business}, within: 1d}`,
		`{event: Order Completed, where: {legs: {some: {city: New York, class: {not_in: [economy]}}}}, within: 1d}`,
		`{last: class, of: "*", within: 1d, eq: business}`,
		`{sequence: [{event: "*", where: {city: Zürich}}, {event: "*", where: {class: business}}], within: 1d}`,
		`{trait: class, in: [business, economy]}`,
		`{trait: coupon, exists: true}`,
		`{trait: cities, includes: Zürich}`,
		`{changed: coupon, from: {exists: false}, within: 1d}`,
		`{context: class, eq: premium economy}`,
		`{trait: day, between: [2025-11-29, 2025-11-30]} | {trait: day, matches: "^2025-11-(29|30)"}`,
		`{trait: day, lte: 2025-11-29} | {trait: day, matches: "^2025-11-2"}`,
		`{trait: day, lt: now} | {trait: day, starts_with: "2025"}`,
		`{page: [/größen, /help/bags], within: 1d}`,
	}
}

// untidyShop writes each message twice: as its senders spell it, and as a person reads it.
type untidyShop struct {
	*rand.Rand
	sent, read []string
}

// spelled is a value as it is sent, and as it is read.
type spelled [2]any

func (s *untidyShop) oneOf(spellings ...[]any) spelled {
	of := spellings[s.IntN(len(spellings))]
	return spelled{of[s.IntN(len(of))], of[0]}
}

func (s *untidyShop) message(user int, at time.Time) {
	class := s.oneOf([]any{"business", "BUSINESS"}, []any{"economy", "Economy "}, []any{"premium economy", "PREMIUM_ECONOMY", "premium-economy"})
	city := s.oneOf([]any{"Zürich", "zürich", "Zu\u0308rich"}, []any{"New York", "new_york", " New York"}, []any{"Oslo", "OSLO"})
	coupon := s.oneOf([]any{"WINTER10"}, []any{nil, "", " ", []any{}})
	day := fmt.Sprintf("%sT%02d:00:00Z", s.oneOf([]any{"2025-11-28"}, []any{"2025-11-29"}, []any{"2025-11-30"}, []any{"2027-01-01"})[0], s.IntN(24))
	event := s.oneOf([]any{"Flights Searched", "flights_searched"}, []any{"Order Completed", "order completed", "Order-Completed"})
	path := s.oneOf([]any{"/help/bags", "/help/bags/"}, []any{"/help/pets"}, []any{"/größen", "/gr%C3%B6%C3%9Fen"}, []any{"/Help/bags"})
	call := []string{"track", "track", "page", "identify"}[s.IntN(4)]
	for i, log := range []*[]string{&s.sent, &s.read} {
		values := map[string]any{
			"class": class[i], "city": city[i], "coupon": coupon[i], "day": day, "path": path[i],
			"cities": []any{city[i], "Rome"}, "legs": []any{map[string]any{"city": city[i], "class": class[i]}},
		}
		body := map[string]any{"type": call, "userId": fmt.Sprint("u", user), "timestamp": at, "context": map[string]any{"class": class[i]}}
		switch call {
		case "track":
			body["event"], body["properties"] = event[i], values
		case "page":
			body["properties"] = values
		default:
			body["traits"] = values
		}
		line, _ := json.Marshal(body) // plain values
		*log = append(*log, string(line))
	}
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// runOn returns the members after a log, and the definition's findings.
func runOn(t *testing.T, d *audience.Definition, log []string) ([]membership.UserKey, audience.Diagnostics) {
	t.Helper()
	set, err := rules.Compile(1, []audience.Versioned{{Definition: d, Version: 1}})
	noError(t, err)
	members := make(map[membership.UserKey]bool)
	run := dryrun.New(set, session.Config{Idle: 1_800_000}, func(p *membership.Published) { members[p.Key] = p.Kind == membership.Entered })
	s := set.Sightings([]*audience.Definition{d})
	for i, line := range log {
		m, err := dryrun.ReadLine([]byte(line), set.Placeholders())
		noError(t, err)
		m.Seq = uint64(i + 1)
		noError(t, run.Apply(m))
		ev, err := set.DecodeEvent(m.Body, m.Encoding)
		noError(t, err)
		s.Event(ev, run.Now())
	}
	maps.DeleteFunc(members, func(_ membership.UserKey, in bool) bool { return !in })
	return slices.Sorted(maps.Keys(members)), s.Misreadings()
}

// The person's reading is the result on tidy data, so it does not depend on the code that it judges.
func TestSuggestedEditsGiveThePersonsMembersAndEndTheFindings(t *testing.T) {
	t.Parallel()
	corrected := 0
	for seed := range 3 * len(firstRules()) {
		s := &untidyShop{Rand: rand.New(rand.NewPCG(uint64(seed), 0))}
		for n := range 200 {
			s.message(s.IntN(25), time.Date(2026, 1, 1, 0, 0, n, 0, time.UTC))
		}
		first, second := firstRules()[seed%len(firstRules())], firstRules()[s.IntN(len(firstRules()))]
		form := []string{`{all: [%s, {any: [{type: track}, %s]}]}`, `{all: [%s, {none: [%s]}]}`, `{any: [%s, {not: %s}]}`}[seed/len(firstRules())]
		parse := func(side func([]string) string) *audience.Definition {
			when := fmt.Sprintf(form, side(strings.Split(first, " | ")), side(strings.Split(second, " | ")))
			defs, err := rules.Parse("a.yaml", []byte("audience: a\neveryone: true\nwhen: "+when))
			noError(t, err)
			return defs[0]
		}
		d := parse(func(sides []string) string { return sides[0] })
		want, _ := runOn(t, parse(func(sides []string) string { return sides[len(sides)-1] }), s.read)
		before, found := runOn(t, d, s.sent)
		s.Shuffle(len(found), func(i, j int) { found[i], found[j] = found[j], found[i] })
		for _, f := range found {
			if f.Edit == nil {
				t.Fatalf("seed %d: no edit for %v", seed, f)
			}
			var err error
			d, err = f.Edit.Apply(d)
			noError(t, err)
		}
		if got, left := runOn(t, d, s.sent); !slices.Equal(got, want) || len(left) > 0 {
			t.Errorf("seed %d: %s has the members %v and the findings %v, want %v and none", seed, d.Canonical(), got, left, want)
		}
		if !slices.Equal(before, want) {
			corrected++
		}
	}
	if corrected < len(firstRules()) {
		t.Errorf("only %d rules had wrong members before their edits", corrected)
	}
}
