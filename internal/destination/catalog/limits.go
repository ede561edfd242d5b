package catalog

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/internal/celfunc"
	"github.com/usher-audiences/usher/rules/audience"
)

// checkLimits applies the limits of paths and formulas to a destination's or a channel's JSON, without compiling it.
// It spares the paths and formulas that the stored JSON has in the same place.
func checkLimits(src, stored []byte) error {
	var document, old map[string]any
	_ = json.Unmarshal(src, &document) // parse reports mistakes
	_ = json.Unmarshal(stored, &old)   // there may be none
	address, _ := document["address"].(map[string]any)
	oldAddress, _ := old["address"].(map[string]any)
	return cmp.Or(
		checkPath("address.trait", address["trait"], oldAddress["trait"]),
		checkPath("address.field", address["field"], oldAddress["field"]),
		checkFormulas(document, old),
	)
}

func checkPath(name string, value, stored any) error {
	path, _ := value.(string)
	if stored == path {
		return nil
	}
	if len(path) > audience.PathMax {
		return fmt.Errorf("%s has %d bytes: the limit is %d", name, len(path), audience.PathMax)
	}
	if depth := 1 + strings.Count(path, "."); depth > audience.NestingMax {
		return fmt.Errorf("%s has %d levels: the limit is %d", name, depth, audience.NestingMax)
	}
	return nil
}

func checkFormulas(value, stored any) error {
	switch value := value.(type) {
	case []any:
		old, _ := stored.([]any)
		for i, item := range value {
			var oldItem any
			if i < len(old) {
				oldItem = old[i]
			}
			if err := checkFormulas(item, oldItem); err != nil {
				return err
			}
		}
	case map[string]any:
		old, _ := stored.(map[string]any)
		if text, ok := value["formula"].(string); ok && len(text) <= audience.StringMax { // the compiler refuses a longer one at once
			if old["formula"] == text {
				return nil
			}
			return celfunc.CheckLimits(text)
		}
		for _, name := range slices.Sorted(maps.Keys(value)) {
			if err := checkFormulas(value[name], old[name]); err != nil {
				return fmt.Errorf("%s: %w", audience.ClipWord(name), err)
			}
		}
	}
	return nil
}

// limitWarnings warns of a stored document that is older than a limit.
func limitWarnings(kind, name, file string, src []byte) audience.Diagnostics {
	err := checkLimits(src, nil)
	if err == nil {
		return nil
	}
	return audience.Diagnostics{{
		Place: audience.Place{File: file}, Message: fmt.Sprintf("%s %s: %v", kind, name, err),
		Remedy: "it still works, but an edit of that path or formula must bring it within the limit",
	}}
}
