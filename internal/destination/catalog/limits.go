package catalog

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/internal/wire/celfunc"
	"github.com/usher-audiences/usher/rules/audience"
)

// checkLimits applies the limits of paths and formulas to a destination's or a channel's JSON, without compiling it.
func checkLimits(src []byte) error {
	var document map[string]any
	_ = json.Unmarshal(src, &document) // parse reports mistakes
	address, _ := document["address"].(map[string]any)
	return cmp.Or(checkPath("address.trait", address["trait"]), checkPath("address.field", address["field"]), checkFormulas(document))
}

func checkPath(name string, value any) error {
	path, _ := value.(string)
	if len(path) > audience.PathMax {
		return fmt.Errorf("%s has %d bytes: the limit is %d", name, len(path), audience.PathMax)
	}
	if depth := 1 + strings.Count(path, "."); depth > audience.NestingMax {
		return fmt.Errorf("%s has %d levels: the limit is %d", name, depth, audience.NestingMax)
	}
	return nil
}

func checkFormulas(value any) error {
	switch value := value.(type) {
	case []any:
		for _, item := range value {
			if err := checkFormulas(item); err != nil {
				return err
			}
		}
	case map[string]any:
		if text, ok := value["formula"].(string); ok && len(text) <= audience.StringMax { // the compiler refuses a longer one at once
			return celfunc.CheckLimits(text)
		}
		for _, name := range slices.Sorted(maps.Keys(value)) {
			if err := checkFormulas(value[name]); err != nil {
				return fmt.Errorf("%s: %w", audience.ClipWord(name), err)
			}
		}
	}
	return nil
}

// limitWarnings warns of a stored document that is older than a limit.
func limitWarnings(kind, name, file string, src []byte) audience.Diagnostics {
	err := checkLimits(src)
	if err == nil {
		return nil
	}
	return audience.Diagnostics{{
		Place: audience.Place{File: file}, Message: fmt.Sprintf("%s %s: %v", kind, name, err),
		Remedy: "it still works, but cannot be applied again until it is within the limit",
	}}
}
