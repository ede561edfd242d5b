package traitsync

import (
	"testing"

	"github.com/usher-audiences/usher/internal/testutil"
)

func TestOnlyUntypedColumnsOfTextFilesAreKnownToBeText(t *testing.T) {
	t.Parallel()
	for fields, want := range map[string]bool{
		`"key": "id", "path": "a.csv"`:                                                              true,
		`"key": "id", "path": "a.TSV.gz"`:                                                           true,
		`"key": "id", "path": "parts", "format": "csv"`:                                             true,
		`"key": "id", "path": "a.jsonl"`:                                                            false,
		`"key": "id", "path": "parts"`:                                                              false,
		`"key": "price", "path": "a.csv"`:                                                           false,
		`"key": "id", "path": "a.csv", "types": {"price": "number"}`:                                false,
		`"key": "id", "path": "a.csv", "columns": [{"price": "Cost"}], "types": {"Cost": "number"}`: false,
	} {
		spec, err := Resource().Parse("a.json", []byte(`{"sync": "products", "model": "product", "directory": "d", `+fields+`}`))
		testutil.Must(t, err)
		if got := spec.Loads.IsText != nil && spec.Loads.IsText("price"); got != want {
			t.Errorf("%s: price is text: got %t, want %t", fields, got, want)
		}
	}
}
