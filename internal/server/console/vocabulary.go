package console

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules/audience"
)

// vocabulary returns the keywords of the definition language for the editor, as sorted pairs of word and
// meaning.
func vocabulary(*http.Request) (any, error) {
	var schema struct{ Definitions map[string]any }
	if err := json.Unmarshal(audience.Schema(), &schema); err != nil {
		return nil, err
	}
	meanings := make(map[string]string)
	delete(schema.Definitions, "destination") // the editor is for audiences
	gather(schema.Definitions, schema.Definitions, meanings)
	words := make([][2]string, 0, len(meanings))
	for word, meaning := range meanings {
		words = append(words, [2]string{word, meaning})
	}
	slices.SortFunc(words, func(a, b [2]string) int { return strings.Compare(a[0], b[0]) })
	return words, nil
}

// collectKeywords adds every property that a JSON schema describes.
func gather(schema any, definitions map[string]any, into map[string]string) {
	switch s := schema.(type) {
	case []any:
		for _, one := range s {
			gather(one, definitions, into)
		}
	case map[string]any:
		properties, _ := s["properties"].(map[string]any)
		for word, one := range properties {
			described, _ := one.(map[string]any)
			if ref, _ := described["$ref"].(string); strings.HasSuffix(ref, "_"+word) { // an operator
				described, _ = definitions[strings.TrimPrefix(ref, "#/definitions/")].(map[string]any)
			}
			if meaning, _ := described["description"].(string); meaning != "" && (into[word] == "" || meaning < into[word]) {
				into[word] = meaning
			}
		}
		for _, one := range s {
			gather(one, definitions, into)
		}
	}
}
