package journal

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/model"
)

func TestColumnsAreDescribedFromABoundedSample(t *testing.T) {
	t.Parallel()
	var changes []model.Change
	for i := range 2 * catalogSampleMax {
		brand := "Acme"
		if i >= catalogSampleMax*3/2 { // the sample must not be the first ids
			brand = "Zed"
		}
		row := fmt.Sprintf(`{"brand":%q,"price":%d,"story":%q}`, brand, 10+i%20, strings.Repeat("x", cellBytesMax))
		changes = append(changes, model.Change{ID: strconv.Itoa(i), Row: row})
	}
	columns, sampled := DescribeColumns(new(model.Table).With(changes))
	if sampled != catalogSampleMax || len(columns) != 3 {
		t.Fatalf("got %d columns of %d rows, want 3 of %d", len(columns), sampled, catalogSampleMax)
	}
	brand, price, story := columns[0], columns[1], columns[2]
	if v := brand.Values; len(v) != 2 || string(v[0].Value) != `"Acme"` || v[0].Share < 0.7 || v[0].Share > 0.8 {
		t.Errorf("brand: got %+v, want Acme in three quarters of the rows, and Zed", v)
	}
	if price.Kind != "number" || *price.Least != 10 || *price.Most != 29 {
		t.Errorf("price: got %+v, want numbers from 10 to 29", price)
	}
	if story.Kind != "text" || story.Share != 1 || len(story.Values) != 0 {
		t.Errorf("story: got %+v, want text in every row, without its long values", story)
	}
}

func TestAnEmptyTableHasNoColumns(t *testing.T) {
	t.Parallel()
	columns, sampled := DescribeColumns(nil)
	if text, err := json.Marshal(columns); string(text) != "[]" || sampled != 0 {
		t.Errorf("got %s of %d rows (%v), want an empty list", text, sampled, err)
	}
}
