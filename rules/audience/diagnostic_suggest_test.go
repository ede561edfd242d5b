package audience

import "testing"

func TestSuggestionKeepsTheMeaning(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		known []string
		want  map[string]string
	}{
		"conditions": {conditionWords(), map[string]string{
			"and": "all", "AND": "all", "$and": "all", "or": "any", "anyOf": "any", "nor": "none", "minimum": "min",
			"evnt": "event", "track": "event", "xor": "", "nand": "", "one": "", "many": "", "not_any": "",
			"all_but": "", "at_most": "", "least": "min", "times": "",
		}},
		"operators": {operandScope{}.words(), map[string]string{
			"ge": "gte", "le": "lte", "min": "gte", "max": "lte", "minimum": "gte", "ne": "neq", "$nin": "not_in",
			">=": "gte", "GTE": "gte", "startsWith": "starts_with", "contians": "contains", "regex": "matches", //nolint:misspell // on purpose
			"gr": "", "gtee": "", "like": "", "inside": "", "excludes": "", "not_includes": "", "not_starts_with": "",
			"!exists": "", "icontains": "", "less_than_ago": "", "includes_none": "", "includes_aly": "",
		}},
		"keys": {definitionKeys(), map[string]string{"if": "when", "max_entires": "max_entries", "min_entries": ""}},
		"names": {[]string{"Product Viewed", "Email Subscribed", "Signed In", "Step 1", "Größe", "day"}, map[string]string{
			"product_viewed": "Product Viewed", "Prodct Veiwed": "Product Viewed", "Große": "Größe", "days": "day",
			"Product Added": "", "Email Unsubscribed": "", "Signed Out": "", "Step 2": "", "": "",
		}},
	} {
		for word, want := range tc.want {
			if got := NearestWord(word, tc.known); got != want {
				t.Errorf("%q among the %s: got %q, want %q", word, name, got, want)
			}
		}
	}
}
