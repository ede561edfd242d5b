package rules_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

func TestMixedCurrencies(t *testing.T) {
	t.Parallel()
	const all = `2 in "EUR", 1 in "JPY"`
	const goal = `when: {event: View}, goal: {event: Order, within: 1d, sum: {formula: "properties.total * %s"}}`
	const rates = `{'EUR': 1.0, 'JPY': 0.006}[properties.currency]`
	for fields, want := range map[string]string{
		`when: {sum: total, of: Order, gte: 500}`:                                       all,
		`when: {avg: orderValue, of: Order, gte: 500}`:                                  all,
		`when: {sum: total, of: Order, where: {currency: {in: [EUR, JPY]}}, gte: 500}`:  `1 in "EUR", 1 in "JPY"`,
		`when: {sum: {formula: "properties.total * 2.0"}, of: Order, gte: 500}`:         all,
		`when: {event: View}, goal: {event: Order, within: 1d, sum: total}`:             all,
		fmt.Sprintf(goal, "2.0"):                                                        all,
		fmt.Sprintf(goal, rates):                                                        "",
		`when: {sum: total, of: Order, where: {currency: EUR}, gte: 500}`:               "",
		`when: {sum: total, of: Order, where: "properties.currency == 'JPY'", gte: 5}`:  "",
		`when: {sum: total, of: Order, per: currency, gte: 500}`:                        "",
		`when: {sum: {formula: "properties.total * properties.fx"}, of: Order, gte: 5}`: "",
		`when: {sum: total_items, of: Order, gte: 5}`:                                   "",
		`when: {sum: jpy_total, of: Order, gte: 500}`:                                   "",
		`when: {event: View}, goal: {event: Order, within: 1d}`:                         "",
	} {
		definitions, err := rules.Parse("a.yaml", []byte("{audience: a, "+fields+"}"))
		if err != nil {
			t.Fatal(err)
		}
		s := rules.NewSightings(definitions)
		decoder, err := rules.Compile(0, nil)
		if err != nil {
			t.Fatal(err)
		}
		for _, currency := range []string{`"EUR"`, `"JPY"`, `"eur"`, `""`, `null`} {
			const order = `{"event":"Order","userId":"u","properties":{"total":9,"orderValue":9,"total_items":1,"jpy_total":9,"fx":1,"currency":%s}}`
			ev, err := decoder.DecodeEvent(fmt.Appendf(nil, order, currency), membership.JSON)
			if err != nil {
				t.Fatal(err)
			}
			s.Event(ev, 1)
		}
		got := ""
		for _, d := range s.MixedCurrencies() {
			if _, got, _ = strings.Cut(d.Message, ": "); !slices.Contains(s.Findings(), d) {
				t.Errorf("%s: the findings lack %v", fields, d)
			}
		}
		if got != want {
			t.Errorf("%s: got the currencies %q, want %q", fields, got, want)
		}
	}
}
