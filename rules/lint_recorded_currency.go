package rules

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"

	"github.com/usher-audiences/usher/rules/audience"
)

// currenciesMax bounds the currencies that a check tells apart.
const currenciesMax = 8

// conversionExample is a formula that gives an amount in euros.
const conversionExample = "properties.total * {'EUR': 1.0, 'USD': 0.9}[properties.currency]"

// currencyCheck counts the events of an aggregate of money by their property currency, as in the Segment spec.
type currencyCheck struct {
	of     *audience.Aggregate
	words  []string // of the paths that it reads
	counts map[string]int
}

// newCurrencyCheck returns nil unless the paths that an aggregate reads name an amount in the event's currency.
func newCurrencyCheck(c *audience.Aggregate, paths ...string) *currencyCheck {
	numeric := slices.Contains([]audience.AggregateKind{audience.Sum, audience.Avg, audience.Min, audience.Max}, c.Kind)
	perCurrency := c.Per != nil && c.Per.Path == "currency"
	if !numeric || perCurrency {
		return nil
	}
	check := &currencyCheck{of: c, counts: make(map[string]int)}
	money := false
	for _, path := range paths {
		words := pathWords(path)
		check.words = append(check.words, words...)
		money = money || namesMoney(words)
	}
	converted := check.names("currency", "rate", "fx", "base", "converted", "normalized", "usd", "eur", "gbp")
	if !money || converted {
		return nil
	}
	return check
}

// namesMoney reports whether a path's last word names an amount: order_total does, and total_items does not.
func namesMoney(words []string) bool {
	amounts := []string{"amount", "cents", "cost", "discount", "price", "revenue", "shipping", "subtotal", "tax", "total", "value"}
	return len(words) > 0 && slices.Contains(amounts, words[len(words)-1])
}

// pathWords splits a path at separators and where a capital follows a small letter. The words are in lower case.
func pathWords(path string) []string {
	var spaced strings.Builder
	var previous rune
	for _, r := range path {
		if unicode.IsUpper(r) && unicode.IsLower(previous) {
			spaced.WriteByte(' ')
		}
		spaced.WriteRune(unicode.ToLower(r))
		previous = r
	}
	return strings.FieldsFunc(spaced.String(), func(r rune) bool { return !unicode.IsLetter(r) })
}

func (c *currencyCheck) names(words ...string) bool {
	return slices.ContainsFunc(words, func(word string) bool { return slices.Contains(c.words, strings.ToLower(word)) })
}

// take counts an event that the aggregate includes.
func (c *currencyCheck) take(body map[string]any) {
	properties, _ := body["properties"].(map[string]any)
	text, _ := properties["currency"].(string)
	currency := strings.ToUpper(audience.ClipWord(strings.TrimSpace(text)))
	if currency != "" && (c.counts[currency] > 0 || len(c.counts) < currenciesMax) {
		c.counts[strings.Clone(currency)]++
	}
}

// MixedCurrencies reports the aggregates of money, including goals, whose events have several currencies.
// [Sightings.Findings] includes them.
func (s *Sightings) MixedCurrencies() audience.Diagnostics {
	ds := s.currencyFindings()
	for _, check := range s.entities {
		ds = append(ds, check.currencyFindings()...)
	}
	return ds.Sorted()
}

// currencyFindings is [Sightings.MixedCurrencies] for one scope.
func (s *Sightings) currencyFindings() (ds audience.Diagnostics) {
	for _, sg := range s.matches {
		c := sg.currencies
		if c == nil || len(c.counts) < 2 {
			continue
		}
		currencies := slices.Sorted(maps.Keys(c.counts))
		if c.names(currencies...) { // such as chf_total
			continue
		}
		for i, currency := range currencies {
			currencies[i] = fmt.Sprintf("%d in %q", c.counts[currency], currency)
		}
		amount := c.of.Property
		if amount == "" {
			amount = "the formula"
		}
		bare := audience.Match{Call: sg.match.Call, Names: sg.match.Names}
		ds = append(ds, audience.Diagnostic{
			Place:   c.of.Place,
			Message: fmt.Sprintf("%s of %s mixes currencies, which are not converted: %s", amount, bare.Label(), strings.Join(currencies, ", ")),
			Remedy: fmt.Sprintf("convert them at your own rates, as in %s: {formula: %q}, or select one currency with where",
				c.of.Kind, conversionExample),
		})
	}
	return ds
}
